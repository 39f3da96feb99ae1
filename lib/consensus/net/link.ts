/**
 * A connection from here that is dialled again and again: at most one at a time, or one dial. A link
 * to a peer (`peers.ts`) dials whenever it has none, a line of calls (`rpc_client.ts`) when it needs one.
 */

import { Backoff } from "../../base/backoff.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { type Packable, unpack } from "../../base/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import type { ReplicaId } from "../raft/types.ts";
import { asFrame, farewellFrame } from "./channels.ts";
import { Connection, type FrameSink } from "./connection.ts";
import type { NetCounters } from "./counters.ts";
import { DialHandshake } from "./dial_handshake.ts";
import type { HandshakePolicy, RemoteIdentity } from "./handshake.ts";
import type { Sockets } from "./socket.ts";
import { isRefusal, tcpSockets } from "./tcp.ts";

export interface LinkOptions {
  readonly policy: HandshakePolicy;
  readonly clock: Clock;
  readonly random: Random;
  readonly counters: NetCounters;
  /** The machine's network by default. */
  readonly sockets?: Sockets | undefined;
}

/**
 * Who refused a dial. `system`: no process listens there; the connection was refused, or closed before
 * the handshake's answer. `peer`: a side that has proved itself. Null: it failed in another way.
 */
export type Refuser = "system" | "peer" | null;

/** A dial under way. */
interface Dial {
  readonly handshake: DialHandshake;
  readonly timer: Timer;
  readonly connecting: AbortController;
  connection: Connection | null;
  /** Does nothing once the dial is over. */
  fail(error: TrilogError, refuser?: Refuser): void;
}

/** A password may have been stored in another form than it is typed: see `passwordForms`. */
const MOST_ATTEMPTS = 3;

export abstract class Link<Options extends LinkOptions = LinkOptions> {
  /** Null until a handshake was right, and after the connection's end. Others only read it. */
  connection: Connection | null = null;
  /** Between attempts to reach an address that does not answer. */
  protected readonly pauses: Backoff;
  private underWay: Dial | null = null;

  /** `to`: the replica that is wanted, or null for any. `dialMs`: until an attempt is given up. */
  constructor(
    protected readonly options: Options,
    private readonly to: ReplicaId | null,
    private readonly dialMs: number,
  ) {
    this.pauses = new Backoff(options.random, { firstMs: 20, longestMs: 1_000 });
  }

  protected abstract opened(connection: Connection, identity: RemoteIdentity): void;
  protected abstract failed(error: TrilogError, refuser: Refuser): void;
  /** What is thrown closes the connection. */
  protected abstract take(frame: readonly Packable[]): void;
  /** The connection has ended, other than by {@link hangUp}. */
  protected abstract lost(reason: TrilogError, connection: Connection): void;

  /** There is neither a connection nor a dial. */
  protected get isDown(): boolean {
    return this.connection === null && this.underWay === null;
  }

  /** Of a link that is down. Ends in `opened` or `failed`; each form of a password has its own time. */
  protected dial(address: string, attempts = MOST_ATTEMPTS): void {
    const { policy, clock, counters, sockets = tcpSockets } = this.options;
    const late = () => dial.fail(unavailable(address, "it did not answer in time"));
    const dial: Dial = this.underWay = {
      handshake: new DialHandshake(policy, address, this.to),
      timer: clock.after(this.dialMs, late),
      connecting: new AbortController(),
      connection: null,
      fail: (error, refuser = null) => {
        if (this.underWay !== dial) return;
        this.hangUp(error);
        if (attempts > 1 && dial.handshake.isWorthAnother(error)) this.dial(address, attempts - 1);
        else this.failed(error, refuser);
      },
    };
    sockets.connect(address, dial.connecting.signal).then((socket) => {
      if (this.underWay !== dial) return socket.close();
      const sink = this.handshakeSink(dial, address);
      dial.connection = new Connection({ socket, clock, counters, sink });
      dial.connection.start();
      try {
        dial.connection.send(dial.handshake.hello());
      } catch (thrown) {
        // A user's name that is too long for a frame.
        dial.fail(toTrilogError(thrown));
      }
    }, (thrown) => {
      if (thrown instanceof TrilogError) return dial.fail(thrown);
      const state = thrown instanceof Error ? thrown.message : String(thrown);
      dial.fail(unavailable(address, state, thrown), isRefusal(thrown) ? "system" : null);
    });
  }

  /** Ends the dial or the connection, and nothing more is heard of either. */
  protected hangUp(reason: TrilogError): void {
    const { underWay, connection } = this;
    this.underWay = this.connection = null;
    underWay?.timer.cancel();
    underWay?.connecting.abort();
    underWay?.connection?.abort(reason);
    connection?.close(reason);
  }

  private handshakeSink(dial: Dial, address: string): FrameSink {
    return {
      frame: async (payload) => {
        const step = await dial.handshake.take(payload);
        if (this.underWay !== dial) return;
        if ("proof" in step) return void dial.connection!.send(step.proof);
        if (step.refusal === null) this.admit(dial, step.identity!);
        else dial.fail(step.refusal, step.refusedByPeer ? "peer" : null);
      },
      farewell: () => null,
      closed: (reason) => {
        if (reason.code === "frame_too_large") dial.fail(foreign(address));
        else if (reason.code !== "connection_closed") dial.fail(reason);
        else dial.fail(unavailable(address, reason.message, reason), "system");
      },
    };
  }

  private admit(dial: Dial, identity: RemoteIdentity): void {
    const connection = this.connection = dial.connection!;
    this.underWay = null;
    dial.timer.cancel();
    const isPeer = dial.handshake.role === "peer";
    const bytesOut = isPeer ? limits.peerFrameBytes : limits.clientFrameBytes;
    connection.admit(limits.peerFrameBytes, bytesOut, {
      frame: (payload) => this.take(asFrame(unpack(payload))),
      farewell: farewellFrame,
      closed: (reason) => {
        if (this.connection !== connection) return;
        this.connection = null;
        this.lost(reason, connection);
      },
    });
    this.opened(connection, identity);
  }
}

function foreign(address: string): TrilogError {
  const state = "it speaks another protocol (TLS needs --tls-ca)";
  return new TrilogError("bad_handshake", `Cannot connect to ${address}: ${state}`);
}

function unavailable(address: string, state: string, cause?: unknown): TrilogError {
  return new TrilogError("unavailable", `Cannot connect to ${address}: ${state}`, { cause });
}
