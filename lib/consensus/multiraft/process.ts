/**
 * What every server process of trilog is made of: a locked data directory with an identity, one
 * port for peers and clients, remote calls, and a host for Raft groups. `node.ts` runs one group
 * on it, a broker many.
 */

import { sleep, type Timer } from "../../base/clock.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL, levelOf } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Histogram } from "../../base/metrics.ts";
import { type NetCounters, newCounters } from "../net/counters.ts";
import { noUsers, type UserDirectory } from "../net/credentials.ts";
import { type HandshakePolicy, judgeByRecord, type RemoteIdentity } from "../net/handshake.ts";
import { type ClusterKeys, clusterKeys } from "../net/keys.ts";
import { LoginAttempts } from "../net/login_attempts.ts";
import { Mux, type Resident } from "../net/mux.ts";
import { bypassingOwnAddresses } from "../net/own_addresses.ts";
import { TcpPeers } from "../net/peers.ts";
import { RpcServer } from "../net/rpc.ts";
import { RpcClient } from "../net/rpc_client.ts";
import type { Sockets } from "../net/socket.ts";
import { tcpSockets } from "../net/tcp.ts";
import type { ReplicaId } from "../raft/types.ts";
import type { Disk } from "../storage/disk.ts";
import {
  type DataDirectory,
  type DataDirectoryOptions,
  openDataDirectory,
} from "../storage/identity.ts";
import type { RequireKnownState } from "../storage/known_versions.ts";
import { type HandOver, handOverLeaderships } from "./hand_over.ts";
import { Host, type HostOptions } from "./host.ts";

type Surroundings = "clock" | "random" | "logger" | "heartbeatMs" | "electionTimeoutMs";
type Hooks = "addressesOf" | "onMembership" | "onCorrupt" | "wantedLevel";

export interface ProcessOptions extends Pick<HostOptions, Surroundings | Hooks> {
  /** Node name such as `a1`. */
  readonly name: string;
  /** `host:port` to bind; port 0 picks one. */
  readonly listen: string;
  /** Address under which others dial this process; the bound one by default. */
  readonly advertise?: string | undefined;
  /** A second `host:port` to bind, for clients from outside a port mapping. */
  readonly publicListen?: string | undefined;
  /** The default gateways of its network: clients that connect from one are outside it. */
  readonly gateways?: () => readonly string[];
  /** Where the other processes of the same server listen, by their advertised addresses. */
  readonly siblings?: ReadonlyMap<string, string> | undefined;
  /** Secret that the cluster's servers share, and that its keys are made of. */
  readonly token: string;
  /** Whether clients without a credential are admitted; by default where the token is empty. */
  readonly openToClients?: boolean;
  /** Clients that may log in as users; none by default. */
  readonly users?: UserDirectory;
  readonly disk: Disk;
  /** Most connections that others may have to this process; `limits.connections` by default. */
  readonly maxConnections?: number;
  readonly newIdentity: () => string;
  /** See `DataDirectoryOptions`. */
  readonly requireKnownState?: RequireKnownState;
  /** A process that has the port already, and shares it; `listen` is not used then. */
  readonly neighbour?: ServerProcess | undefined;
  /** Where connections come from; the machine's network by default. */
  readonly sockets?: Sockets;
  /** Makes the host of the Raft groups; the simulator watches its own. */
  readonly newHost?: (options: HostOptions) => Host;
  /** How long the disk's syncs take, where that is counted. */
  readonly syncTimes?: Histogram;
  /** Called once when the process must end: its disk failed, or its identity is refused by others. */
  readonly onFatal: (error: unknown) => void;
  /** Why an identity of a node of this name was superseded, where that is known. */
  readonly whyFormer?: (name: string) => string | undefined;
  /** The highest level that this process takes part in; default: that of this build. */
  readonly maxLevel?: number;
}

/** Start numbers are `counter * 2^20 + random`: two starts of one copied directory differ. */
const START_NONCES = 2 ** 20;

/** How the data directory of a process is opened. */
export function openingOf(
  { name, newIdentity: newReplicaId, requireKnownState = () => {}, maxLevel }: Pick<
    ProcessOptions,
    "name" | "newIdentity" | "requireKnownState" | "maxLevel"
  >,
  role: string,
): DataDirectoryOptions {
  return { name, role, newReplicaId, requireKnownState, maxLevel: maxLevel ?? HIGHEST_LEVEL };
}

export class ServerProcess {
  readonly directory: DataDirectory;
  readonly rpc: RpcServer;
  readonly caller: RpcClient;
  /** The network, in which this server's advertised addresses lead to its own listeners. */
  readonly sockets: Sockets;
  readonly peers: TcpPeers;
  readonly mux: Mux;
  readonly host: Host;
  readonly counters: NetCounters = newCounters();
  /** The highest level that this process takes part in. */
  readonly maxLevel: number;
  /** The same of each peer, as its last handshake said. */
  private readonly peerLevels = new Map<ReplicaId, number>();
  private storeTimer: Timer | null = null;
  /** What the port needs of this process. */
  private readonly resident: Resident;
  /** Address that others dial; set by {@link listen}. */
  address = "";
  /** Address really bound; set by {@link listen}. */
  bound = "";

  /**
   * Opens the data directory, which serves no other `role` (such as `broker`) from then on; throws
   * what `openDataDirectory` throws.
   */
  constructor(readonly options: ProcessOptions, role: string) {
    const { clock, random, logger, disk } = options;
    const sockets = this.sockets = bypassingOwnAddresses(
      options.sockets ?? tcpSockets,
      (address) => address === this.address ? this.bound : options.siblings?.get(address),
    );
    this.maxLevel = options.maxLevel ?? HIGHEST_LEVEL;
    this.directory = openDataDirectory(disk, openingOf(options, role));
    this.directory.onFailed = (error) => options.onFatal(error);
    this.storeLater();
    const keys = clusterKeys(options.token);
    const policy = this.policy(random.below(START_NONCES), keys);
    const { counters } = this;
    this.rpc = new RpcServer({ clock, logger });
    this.caller = new RpcClient({ policy, clock, random, counters, sockets });
    this.peers = new TcpPeers({
      self: this.directory.replicaId,
      policy,
      clock,
      random,
      logger,
      counters,
      sockets,
      onRefused: (error) => {
        if (ENDING.includes(error.code)) options.onFatal(this.withAdvice(error));
      },
    });
    const { rpc, peers } = this;
    const { maxConnections = limits.connections, users = noUsers } = options;
    const { openToClients = options.token === "" } = options;
    this.resident = { policy, peers };
    this.mux = options.neighbour?.mux ?? new Mux({
      policy,
      admission: { keys, anonymous: openToClients, users, attempts: new LoginAttempts(clock) },
      clock,
      logger,
      counters,
      sockets,
      rpc,
      peers,
      maxConnections,
      advertised: () => this.address,
      gateways: options.gateways,
    });
    this.host = this.newHost();
  }

  private newHost(): Host {
    const { options } = this;
    const { clock, random, logger, newHost = (options) => new Host(options) } = options;
    return newHost({
      self: this.directory.replicaId,
      clock,
      random,
      logger,
      transport: this.peers,
      heartbeatMs: options.heartbeatMs,
      electionTimeoutMs: options.electionTimeoutMs,
      onFatal: (error) => options.onFatal(this.withAdvice(error)),
      address: () => this.address,
      onAddress: (peer, address) => this.peers.noteAddress(peer, address),
      onLevel: (level) => this.directory.reachLevel(level),
      wantedLevel: options.wantedLevel,
      addressesOf: options.addressesOf,
      onCorrupt: options.onCorrupt,
      onMembership: (...change) => options.onMembership?.(...change),
    });
  }

  /** The highest level that a peer takes part in, as its last handshake said; null before the first. */
  levelOfPeer(id: ReplicaId): number | null {
    return id === this.directory.replicaId ? this.maxLevel : this.peerLevels.get(id) ?? null;
  }

  isConnected(id: ReplicaId): boolean {
    return id === this.directory.replicaId || this.peers.hasConnection(id);
  }

  /** Binds the port, or joins the neighbour's, and serves; returns the address really bound. */
  listen(): string {
    const { listen, publicListen, advertise, neighbour } = this.options;
    if (neighbour === undefined) {
      this.bound = this.mux.listen(listen);
      if (publicListen !== undefined) this.mux.listenPublicly(publicListen);
    } else {
      this.mux.share(this.resident);
      neighbour.rpc.neighbour = this.rpc;
      this.bound = neighbour.bound;
    }
    this.address = advertise ?? this.bound;
    return this.bound;
  }

  /** An identity was replaced: its connections are refused from now on. */
  supersede(id: ReplicaId): void {
    this.directory.supersede(id);
    this.storeLater();
    this.peers.forget(id);
    const message = `Cannot admit ${id}: it is no longer a member`;
    this.mux.disconnect(id, new TrilogError("superseded", message));
  }

  /**
   * Hands over what this process leads; waits up to `patienceMs` until other voters lead it, and
   * not for one that is gone.
   */
  async handOver(patienceMs: number): Promise<void> {
    const { clock } = this.options;
    const endMs = clock.monotonicMs() + patienceMs;
    const begun = this.startHandOver();
    const isUnderWay = () =>
      begun.some(({ replica, to }) => replica.isLeader && this.peers.isConnected(to));
    while (isUnderWay() && clock.monotonicMs() < endMs) await sleep(clock, 5);
  }

  /** Begins to hand over what this process leads; does not wait. */
  startHandOver(): HandOver[] {
    return handOverLeaderships(this.host.replicas(), (id) => this.peers.isConnected(id));
  }

  /** Closes groups, connections and the data directory, in that order. */
  async stop(): Promise<void> {
    this.rpc.isStopping = true;
    this.host.stop();
    this.storeTimer?.cancel();
    if (this.options.neighbour === undefined) await this.mux.close(STOP_GRACE_MS);
    else this.mux.leave(this.resident);
    this.peers.close();
    this.caller.close();
    this.directory.close();
  }

  /** Ends a process that never listened, at once: its directory may be opened again. */
  abandon(): void {
    this.host.stop();
    this.storeTimer?.cancel();
    this.peers.close();
    this.caller.close();
    this.directory.close();
  }

  private policy(nonce: number, keys: ClusterKeys): HandshakePolicy {
    const { directory, options } = this;
    const startCounter = directory.startCounter * START_NONCES + nonce;
    return {
      credential: { kind: "peer", key: keys.peer },
      newNonce: () => options.newIdentity() + options.newIdentity(),
      level: this.maxLevel,
      local: () => ({
        clusterId: directory.cluster,
        replicaId: directory.replicaId,
        name: directory.name,
        startCounter,
      }),
      admitPeer: (peer) => this.judge(peer),
    };
  }

  /** A superseded or rolled-back identity is refused by name. */
  private judge(peer: RemoteIdentity): TrilogError | null {
    const { directory } = this;
    const id = peer.replicaId;
    if (id === null || id === directory.replicaId) return null;
    const record = directory.peerRecord(id);
    const { highestStartCounter } = record;
    const why = record.superseded ? this.options.whyFormer?.(peer.name) : undefined;
    const refusal = judgeByRecord(peer, record, why) ?? judgeLevel(peer, directory.level);
    if (refusal !== null) return refusal;
    const starts = Math.floor(peer.startCounter / START_NONCES);
    // One start a second for half a year. What is remembered is never lowered, so an absurd number
    // would keep the real peer out for good.
    if (peer.startCounter > highestStartCounter + 2 ** 24 * START_NONCES) {
      const state = `no directory was started ${starts} times`;
      return new TrilogError("bad_handshake", `Cannot admit ${peer.name} (${id}): ${state}`);
    }
    const sameStart = starts === Math.floor(highestStartCounter / START_NONCES);
    if (sameStart && peer.startCounter !== highestStartCounter) {
      const message = `Cannot admit ${peer.name} (${id}): its data directory was rolled back, ` +
        "another start with the same number was seen";
      return new TrilogError("rolled_back", message);
    }
    this.peerLevels.set(id, levelOf(peer));
    directory.rememberPeerStart(id, peer.startCounter);
    this.storeLater();
    return null;
  }

  /** What a full disk has not taken is offered to it again until it does. */
  private storeLater(): void {
    if (!this.directory.hasUnstored || this.storeTimer !== null) return;
    this.storeTimer = this.options.clock.after(STORE_AGAIN_MS, () => {
      this.storeTimer = null;
      try {
        this.directory.storeWaiting();
      } catch (error) {
        return this.options.onFatal(error);
      }
      this.storeLater();
    });
  }

  /** Where an operator has to act, the error says what to do. */
  private withAdvice(error: unknown): unknown {
    const advice = error instanceof TrilogError ? ADVICE[error.code] : undefined;
    if (advice === undefined) return error;
    const { code, message: state } = error as TrilogError;
    const message = `Cannot take part as ${this.options.name}: ${code}: ${state}. ${advice}`;
    return new TrilogError(code, message, { cause: error });
  }
}

const MOVE = "Move its data directory away; it then returns with a new identity";
const ADVICE: { readonly [Code in ErrorCode]?: string } = {
  superseded: MOVE,
  rolled_back: MOVE,
  // Its log is sound; without a majority for another state, its files may be the right ones.
  diverged:
    "Start it again: it makes its state from its log anew. Only if it ends like this again " +
    "while the others agree, move its data directory away",
};
/** Refusals by a peer that hold for as long as this process runs. */
const ENDING: readonly ErrorCode[] = ["superseded", "rolled_back", "unsupported_version"];
const STOP_GRACE_MS = 500;
const STORE_AGAIN_MS = 1_000;

/** A build that does not know the level of what is stored here could not read it. */
function judgeLevel({ name, replicaId, ...peer }: RemoteIdentity, level: number) {
  if (levelOf(peer) >= level) return null;
  const state = `its trilog takes part up to level ${levelOf(peer)}, and the cluster has level ` +
    `${level}: start a newer one there`;
  return new TrilogError("unsupported_version", `Cannot admit ${name} (${replicaId}): ${state}`);
}
