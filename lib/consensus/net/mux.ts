/**
 * One listening port per process, for peers and clients alike: accepts, performs the handshake,
 * and routes each frame to the replicas or to the methods of this process. Whatever arrives, the
 * worst it can do is end its own connection.
 */

import { InvariantError } from "../../base/assert.ts";
import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logger.ts";
import { type Packable, unpack } from "../../base/msgpack.ts";
import { PacedLog } from "../../base/paced_log.ts";
import type { ReplicaId } from "../raft/types.ts";
import { AcceptHandshake } from "./accept_handshake.ts";
import { asFrame, asText, Channel, checkFrame, farewellFrame, malformedFrame } from "./channels.ts";
import { type Arrival, type ClientOrigin, originOf } from "./client_origin.ts";
import { type Client, Clients, endReason } from "./clients.ts";
import { Connection, type FrameSink } from "./connection.ts";
import type { NetCounters } from "./counters.ts";
import { ProvenLogin } from "./credentials.ts";
import {
  badHandshake,
  type HandshakePolicy,
  type RemoteIdentity,
  type StatedAddresses,
} from "./handshake.ts";
import { type Admission, clientTokenOf } from "./keys.ts";
import { networkAt } from "./login_attempts.ts";
import {
  ForeignConnection,
  type ForeignContext,
  isTls,
  type OtherProtocol,
} from "./other_protocols.ts";
import type { TcpPeers } from "./peers.ts";
import { type RpcServer, RpcSession } from "./rpc.ts";
import type { Listener, Socket, Sockets } from "./socket.ts";
import { isReset, tcpSockets } from "./tcp.ts";

/** An identity behind the port, which peers name when they dial. */
export interface Resident {
  readonly policy: HandshakePolicy;
  readonly peers: TcpPeers;
}

export interface MuxOptions extends Resident {
  /** What it requires of clients and peers that connect. */
  readonly admission: Admission;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly counters: NetCounters;
  readonly rpc: RpcServer;
  /** The machine's network by default. */
  readonly sockets?: Sockets | undefined;
  /** Largest number of open connections; `limits.connections` by default. */
  readonly maxConnections?: number;
  /** The address that the process advertises, which clients are told in the handshake. */
  readonly advertised?: () => string;
  /** See `Arrival`; there are none by default. */
  readonly gateways?: Arrival["gateways"] | undefined;
}

/** Pause after the system refused to accept a connection (no file descriptors left). */
const ACCEPT_PAUSE_MS = 50;
/** A peer's connection without a ping for so long is closed; they come every second. */
const PEER_SILENCE_MS = 10_000;
/** In the words of the runtime: the first bytes under TLS are none of it. */
const NO_TLS = /corrupt message/;
/** Answers queued for one connection beyond this pause the reading of its requests. */
const PAUSE_READING_BYTES = limits.connectionQueueBytes / 4;
/** A client for which more than this waits gets no reason for the end of its connection. */
const MOST_LINGERING_BYTES = 64 * 1024;

export class Mux {
  private readonly listeners: Listener[] = [];
  /** The one that accepts the clients from outside a port mapping. */
  private publicListener: Listener | null = null;
  private closing = false;
  /** Accepted and not yet admitted, oldest first. */
  private readonly unadmitted = new Set<Connection | ForeignConnection>();
  private readonly admitted = new Map<Connection, RemoteIdentity>();
  /** Ended, oldest first; their sockets are open while the other side may read the reason. */
  private readonly lingering = new Set<Connection>();
  /** Admitted clients that speak another protocol. */
  private readonly foreign = new Set<ForeignConnection>();
  private readonly otherProtocols: OtherProtocol[] = [];
  private readonly guests = new Set<Resident>();
  private readonly notices: PacedLog;
  private readonly foreignContext: ForeignContext;
  readonly clients: Clients;
  private readonly maxConnections: number;

  constructor(readonly options: MuxOptions) {
    this.maxConnections = options.maxConnections ?? limits.connections;
    this.notices = new PacedLog(options.logger, options.clock);
    const reserved = Math.min(limits.reservedConnections, Math.floor(this.maxConnections / 2));
    this.clients = new Clients(this.maxConnections - reserved);
    const { clock, admission: { keys, users, anonymous, attempts } } = options;
    this.foreignContext = {
      clock,
      clients: this.clients,
      access: {
        users,
        attempts,
        token: clientTokenOf(keys),
        get anonymous() {
          return anonymous && !users.required;
        },
      },
      admitted: (connection) => {
        this.clients.add(connection);
        this.unadmitted.delete(connection);
        this.foreign.add(connection);
      },
      left: (connection, failure) => this.foreignEnded(connection, failure),
    };
  }

  /** From now on connections whose first bytes are of `protocol` are served by it. */
  register(protocol: OtherProtocol): void {
    this.otherProtocols.push(protocol);
  }

  /** One more identity is behind the port, beside the port's own, until {@link leave}. */
  share(guest: Resident): void {
    this.guests.add(guest);
  }

  leave(guest: Resident): void {
    this.guests.delete(guest);
  }

  /** Binds `host:port` and serves; returns the address really bound. Throws if it is taken. */
  listen(address: string): string {
    return this.bind(address).address;
  }

  /** The same for a second port, whose clients are outside a port mapping. It serves the same. */
  listenPublicly(address: string): string {
    this.publicListener = this.bind(address);
    return this.publicListener.address;
  }

  private bind(address: string): Listener {
    const { sockets = tcpSockets } = this.options;
    const listener = sockets.listen(address);
    this.listeners.push(listener);
    void this.acceptLoop(listener);
    return listener;
  }

  /** Connections that have been admitted, for status pages. */
  connections(): readonly RemoteIdentity[] {
    return [...this.admitted.values()];
  }

  /** Ends the connections that a peer opened, such as those of an identity now superseded. */
  disconnect(peer: ReplicaId, reason: TrilogError): void {
    for (const [connection, identity] of [...this.admitted]) {
      if (identity.role === "peer" && identity.replicaId === peer) connection.close(reason);
    }
  }

  /**
   * Stops accepting at once, lets running calls end for up to `graceMs` milliseconds, then ends
   * all connections, saying `shutting_down`.
   */
  async close(graceMs: number = 0): Promise<void> {
    this.closing = true;
    for (const listener of this.listeners.splice(0)) listener.close();
    const { clock, rpc } = this.options;
    const until = clock.monotonicMs() + graceMs;
    while (rpc.running > 0 && clock.monotonicMs() < until) await sleep(clock, 5);
    const reason = endReason("shutting_down", "the node stops");
    const open = [...this.unadmitted, ...this.admitted.keys(), ...this.foreign];
    for (const connection of open) connection.close(reason);
    await Promise.all(open.map((connection) => connection.ended));
  }

  private async acceptLoop(listener: Listener): Promise<void> {
    while (!this.closing) {
      try {
        // Sockets that were closed keep their descriptors until reads that wait on them have ended.
        const outcome = this.takeIn(await listener.accept(), listener);
        if (outcome === "full") await sleep(this.options.clock, 0);
      } catch (thrown) {
        if (this.closing) return;
        if (isReset(thrown)) continue;
        this.options.logger.warn("cannot accept connections", { error: String(thrown) });
        this.dropOldest();
        await sleep(this.options.clock, ACCEPT_PAUSE_MS);
      }
    }
  }

  /** When there is no room, the connection that is needed least makes some. */
  private takeIn(socket: Socket, listener: Listener): "full" | "taken" {
    const { counters } = this.options;
    this.clients.now += 1;
    const open = this.unadmitted.size + this.admitted.size + this.foreign.size +
      this.lingering.size;
    const isFull = open >= this.maxConnections;
    // Peers may need more places than are reserved for them.
    if (isFull && !this.dropOldest() && !this.clients.makeRoom(networkAt(socket.remote))) {
      counters.refused += 1;
      socket.close();
      return "full";
    }
    counters.connections += 1;
    this.shakeHands(socket, () => this.originOf(socket, listener));
    return isFull ? "full" : "taken";
  }

  private originOf(socket: Socket, listener: Listener): ClientOrigin {
    const { publicListener, options: { gateways = () => [] } } = this;
    const onPublicListener = publicListener === null ? null : listener === publicListener;
    return originOf(socket, { onPublicListener, gateways });
  }

  private statedAddresses(advertised: string, origin: ClientOrigin): StatedAddresses {
    const announcing = this.otherProtocols.find((protocol) => protocol.announcedAddress);
    const kafka = announcing?.announcedAddress?.(origin) ?? null;
    return { advertised, kafka, isOutside: origin.isOutside };
  }

  /** Reads a new connection until it is admitted, is another protocol's, or takes too long. */
  private shakeHands(socket: Socket, origin: () => ClientOrigin): void {
    const { clock, counters, admission, advertised } = this.options;
    const addresses = advertised && (() => this.statedAddresses(advertised(), origin()));
    const residents = [this.options, ...this.guests];
    const [policy, ...others] = residents.map((resident) => resident.policy);
    const handshake = new AcceptHandshake(policy, admission, socket.remote, others);
    const late = () => connection.close(badHandshake("it took too long"));
    let timer = clock.after(limits.strangerMs, late);
    const sink: FrameSink = {
      frame: async (payload) => {
        const step = await handshake.take(payload);
        if (connection.closeReason !== null) return;
        if ("challenge" in step) return void connection.send(step.challenge);
        const addressed = residents.filter(({ policy }) => handshake.addressed.includes(policy));
        this.admit(connection, step.identity, addressed);
        timer.cancel();
        connection.send(handshake.answer(null, addresses));
      },
      farewell: (reason) => handshake.answer(reason),
      closed: (reason) => {
        timer.cancel();
        this.unadmittedEnded(connection, reason);
      },
    };
    const connection: Connection = new Connection({
      ...{ socket, clock, counters, sink },
      grown: (bytes) => this.clients.grown(bytes),
      largestChunkBytes: () =>
        this.admitted.get(connection)?.role === "peer" ? Infinity : this.clients.chunkBytes,
      takeOver: (socket, firstBytes) => {
        timer.cancel();
        return this.takeOver(connection, socket, firstBytes, origin());
      },
      recognised: () => {
        timer.cancel();
        timer = clock.after(limits.handshakeMs, late);
      },
    });
    this.unadmitted.add(connection);
    connection.start();
  }

  /** Hands a socket to the handler of its protocol; false where there is none. */
  private takeOver(
    connection: Connection,
    socket: Socket,
    firstBytes: Uint8Array,
    origin: ClientOrigin,
  ): boolean {
    const protocol = this.otherProtocols.find((protocol) => protocol.accepts(firstBytes));
    if (protocol === undefined) {
      if (isTls(firstBytes)) this.notices.write("refused TLS: there is no --tls-cert", () => ({}));
      return false;
    }
    this.unadmitted.delete(connection);
    const foreign = new ForeignConnection(socket, firstBytes, origin, this.foreignContext);
    this.unadmitted.add(foreign);
    void foreign.run(protocol);
    return true;
  }

  /** Closes one that has ended or, if there is none, the unadmitted one that is silent longest. */
  private dropOldest(): boolean {
    for (const connections of [this.lingering, this.unadmitted]) {
      for (const oldest of connections) {
        // The handler of another protocol may take a while to end.
        connections.delete(oldest);
        oldest.abort(endReason("overloaded", "newer connections need its place"));
        return true;
      }
    }
    return false;
  }

  private linger(connection: Connection): void {
    this.options.counters.connections -= 1;
    this.lingering.add(connection);
    void connection.ended.then(() => this.lingering.delete(connection));
  }

  /** The handshake was right: what follows is routed. Throws `overloaded`. */
  private admit(
    connection: Connection,
    identity: RemoteIdentity,
    addressed: readonly Resident[],
  ): void {
    const isPeer = identity.role === "peer";
    const router = new Router(this, connection, identity, addressed);
    if (!isPeer) this.clients.add(router);
    this.unadmitted.delete(connection);
    this.admitted.set(connection, identity);
    const bytesIn = isPeer ? limits.peerFrameBytes : limits.clientFrameBytes;
    connection.admit(bytesIn, limits.peerFrameBytes, router);
    if (!isPeer) return;
    for (const { peers } of addressed) peers.countInbound(identity.replicaId!, 1);
    this.dropEarlierStarts(identity);
  }

  /** A later start of a process proves that all connections of its earlier ones are dead. */
  private dropEarlierStarts(latest: RemoteIdentity): void {
    const reason = endReason("connection_closed", "its process was started again");
    for (const [connection, { role, replicaId, startCounter }] of [...this.admitted]) {
      const earlier = role === "peer" && replicaId === latest.replicaId &&
        startCounter < latest.startCounter;
      if (earlier) connection.abort(reason);
    }
  }

  private unadmittedEnded(connection: Connection, reason: TrilogError): void {
    const { counters, logger } = this.options;
    this.unadmitted.delete(connection);
    this.linger(connection);
    counters.refused += 1;
    logger.debug("connection refused", { code: reason.code, reason: reason.message });
    if (NO_TLS.test(reason.message)) {
      this.notices.write("refused a client without TLS: --tls-cert asks for it", () => ({}));
    }
  }

  private foreignEnded(connection: ForeignConnection, failure: unknown): void {
    const { counters, logger } = this.options;
    counters.connections -= 1;
    this.clients.delete(connection);
    if (!this.foreign.delete(connection)) {
      this.unadmitted.delete(connection);
      counters.refused += 1;
    }
    if (failure === null) return;
    const reason = failure instanceof Error ? failure.message : String(failure);
    const from = connection.socket.remote;
    logger.debug("connection of another protocol ended", { from, reason });
  }

  admittedEnded(connection: Connection, identity: RemoteIdentity, reason: TrilogError): void {
    const { counters, logger } = this.options;
    this.admitted.delete(connection);
    this.linger(connection);
    if (reason.code === "malformed" || reason.code === "frame_too_large") {
      counters.malformed += 1;
      logger.warn("connection closed", { name: identity.name, reason: reason.message });
    }
    const isClient = identity.role === "client";
    if (isClient && connection.queuedBytes > MOST_LINGERING_BYTES && !this.closing) {
      // It no longer counts as a client, and may never read that.
      connection.abort(reason);
    }
  }
}

/** A connection after its handshake: sends each frame where its channel says. */
class Router implements FrameSink, Client {
  readonly network: string;
  readonly farewell = farewellFrame;
  heardAt: number;
  private readonly session: RpcSession;
  private readonly login: ProvenLogin;
  private readonly maxValues: number;
  /** Runs out when the other side, having pinged before, no longer does. */
  private silence: Timer | null = null;

  constructor(
    private readonly mux: Mux,
    private readonly connection: Connection,
    private readonly identity: RemoteIdentity,
    private readonly addressed: readonly Resident[],
  ) {
    this.login = new ProvenLogin(mux.options.admission.users, identity.principal);
    this.session = new RpcSession(mux.options.rpc, connection, identity, this.login);
    this.network = networkAt(connection.remote);
    this.heardAt = mux.clients.now;
    const isClient = identity.role === "client";
    this.maxValues = isClient ? limits.clientFrameValues : limits.peerFrameValues;
  }

  get isIdle(): boolean {
    return this.session.isIdle && this.connection.heldBytes === 0;
  }

  get heldBytes(): number {
    return this.connection.heldBytes + this.connection.chunkBytes;
  }

  /** What waits for a client that does not read must not wait on for its farewell. */
  drop(reason: TrilogError): void {
    if (this.connection.heldBytes > 0) this.connection.abort(reason);
    else this.connection.close(reason);
  }

  frame(payload: Uint8Array): void | Promise<void> {
    this.heardAt = this.mux.clients.now;
    const frame = asFrame(unpack(payload, this.maxValues));
    switch (frame[0]) {
      case Channel.peer:
        this.peerFrame(frame);
        break;
      case Channel.request:
        if (!this.login.isValid) {
          throw endReason("unauthorized", "the client has to log in again, its user has changed");
        }
        this.session.request(frame);
        break;
      case Channel.cancel:
        this.session.cancel(frame);
        break;
      case Channel.ping:
        this.ping();
        break;
      case Channel.farewell:
        break;
      default:
        throw malformedFrame("no handler listens on its channel");
    }
    if (this.connection.queuedBytes > PAUSE_READING_BYTES) {
      return this.connection.drained(PAUSE_READING_BYTES);
    }
  }

  closed(reason: TrilogError): void {
    this.silence?.cancel();
    this.session.closed(reason);
    this.mux.clients.delete(this);
    const { role, replicaId } = this.identity;
    if (role === "peer") {
      for (const { peers } of this.addressed) peers.countInbound(replicaId!, -1);
    }
    this.mux.admittedEnded(this.connection, this.identity, reason);
  }

  /** A peer that lost its power sends no last frame: its connection must end here, too. */
  private ping(): void {
    this.connection.send([Channel.pong]);
    this.silence?.cancel();
    this.silence = this.mux.options.clock.after(PEER_SILENCE_MS, () => {
      this.connection.abort(endReason("connection_closed", "the peer is silent"));
    });
  }

  /**
   * Admitted by identity alone, never by the present membership, which a lagging replica does not
   * have yet: both sides are of the same cluster, and the frame names the replica of the handshake
   * as its sender.
   */
  private peerFrame(frame: readonly Packable[]): void {
    const [, group, from, body] = checkFrame(frame, 4);
    const [{ policy, peers }] = this.addressed;
    const { role, replicaId, clusterId } = this.identity;
    const local = policy.local();
    // A process calls itself now and then; its replicas have nothing to say to each other.
    const right = role === "peer" && from === replicaId && from !== local.replicaId &&
      clusterId !== null && clusterId === local.clusterId;
    if (right) this.deliver(peers, replicaId!, asText(group), body);
    else this.mux.options.counters.misaddressed += 1;
  }

  /** A body that its taker stumbles over costs the connection, and never goes unnoticed. */
  private deliver(peers: TcpPeers, from: ReplicaId, group: string, body: Packable): void {
    try {
      peers.frame(from, group, body);
    } catch (thrown) {
      if (thrown instanceof InvariantError || thrown instanceof TrilogError) throw thrown;
      const error = thrown instanceof Error ? thrown.stack ?? thrown.message : String(thrown);
      this.mux.options.logger.error("a peer's frame failed unexpectedly", { from, group, error });
      throw malformedFrame("its body cannot be handled");
    }
  }
}
