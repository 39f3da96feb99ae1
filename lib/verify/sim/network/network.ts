/**
 * This module simulates a network between processes. It loses, delays, reorders and duplicates
 * frames, and can be cut in any direction. Frames cross it as bytes, so that the codec is exercised
 * and no objects are shared.
 *
 * Connections behave like those of the real transport. A connection is made only if the process at
 * the address has the expected identity. It closes when the process at either end exits, and
 * reports `unreachable` once when a redial is refused. A cut link silently drops all traffic, so a
 * dial across it is never refused.
 */

import {
  errorFromWire,
  errorToWire,
  toTrilogError,
  TrilogError,
  type WireError,
} from "../../../base/errors.ts";
import { copyTemporary } from "../../../base/encoding/bytes.ts";
import { type Packable, packTemporary, unpack } from "../../../base/encoding/msgpack.ts";
import type { Prng } from "../../../base/prng.ts";
import type { PeerHandler, PeerTransport } from "../../../consensus/net/transport.ts";
import type { ReplicaId } from "../../../consensus/raft/types.ts";
import { carriedText } from "./frame_text.ts";
import { LinkFaults, linkOf } from "./links.ts";
import type { SimProcess } from "../process.ts";
import type { Scheduler } from "../scheduler.ts";

export interface LinkOptions {
  /** The probability that a frame is lost. */
  readonly loss: number;
  /** The probability that a frame is duplicated. */
  readonly replay: number;
  /** The maximum delay between a frame and its duplicate. */
  readonly replayDelayMs: number;
  /** The minimum and maximum latency of a frame. */
  readonly delayMs: readonly [number, number];
  /** Whether a frame may overtake an earlier one. */
  readonly reorder: boolean;
}

export const perfectLink: LinkOptions = {
  loss: 0,
  replay: 0,
  replayDelayMs: 0,
  delayMs: [0.1, 0.3],
  reorder: false,
};

/** A frame, request or response in flight, as an observer sees it. */
export interface InFlightMessage {
  readonly from: string;
  readonly to: string;
  readonly label: string;
  /** The packed contents, which the observer must not change. */
  readonly bytes: Uint8Array;
  readonly sentMs: number;
  /** The arrival time. It is null if the message was lost, and `fault` then names the cause. */
  readonly arrivesMs: number | null;
  readonly fault: string | null;
}

/** The maximum time until a process redials a peer to which it has no connection. */
const REDIAL_MS = 200;

interface Connection {
  address: string;
  /** The remote endpoint, or null while there is no connection. */
  to: SimEndpoint | null;
  queuedBytes: number;
}

export class SimNetwork extends LinkFaults {
  /**
   * Whether peers notice immediately that a process has exited, because its connections close.
   * Otherwise they notice it only by timeouts, as when a machine loses power.
   */
  peersNoticeExits = true;
  /** Called for everything that is sent. It must not change the simulation. */
  onTransmit: ((message: InFlightMessage) => void) | null = null;

  private readonly listening = new Map<string, SimEndpoint>();
  private readonly endpoints: SimEndpoint[] = [];
  /**
   * The arrival time of the last frame on each link, which keeps frames in order if reordering is
   * off.
   */
  private readonly lastArrivalMs = new Map<string, number>();

  constructor(
    readonly scheduler: Scheduler,
    private readonly random: Prng,
    private options: LinkOptions = perfectLink,
  ) {
    super();
  }

  /** Changes the loss, duplication and delay of every link, for example to heal the network. */
  setOptions(options: LinkOptions): void {
    this.options = options;
  }

  /** Opens the port of a process. The port closes when the process exits. */
  listen(process: SimProcess, self: ReplicaId, address: string): SimEndpoint {
    const endpoint = new SimEndpoint(this, process, self, address);
    this.listening.set(address, endpoint);
    this.endpoints.push(endpoint);
    process.onKill(() => this.close(endpoint));
    for (const other of this.endpoints) this.redialSoon(other);
    return endpoint;
  }

  override heal(): void {
    super.heal();
    for (const endpoint of this.endpoints) this.redialSoon(endpoint);
  }

  /**
   * Closes the connections between two machines whose processes keep running. Both processes notice
   * it.
   */
  reset(left: string, right: string): void {
    for (const endpoint of [...this.endpoints]) {
      const { name } = endpoint.process;
      if (name === left) endpoint.disconnect(right);
      else if (name === right) endpoint.disconnect(left);
    }
  }

  /**
   * Sends a request from a client process to the process at an address. Rejects with `unavailable`
   * if no process listens there, with `connection_closed` if that process dies meanwhile, with
   * `deadline_exceeded` if the request or the response was lost, or with the handler's error.
   */
  call(
    client: SimProcess,
    address: string,
    method: string,
    params: Packable,
    deadlineMs: number,
  ): Promise<Packable> {
    const bytes = packTemporary([method, params]);
    return new Promise((resolve, reject) => {
      const server = this.listening.get(address);
      const finish = () => {
        timer.cancel();
        server?.calls.delete(closed);
      };
      const fail = (code: "unavailable" | "connection_closed" | "deadline_exceeded") => {
        finish();
        reject(new TrilogError(code, `Cannot call ${address}: ${code.replace("_", " ")}`));
      };
      const closed = () => client.after(this.delayMs(), "closed", () => fail("connection_closed"));
      const timer = client.after(deadlineMs, "deadline", () => fail("deadline_exceeded"));
      if (server === undefined) {
        client.after(this.delayMs(), "refused", () => fail("unavailable"));
        return;
      }
      server.calls.add(closed);
      this.transmit(client, server.process, bytes, "request", () => {
        server.answer(unpack(copyTemporary(bytes))).then((reply) => {
          this.transmit(server.process, client, reply, "reply", () => {
            finish();
            const [ok, value] = unpack(reply) as [boolean, Packable];
            if (ok) resolve(value);
            else reject(errorFromWire(value as unknown as WireError));
          });
        });
      });
    });
  }

  /**
   * Transports bytes from one process to another, or loses them. `onArrival` runs in the receiver
   * each time that the bytes arrive, which is twice for a duplicated frame. `onLeftLink` runs once,
   * when the bytes have left the link or are lost.
   */
  transmit(
    from: SimProcess,
    to: SimProcess,
    bytes: Uint8Array,
    label: string,
    onArrival: () => void,
    onLeftLink: () => void = () => {},
  ): void {
    this.scheduler.trace.bytes(bytes);
    const link = linkOf(from.name, to.name);
    const details = () => carriedText(label, bytes);
    const notifyObserver = (delayMs: number | null, fault: string | null) => {
      const sentMs = this.scheduler.nowMs;
      const arrivesMs = delayMs === null ? null : sentMs + delayMs;
      this.onTransmit?.({ from: from.name, to: to.name, label, bytes, sentMs, arrivesMs, fault });
    };
    const drop = (fault: string) => {
      notifyObserver(null, fault);
      if (this.scheduler.isTraced) {
        this.scheduler.addTraceLine(`${fault} ${label} ${link} ${details()}`);
      }
      this.faultsFired.add(fault);
      onLeftLink();
    };
    if (this.isCut(from.name, to.name)) return drop("cut");
    if (this.random.chance(this.options.loss)) return drop("loss");
    // Data that a process sends after a blocking call leaves only when that call has returned.
    const delayMs = from.nowMs - this.scheduler.nowMs + this.linkDelayMs(from.name, to.name);
    notifyObserver(delayMs, null);
    const deliver = () => {
      // A link that has been cut meanwhile delivers nothing. If the sender has died, only some of
      // its last messages arrive.
      if (this.isCut(from.name, to.name) || (!from.alive && this.random.chance(0.5))) return;
      to.deliver(label, onArrival);
    };
    const arrival = () => {
      onLeftLink();
      deliver();
    };
    this.scheduler.after(delayMs, `${label} ${link}`, arrival, details);
    // Only frames are duplicated. Each call has its own connection, so its request is executed at
    // most once.
    if (label === "frame" && this.random.chance(this.options.replay)) {
      this.faultsFired.add("replay");
      const laterMs = delayMs + this.random.next() * this.options.replayDelayMs;
      notifyObserver(laterMs, null);
      this.scheduler.after(laterMs, `${label} again ${link}`, deliver, details);
    }
  }

  /** @internal Makes an endpoint dial its unconnected peers after a short delay. */
  redialSoon(endpoint: SimEndpoint): void {
    const delayMs = 1 + this.random.next() * REDIAL_MS;
    endpoint.process.after(delayMs, "dial", () => endpoint.dial(this.listening));
  }

  private close(endpoint: SimEndpoint): void {
    if (this.listening.get(endpoint.address) === endpoint) this.listening.delete(endpoint.address);
    this.endpoints.splice(this.endpoints.indexOf(endpoint), 1);
    for (const closed of endpoint.calls) closed();
    if (!this.peersNoticeExits) return;
    // The peers notice the closed connection and redial immediately.
    for (const other of this.endpoints) {
      if (!other.isConnectedTo(endpoint)) continue;
      other.process.after(this.delayMs(), "closed", () => other.dial(this.listening));
    }
  }

  private delayMs(): number {
    const [low, high] = this.options.delayMs;
    return low + this.random.next() * (high - low);
  }

  private linkDelayMs(from: string, to: string): number {
    const delayMs = this.delayMs() + this.extraMs(from, to);
    if (this.options.reorder) return delayMs;
    const link = linkOf(from, to);
    const atMs = Math.max(this.scheduler.nowMs + delayMs, this.lastArrivalMs.get(link) ?? 0);
    this.lastArrivalMs.set(link, atMs);
    return atMs - this.scheduler.nowMs;
  }
}

/** The port of one process, which receives the frames of peers and the requests of clients. */
export class SimEndpoint implements PeerTransport {
  /** The callbacks of the calls in flight, which run when the connection closes. */
  readonly calls = new Set<() => void>();
  /** The group whose outgoing frames are dropped, or null. */
  mutedGroup: string | null = null;
  /** Handles a client's request. It refuses the request by rejecting with a `TrilogError`. */
  onRequest: (method: string, params: Packable) => Promise<Packable> = (method) => {
    throw new TrilogError("unavailable", `Cannot answer ${method}: not ready`);
  };

  private handler: PeerHandler | null = null;
  private readonly connections = new Map<ReplicaId, Connection>();

  constructor(
    private readonly network: SimNetwork,
    readonly process: SimProcess,
    readonly self: ReplicaId,
    readonly address: string,
  ) {}

  setHandler(handler: PeerHandler): void {
    this.handler = handler;
  }

  setAddress(peer: ReplicaId, address: string): void {
    const existing = this.connections.get(peer);
    if (existing?.address === address || peer === this.self) return;
    this.connections.set(peer, { address, to: null, queuedBytes: 0 });
    this.network.redialSoon(this);
  }

  forget(peer: ReplicaId): void {
    this.connections.delete(peer);
  }

  send(to: ReplicaId, group: string, body: Packable): void {
    const connection = this.connections.get(to);
    if (!connection?.to || group === this.mutedGroup) return;
    const receiver = connection.to;
    const bytes = packTemporary([group, body]);
    connection.queuedBytes += bytes.length;
    const onArrival = () => {
      const [group, body] = unpack(copyTemporary(bytes)) as [string, Packable];
      receiver.handler?.frame(this.self, group, body);
    };
    this.network.transmit(this.process, receiver.process, bytes, "frame", onArrival, () => {
      connection.queuedBytes -= bytes.length;
    });
  }

  queuedBytes(to: ReplicaId): number {
    return this.connections.get(to)?.queuedBytes ?? 0;
  }

  /** @internal */
  isConnectedTo(other: SimEndpoint): boolean {
    return this.connections.get(other.self)?.to === other;
  }

  /** @internal Closes every connection to a machine. The machine is redialled later. */
  disconnect(machine: string): void {
    this.process.deliver("reset", () => {
      for (const [peer, connection] of this.connections) {
        if (connection.to?.process.name !== machine) continue;
        connection.to = null;
        this.handler?.unreachable(peer);
      }
      this.network.redialSoon(this);
    });
  }

  /** @internal Establishes all possible connections, and reports the lost ones. */
  dial(listening: ReadonlyMap<string, SimEndpoint>): void {
    let shouldRedial = false;
    for (const [peer, connection] of this.connections) {
      const found = listening.get(connection.address) ?? null;
      if (found !== null && !this.canReach(found)) {
        shouldRedial ||= found !== connection.to;
        continue;
      }
      const next = found !== null && found.self === peer ? found : null;
      if (next === connection.to) continue;
      connection.to = next;
      if (next === null) this.handler?.unreachable(peer);
      else this.handler?.connected(peer);
    }
    if (shouldRedial) this.network.redialSoon(this);
  }

  /**
   * @internal Returns the packed response to a request, which is `[true, result]` or `[false,
   * error]`.
   */
  async answer(request: Packable): Promise<Uint8Array> {
    const [method, params] = request as [string, Packable];
    try {
      return packTemporary([true, await this.onRequest(method, params)]);
    } catch (thrown) {
      return packTemporary([false, errorToWire(toTrilogError(thrown))]);
    }
  }

  /** A handshake needs both directions of the link, and a paused process does not answer it. */
  private canReach(other: SimEndpoint): boolean {
    const [localName, remoteName] = [this.process.name, other.process.name];
    return !this.network.isCut(localName, remoteName) &&
      !this.network.isCut(remoteName, localName) &&
      !other.process.paused;
  }
}
