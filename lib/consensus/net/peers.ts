/**
 * The replicas' transport over TCP. Each process dials each of its peers once and sends on that
 * connection; what it receives comes in on the connections that the peers dialled.
 *
 * A link dials a peer's candidates in turn until the right identity answers: the address of
 * `--peers`, that of the membership, and the one that the peer itself sent when it connected. The
 * membership's comes first for members that `--peers` does not name, or that have moved. So a test
 * can put a proxy on every link, all nodes may move at once, and a replica that lags can answer a
 * leader that its log does not name yet.
 */

import { assert } from "../../base/assert.ts";
import type { Timer } from "../../base/clock.ts";
import type { TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import { every } from "../../base/periodic.ts";
import type { ReplicaId } from "../raft/types.ts";
import { Channel, malformedFrame, type PeerFrame } from "./channels.ts";
import { endReason } from "./clients.ts";
import { closed, type Connection } from "./connection.ts";
import { Link, type LinkOptions, type Refuser } from "./link.ts";
import type { PeerHandler, PeerTransport } from "./transport.ts";

export interface PeersOptions extends LinkOptions {
  /** This process's own replica id. */
  readonly self: ReplicaId;
  readonly logger: Logger;
  /** A peer refuses this process, for example as `superseded` or `rolled_back`. */
  readonly onRefused: (error: TrilogError) => void;
}

/** Shorter than a lost first packet's second repeat: after a cut, a fresh dial is quicker. */
const DIAL_MS = 2_000;
/** A connection that ended sooner is redialled after a pause, lest two sides spin. */
const STABLE_MS = 1_000;
/** Milliseconds between two pings. */
export const PROBE_INTERVAL_MS = 1_000;
/** Pings without an answer, one after the other, after which the connection is given up. */
const MAX_UNANSWERED = 3;

export class TcpPeers implements PeerTransport {
  readonly self: ReplicaId;
  private handler: PeerHandler | null = null;
  /** Of the peers that are wanted, or have a connection to here. */
  private readonly links = new Map<ReplicaId, PeerLink>();

  /** The last frame, which may be for the next peer as well: it is encoded once then. */
  private latest: PeerFrame | null = null;

  constructor(private readonly options: PeersOptions) {
    this.self = options.self;
  }

  setHandler(handler: PeerHandler): void {
    assert(this.handler === null, "the peer handler is set once");
    this.handler = handler;
  }

  setAddress(peer: ReplicaId, address: string, others: readonly string[] = []): void {
    const link = this.linkTo(peer);
    link.isWanted = true;
    link.setAddresses([address, ...others]);
  }

  /**
   * A peer says where it listens. It has moved, or the addresses that are set were never right, or
   * none is set: a replica that lags may have a leader that its log does not name yet. Without this
   * such a peer would hear no answers.
   */
  noteAddress(peer: ReplicaId, address: string): void {
    this.linkTo(peer).addAddress(address);
  }

  forget(peer: ReplicaId): void {
    const link = this.links.get(peer);
    link?.drop("the peer is no longer wanted");
    this.links.delete(peer);
    if (link !== undefined && link.inbound > 0) this.countInbound(peer, link.inbound);
  }

  send(to: ReplicaId, group: string, body: Packable): void {
    const { latest } = this;
    const isSame = latest !== null && latest[1] === group && latest[3] === body;
    const frame = isSame ? latest : [Channel.peer, group, this.self, body] as const;
    this.latest = frame;
    const sent = this.links.get(to)?.send(frame) ?? false;
    if (!sent) this.options.counters.dropped += 1;
  }

  queuedBytes(to: ReplicaId): number {
    return this.links.get(to)?.connection?.queuedBytes ?? 0;
  }

  /** Whether frames to a peer leave now. */
  isConnected(peer: ReplicaId): boolean {
    return Boolean(this.links.get(peer)?.connection);
  }

  /** Whether there is a connection to a peer or from it; without one its process has likely ended. */
  hasConnection(peer: ReplicaId): boolean {
    return this.isConnected(peer) || (this.links.get(peer)?.inbound ?? 0) > 0;
  }

  /** Closes all connections from here and dials no more. */
  close(): void {
    for (const peer of [...this.links.keys()]) this.forget(peer);
  }

  /** A frame addressed to this process, from the peer of its connection. */
  frame(from: ReplicaId, group: string, body: Packable): void {
    this.handler?.frame(from, group, body);
  }

  /** A peer has opened so many more connections to here; -1: one of them has ended. */
  countInbound(peer: ReplicaId, change: number): void {
    const link = this.linkTo(peer);
    link.inbound += change;
    if (link.inbound === 0 && !link.isWanted) this.forget(peer);
    else link.inboundChanged();
  }

  private linkTo(peer: ReplicaId): PeerLink {
    const link = this.links.get(peer) ?? new PeerLink(this.options, peer, () => this.handler);
    this.links.set(peer, link);
    return link;
  }
}

/**
 * The connection from here to one peer: dialled at once, redialled with growing pauses. It also
 * decides when the peer's process is most likely dead.
 */
class PeerLink extends Link<PeersOptions> {
  /** False: it is known from itself alone, and is dialled only while it is connected to here. */
  isWanted = false;
  /** Connections that the peer has to here: while it has any, its process lives. */
  inbound = 0;
  /** Where the peer may be, the likeliest first. */
  private addresses: readonly string[] = [];
  /** Where it says that it listens: tried where the addresses that are set fail. */
  private announced: string | null = null;
  /** Position of the address that is dialled. */
  private at = 0;
  /** Of the last dial; `clusterId` is what this side told: the other one checks frames by it. */
  private dialled = { address: "", clusterId: null as string | null };
  /** Address of the present or last connection: a refusal there says that the process ended. */
  private connectedTo: string | null = null;
  private connectedAt = 0;
  private pause: Timer | null = null;
  private probe: Timer | null = null;
  /** Pings are counted, not the time: a process that was itself stopped must not blame the others. */
  private unanswered = 0;
  /** There was a connection since the peer was last reported as unreachable. */
  private wasConnected = false;

  constructor(
    options: PeersOptions,
    private readonly peer: ReplicaId,
    private readonly handler: () => PeerHandler | null,
  ) {
    super(options, peer, DIAL_MS);
  }

  /** `addresses`: the likeliest first. Another first one ends the present connection. */
  setAddresses(addresses: readonly string[]): void {
    assert(this.peer !== this.options.self, "a process does not dial itself");
    const former = this.addresses;
    this.addresses = [...new Set([...addresses, this.announced ?? addresses[0]])];
    const isSame = addresses[0] === former[0];
    this.at = isSame ? Math.max(0, this.addresses.indexOf(former[this.at])) : 0;
    if (isSame) return;
    this.connectedTo = null;
    this.pauses.reset();
    this.drop("its address has changed");
    this.dialNow();
  }

  /** One more address to try; the present connection stays. */
  addAddress(address: string): void {
    this.announced = address;
    this.setAddresses([...this.addresses, address]);
  }

  inboundChanged(): void {
    if (this.inbound > 0) this.wasConnected = true;
    else if (this.isDown) this.dialNow();
  }

  /** Whether the frame was queued. */
  send(frame: PeerFrame): boolean {
    if (this.connection === null) return false;
    if (this.options.policy.local().clusterId !== this.dialled.clusterId) {
      this.drop("this node has joined a cluster since");
      this.dialNow();
      return false;
    }
    return this.connection.send(frame);
  }

  protected opened(connection: Connection): void {
    this.connectedTo = this.dialled.address;
    this.probe = this.startProbe(connection);
    this.connectedAt = this.options.clock.monotonicMs();
    this.wasConnected = true;
    this.handler()?.connected(this.peer);
  }

  protected failed(error: TrilogError, refuser: Refuser): void {
    const { peer, dialled: { address } } = this;
    const ended = refuser === "system" && address === (this.connectedTo ?? this.addresses[0]);
    this.at = (this.at + 1) % this.addresses.length;
    this.redialLater();
    this.options.logger.debug("cannot dial peer", { peer, address, reason: error.message });
    if (refuser === "peer") this.options.onRefused(error);
    if (!ended || !this.wasConnected || this.inbound > 0) return;
    this.wasConnected = false;
    this.handler()?.unreachable(peer);
  }

  /** Nothing returns on a connection from here but pongs and a farewell. */
  protected take([channel]: readonly Packable[]): void {
    if (channel === Channel.pong) this.unanswered = 0;
    else if (channel !== Channel.farewell) throw malformedFrame("peers answer on their own");
  }

  protected lost(): void {
    this.probe?.cancel();
    if (this.options.clock.monotonicMs() - this.connectedAt < STABLE_MS) return this.redialLater();
    this.pauses.reset();
    this.dialNow();
  }

  /**
   * Pings notice an end that can no longer be reached. TCP alone would go on for many minutes, and
   * after a cut has healed it repeats the lost bytes only after pauses that grow to minutes too; a
   * fresh dial is there at once. TCP keep-alive defaults to hours and cannot be set from Deno.
   */
  private startProbe(connection: Connection): Timer {
    this.unanswered = 0;
    // Bytes that waited, and those the socket had taken, at the last ping.
    let last = { queued: 0, taken: 0 };
    return every(this.options.clock, PROBE_INTERVAL_MS, () => {
      const queued = connection.queuedBytes;
      const taken = connection.sentPosition - queued;
      // On a slow line a ping waits behind bulk data; a full socket that takes more is alive.
      if (last.queued > 0 && taken > last.taken) this.unanswered = 0;
      if (this.unanswered >= MAX_UNANSWERED) {
        return connection.abort(closed("the other side does not answer"));
      }
      this.unanswered += 1;
      last = { queued, taken };
      connection.send([Channel.ping]);
    });
  }

  drop(state: string): void {
    this.pause?.cancel();
    this.probe?.cancel();
    this.hangUp(endReason("connection_closed", state));
  }

  private dialNow(): void {
    this.pause?.cancel();
    const { clusterId } = this.options.policy.local();
    this.dialled = { address: this.addresses[this.at], clusterId };
    this.dial(this.dialled.address);
  }

  private redialLater(): void {
    this.pause = this.options.clock.after(this.pauses.next(), () => this.dialNow());
  }
}
