/**
 * A network between simulated processes: it loses, delays, reorders and repeats frames, and is cut
 * in any direction. Bodies cross it as bytes, so that the codec takes part and nothing is shared.
 *
 * Connections behave as those of the real transport do: they are made to an address whose process
 * has the wanted identity, end with the process at either end, and report `unreachable` once when a
 * redial is refused. A cut path refuses nothing: whatever is sent into it is gone.
 */

import {
  errorFromWire,
  errorToWire,
  toTrilogError,
  TrilogError,
  type WireError,
} from "../../base/errors.ts";
import { copyBriefly } from "../../base/bytes.ts";
import { type Packable, packBriefly, unpack } from "../../base/msgpack.ts";
import type { Prng } from "../../base/prng.ts";
import type { PeerHandler, PeerTransport } from "../../consensus/net/transport.ts";
import type { ReplicaId } from "../../consensus/raft/types.ts";
import { carriedText } from "./frame_text.ts";
import { LinkFaults, linkOf } from "./links.ts";
import type { SimProcess } from "./process.ts";
import type { Scheduler } from "./scheduler.ts";

export interface LinkOptions {
  /** Probability that a frame is lost. */
  readonly loss: number;
  /** Probability that a frame arrives a second time. */
  readonly replay: number;
  /** A repeated frame arrives up to this much later than the first. */
  readonly replayDelayMs: number;
  /** Shortest and longest time a frame takes. */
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

/** A frame, request or answer on its way, as an observer sees it. */
export interface Carried {
  readonly from: string;
  readonly to: string;
  readonly label: string;
  /** The packed content; do not change it. */
  readonly bytes: Uint8Array;
  readonly sentMs: number;
  /** When it arrives; null: it was lost, by `fault`. */
  readonly arrivesMs: number | null;
  readonly fault: string | null;
}

/** Longest time until a process redials a peer that it has no connection to. */
const REDIAL_MS = 200;

interface Connection {
  address: string;
  /** The endpoint at the other end while they are connected. */
  to: SimEndpoint | null;
  queuedBytes: number;
}

export class SimNetwork extends LinkFaults {
  /**
   * Whether others notice at once that a process has ended, because its connections close. Otherwise
   * only its silence shows it, as when a machine loses power.
   */
  announcesEnds = true;
  /** Shown everything that is sent. It must change nothing. */
  onCarry: ((carried: Carried) => void) | null = null;

  private readonly listening = new Map<string, SimEndpoint>();
  private readonly endpoints: SimEndpoint[] = [];
  /** When the last frame of a link arrives, where frames may not overtake. */
  private readonly lastArrivalMs = new Map<string, number>();

  constructor(
    readonly scheduler: Scheduler,
    private readonly random: Prng,
    private options: LinkOptions = perfectLink,
  ) {
    super();
  }

  /** Changes loss, replay and delay of every link, such as to heal the network. */
  setOptions(options: LinkOptions): void {
    this.options = options;
  }

  /** Opens a process's port. It closes with the process. */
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

  /** Closes the connections between two machines whose processes live: both notice it. */
  reset(left: string, right: string): void {
    for (const endpoint of [...this.endpoints]) {
      const { name } = endpoint.process;
      if (name === left) endpoint.disconnect(right);
      else if (name === right) endpoint.disconnect(left);
    }
  }

  /**
   * Asks the process at an address, from the client's process. Rejects with `unavailable` when
   * no process listens there, `connection_closed` when it dies meanwhile, `deadline_exceeded` when
   * request or answer was lost, and with what the handler refused.
   */
  call(
    client: SimProcess,
    address: string,
    method: string,
    params: Packable,
    deadlineMs: number,
  ): Promise<Packable> {
    const bytes = packBriefly([method, params]);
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
      this.carry(client, server.process, bytes, "request", () => {
        server.answer(unpack(copyBriefly(bytes))).then((reply) => {
          this.carry(server.process, client, reply, "reply", () => {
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
   * Carries bytes from one process to another, or loses them: `arrive` runs in the receiver, as
   * often as they arrive. `ended` runs once, when they have left the link or are lost.
   */
  carry(
    from: SimProcess,
    to: SimProcess,
    bytes: Uint8Array,
    label: string,
    arrive: () => void,
    ended: () => void = () => {},
  ): void {
    this.scheduler.trace.bytes(bytes);
    const link = linkOf(from.name, to.name);
    const details = () => carriedText(label, bytes);
    const show = (delayMs: number | null, fault: string | null) => {
      const sentMs = this.scheduler.nowMs;
      const arrivesMs = delayMs === null ? null : sentMs + delayMs;
      this.onCarry?.({ from: from.name, to: to.name, label, bytes, sentMs, arrivesMs, fault });
    };
    const drop = (fault: string) => {
      show(null, fault);
      if (this.scheduler.traced) this.scheduler.note(`${fault} ${label} ${link} ${details()}`);
      this.faultsFired.add(fault);
      ended();
    };
    if (this.isCut(from.name, to.name)) return drop("cut");
    if (this.random.chance(this.options.loss)) return drop("loss");
    // What a process sends after a synchronous call leaves when that call has ended.
    const delayMs = from.nowMs - this.scheduler.nowMs + this.linkDelayMs(from.name, to.name);
    show(delayMs, null);
    const land = () => {
      // A link cut meanwhile delivers nothing, and of a dead sender's last words only some.
      if (this.isCut(from.name, to.name) || (!from.alive && this.random.chance(0.5))) return;
      to.deliver(label, arrive);
    };
    const arrival = () => {
      ended();
      land();
    };
    this.scheduler.after(delayMs, `${label} ${link}`, arrival, details);
    // A call's connection is its own: its request is carried out once or never.
    if (label === "frame" && this.random.chance(this.options.replay)) {
      this.faultsFired.add("replay");
      const laterMs = delayMs + this.random.next() * this.options.replayDelayMs;
      show(laterMs, null);
      this.scheduler.after(laterMs, `${label} again ${link}`, land, details);
    }
  }

  /** @internal Lets an endpoint dial the peers that it has no connection to, after a moment. */
  redialSoon(endpoint: SimEndpoint): void {
    const delayMs = 1 + this.random.next() * REDIAL_MS;
    endpoint.process.after(delayMs, "dial", () => endpoint.dial(this.listening));
  }

  private close(endpoint: SimEndpoint): void {
    if (this.listening.get(endpoint.address) === endpoint) this.listening.delete(endpoint.address);
    this.endpoints.splice(this.endpoints.indexOf(endpoint), 1);
    for (const closed of endpoint.calls) closed();
    if (!this.announcesEnds) return;
    // The others notice the closed connection and dial at once.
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

/** One process's port: its peers' frames and its clients' requests. */
export class SimEndpoint implements PeerTransport {
  /** Called for each call under way when the connection is gone. */
  readonly calls = new Set<() => void>();
  /** Group whose frames are lost when they leave; null: none is. */
  muted: string | null = null;
  /** Answers clients, and rejects with a `TrilogError` to refuse. */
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
    const known = this.connections.get(peer);
    if (known?.address === address || peer === this.self) return;
    this.connections.set(peer, { address, to: null, queuedBytes: 0 });
    this.network.redialSoon(this);
  }

  forget(peer: ReplicaId): void {
    this.connections.delete(peer);
  }

  send(to: ReplicaId, group: string, body: Packable): void {
    const connection = this.connections.get(to);
    if (!connection?.to || group === this.muted) return;
    const receiver = connection.to;
    const bytes = packBriefly([group, body]);
    connection.queuedBytes += bytes.length;
    const arrive = () => {
      const [group, body] = unpack(copyBriefly(bytes)) as [string, Packable];
      receiver.handler?.frame(this.self, group, body);
    };
    this.network.carry(this.process, receiver.process, bytes, "frame", arrive, () => {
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

  /** @internal Every connection to a machine is closed; it is dialled again later. */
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

  /** @internal Makes the connections that can be made, and reports those that are lost. */
  dial(listening: ReadonlyMap<string, SimEndpoint>): void {
    let again = false;
    for (const [peer, connection] of this.connections) {
      const found = listening.get(connection.address) ?? null;
      if (found !== null && !this.canReach(found)) {
        again ||= found !== connection.to;
        continue;
      }
      const next = found !== null && found.self === peer ? found : null;
      if (next === connection.to) continue;
      connection.to = next;
      if (next === null) this.handler?.unreachable(peer);
      else this.handler?.connected(peer);
    }
    if (again) this.network.redialSoon(this);
  }

  /** @internal The packed answer to a request: `[true, result]` or `[false, code, text, ...]`. */
  async answer(request: Packable): Promise<Uint8Array> {
    const [method, params] = request as [string, Packable];
    try {
      return packBriefly([true, await this.onRequest(method, params)]);
    } catch (thrown) {
      return packBriefly([false, errorToWire(toTrilogError(thrown))]);
    }
  }

  /** A handshake goes both ways, and a paused process does not answer one. */
  private canReach(other: SimEndpoint): boolean {
    const [here, there] = [this.process.name, other.process.name];
    return !this.network.isCut(here, there) && !this.network.isCut(there, here) &&
      !other.process.paused;
  }
}
