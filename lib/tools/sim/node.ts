/**
 * One machine of a simulated cluster: its disk and clock outlive the processes that run on it one
 * after the other. The process is what production runs: a host with a replica of every group on
 * segment logs, and a service per group for clients.
 */

import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, HIGHEST_LEVEL } from "../../base/levels.ts";
import { silentLogger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Prng } from "../../base/prng.ts";
import type { HardState, LogId, Membership, ReplicaId } from "../../consensus/raft/types.ts";
import { Acknowledged } from "../../consensus/multiraft/acknowledged.ts";
import { Host } from "../../consensus/multiraft/host.ts";
import { raftOptions } from "../../consensus/multiraft/raft_options.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import { isBatch } from "../../queue/partition/commands.ts";
import type { Counts } from "./counts.ts";
import { HostedGroups } from "./hosted_groups.ts";
import { lostByWrite } from "./journal_audit.ts";
import type { SimEndpoint, SimNetwork } from "./network.ts";
import type { SimOptions } from "./options.ts";
import type { GroupOracle } from "./oracle.ts";
import { type MachineWorld, SimMachine } from "./sim_machine.ts";
import type { HostedSystem, ReplicaEnvironment, Serve, SystemReplica } from "./system.ts";
import { watchedTransport } from "./watched_transport.ts";

/** Closed segments are read again and again: a run is short. */
const SCRUB = { bytesPerSecond: 1024 * 1024, everyMs: 1_000 };

/** One group and what is known about it from outside. */
export interface SimGroup {
  readonly name: string;
  readonly oracle: GroupOracle;
}

/** What a node shares with the rest of the simulation. */
export interface Surroundings extends MachineWorld<SimNode> {
  readonly network: SimNetwork;
  readonly options: SimOptions;
  readonly system: HostedSystem;
  readonly groups: readonly SimGroup[];
  readonly nodes: readonly SimNode[];
  readonly events: Counts;
}

export class SimNode extends SimMachine {
  readonly address: string;
  /** Identity of the present disk content. */
  id: ReplicaId;
  host: Host | null = null;
  /** Whether its next process answers reads under leases. */
  leases: boolean;
  /** The level that groups led here get when they are written to. */
  wantedLevel = FIRST_LEVEL;
  /** Whether a fault may have made durable bytes other than they were written. */
  damaged = false;
  /** Groups whose directory a fault has removed: their loss must be noticed. */
  private readonly removed = new Set<string>();
  private endpoint: SimEndpoint | null = null;
  /** Groups whose next command is to have no effect on the state here. */
  private readonly forgetting = new Set<string>();
  /** Groups whose state here has lost a command, or whose checkpoint may have. */
  private diverged = new Set<string>();
  /** The groups on its disk. */
  readonly hosted: HostedGroups;
  /** The system's parts in the running process, by group. */
  private parts: SystemReplica[] = [];
  private services = new Map<string, Serve>();
  private lives = 0;
  /** Strikes once, when a snapshot of a leader is stored and not adopted. */
  onReceived: (() => void) | null = null;

  constructor(readonly number: number, private readonly world: Surroundings, random: Prng) {
    const { options } = world;
    super(`n${number + 1}`, world, options, random);
    this.leases = options.leases;
    if (options.isCompacted === true) this.wantedLevel = HIGHEST_LEVEL;
    this.address = `${this.name}:7000`;
    this.id = identityOf(number, this.lives);
    this.hosted = new HostedGroups(this, options);
  }

  override get running(): boolean {
    return this.host !== null;
  }

  replica(group: number): Replica | undefined {
    return this.host?.replica(this.world.groups[group].name);
  }

  /** What the system serves here of a group agrees with its log; else throws `BrokenInvariant`. */
  audit(group: number): void {
    if (!this.running) return;
    try {
      // A group that was quarantined and is not rebuilt yet serves nothing.
      if (this.replica(group) !== undefined) this.parts[group].audit();
    } catch (error) {
      // Rot that nothing has come across yet is no fault, nor is one that is being repaired.
      const rot = error instanceof TrilogError && this.damaged &&
        (error.code === "corrupt" || error.code === "unavailable");
      if (!rot) throw error;
    }
  }

  /**
   * Starts a process on what the disk holds. `bootstrap` is the first membership of blank logs;
   * null for a node that joins. Throws what opening a log throws: `corrupt` means that the node
   * must return under a new identity.
   */
  start(bootstrap: Membership | null): void {
    const { network, options, system } = this.world;
    this.disk.onRename = (to) => {
      if (!to.endsWith(".snapshot")) return;
      const fault = this.onReceived;
      if (fault === null || !this.isReceived(to)) return this.promised();
      this.onReceived = null;
      this.process.after(0, "fault after receipt", fault);
    };
    this.disk.onWrite = (path, position) => this.auditJournal(path, position);
    this.newProcess();
    this.hosted.start();
    const lost = this.hosted.lost();
    const stores = this.world.groups.map((group) =>
      this.openOrQuarantine(group, bootstrap, lost.get(group.name))
    );
    const endpoint = network.listen(this.process, this.id, this.address);
    this.endpoint = endpoint;
    // As every node has its `--peers`; the memberships of the logs come on top.
    for (const { id, address } of this.world.nodes) endpoint.setAddress(id, address);
    const host = new Host({
      self: this.id,
      clock: this.clock,
      random: this.random.fork(),
      logger: silentLogger,
      transport: watchedTransport(endpoint, (group) => this.promisedIn(group)),
      heartbeatMs: options.heartbeatMs,
      electionTimeoutMs: options.electionTimeoutMs,
      scrub: SCRUB,
      ...(options.quiesceAfterMs === undefined ? {} : { quiesceAfterMs: options.quiesceAfterMs }),
      onFatal: (error) => this.exit(error),
      onLevel: (level) => this.hosted.directory!.reachLevel(level),
      wantedLevel: () => this.wantedLevel,
      address: () => this.address,
      onAddress: (peer, address) => endpoint.setAddress(peer, address),
      ...(this.losesOneGroup ? { onCorrupt: this.quarantine.bind(this) } : {}),
    });
    this.host = host;
    this.services = new Map();
    this.parts = this.world.groups.map((_, at) => system.open(at));
    stores.forEach((store, at) => {
      if (store !== null) this.openReplica(at, store);
    });
    endpoint.onRequest = (method, params) => serve(this.services, method, params);
  }

  private auditJournal(path: string, position: number): void {
    const owner = this.hosted.directory;
    const lost = owner === null ? null : lostByWrite(this.disk, owner, path, position);
    if (lost !== null && !this.damaged) this.world.groups[0].oracle.breaks(lost);
  }

  private openReplica(at: number, store: LogStore): void {
    const { options, system } = this.world;
    const group = this.world.groups[at];
    if (this.diverged.has(group.name)) this.parts[at].distrust?.();
    const replica = this.host!.open({
      group: group.name,
      machine: this.mayDiverge(at, group.oracle.watch(this.id, this.parts[at].machine)),
      store,
      raft: {
        ...raftOptions(options, leaseOf(this.leases, options)),
        maxAppendBytes: options.appendBytes,
        maxInflightMessages: options.inflightMessages,
        entryCacheBytes: options.cacheBytes,
      },
      compaction: system.compaction,
      sliceBytes: options.sliceBytes,
      rejoinFence: this.hosted.rejoinFences.get(group.name),
    });
    group.oracle.follow(replica, this.clock);
    const serve = this.parts[at].serve(this.newEnvironment(group, replica));
    this.services.set(group.name, async (method, params) => {
      const isTrusted = () => replica.isLeader || !this.diverged.has(group.name);
      try {
        const answer = await serve(method, params);
        if (isTrusted()) return answer;
      } catch (thrown) {
        if (isTrusted()) throw thrown;
      }
      // A follower answers for up to a second before a wrong state is found out: see "Limits".
      throw new TrilogError("connection_closed", "Cannot answer: the state here may be wrong");
    });
  }

  /**
   * `machine`, which can be made to lose the effect of a command, as a defect would. That happens while
   * the replica follows: before it leads, the wrong state must be found.
   */
  private mayDiverge(at: number, machine: StateMachine): StateMachine {
    const { name } = this.world.groups[at];
    // Only where enough others have the right state to tell which one is wrong.
    const isWanted = (command: Uint8Array) => {
      const replica = this.replica(at);
      if (!this.forgetting.has(name) || replica === undefined || replica.isLeader) return false;
      // A trim that is lost is made up for by the next one.
      if (this.losesOneGroup && !isBatch(command)) return false;
      const level = this.world.nodes.filter((node) =>
        node !== this && (node.replica(at)?.appliedIndex ?? 0) >= replica.appliedIndex
      );
      return level.length > this.world.nodes.length / 2;
    };
    const apply = machine.apply.bind(machine);
    machine.apply = (command, context) => {
      if (!isWanted(command)) return apply(command, context);
      const [state, sum] = [machine.snapshot(), machine.checksum?.()];
      const answer = apply(command, context);
      if (machine.checksum?.() === sum) return answer;
      machine.restore(state);
      this.forgetting.delete(name);
      this.diverged.add(name);
      this.parts[at].distrust?.();
      this.world.events.add("diverged");
      return answer;
    };
    return machine;
  }

  /**
   * A broker's replica of a group proves to have rotted; `unheard`: what it sends in that moment is
   * lost. False where a node does not lose single groups, or has lost this one.
   */
  rotted(at: number, unheard: boolean): boolean {
    const { name } = this.world.groups[at];
    if (!this.losesOneGroup || this.replica(at) === undefined) return false;
    this.removed.add(name);
    this.endpoint!.muted = unheard ? name : null;
    try {
      this.host!.close(name);
    } catch (error) {
      // Its disk has failed as well.
      this.exit(error);
      return true;
    }
    this.endpoint!.muted = null;
    this.quarantine(name, new TrilogError("corrupt", "Cannot read entries: they have rotted"));
    return true;
  }

  /** The state of a group here loses the effect of a command soon. */
  diverge(at: number): void {
    this.forgetting.add(this.world.groups[at].name);
  }

  override heal(): void {
    this.forgetting.clear();
    this.onReceived = null;
    super.heal();
  }

  /** Whether a fault made the state of a group here wrong; without `group`, of any. */
  hasDiverged(group?: string): boolean {
    return group === undefined ? this.diverged.size > 0 : this.diverged.has(group);
  }

  /** Whether damage costs a node one replica, as a broker, and not its whole identity. */
  private get losesOneGroup(): boolean {
    return this.world.options.system === "queue";
  }

  /** The replica of a group takes no part any more, and the others of this node go on. */
  private quarantine(group: string, error: TrilogError): void {
    const explained = error.code === "diverged" ? this.hasDiverged(group) : this.mayBeLost(group);
    // Where no majority agrees, the operator decides; see `Cluster.recover`.
    if (!explained && error.code === "diverged") return this.exit(error);
    if (!explained) return this.exit(new Error(`undamaged, but ${error.message}`));
    if (error.code === "diverged") this.world.events.add("divergence caught");
    this.hosted.quarantined.add(group);
    this.services.delete(group);
    this.world.events.add("quarantined");
  }

  /** The group has let the former replica go: a blank one may take part from `rejoinFence` on. */
  beginAgain(at: number, rejoinFence: LogId): void {
    const { name, oracle } = this.world.groups[at];
    try {
      const store = this.hosted.beginAgain(name, rejoinFence);
      this.removed.delete(name);
      this.diverged.delete(name);
      oracle.begunAgain(this.id);
      this.parts[at] = this.world.system.open(at);
      this.openReplica(at, store);
      this.world.events.add("begun again");
    } catch (error) {
      if (!(error instanceof TrilogError) || error.code !== "disk_full") this.exit(error);
    }
  }

  /** The directory of a group is removed. Between processes only. */
  loseGroup(at: number): void {
    const directory = this.hosted.directoryOf(this.world.groups[at].name);
    if (directory === null) return;
    this.removed.add(this.world.groups[at].name);
    this.disk.lose(directory);
  }

  /** Whether a fault explains that files are not what they were; of one group, or of any. */
  mayBeLost(group?: string): boolean {
    if (this.damaged) return true;
    return group === undefined ? this.removed.size > 0 : this.removed.has(group);
  }

  /** A copy of what the disk holds now; call it between processes to put that back. */
  copyDisk(): () => void {
    const copy = this.disk.snapshotState();
    const diverged = [...this.diverged];
    return () => {
      this.damaged = true;
      this.disk.restoreState(copy);
      this.diverged = new Set(diverged);
    };
  }

  /** With a new disk comes a new identity. */
  override wipe(): void {
    this.disk.wipe();
    this.hosted.forget();
    this.removed.clear();
    this.diverged.clear();
    this.lives += 1;
    this.id = identityOf(this.number, this.lives);
    this.damaged = false;
  }

  protected override unload(): void {
    this.host = null;
  }

  /** The log of a group; null where its replica takes no part. */
  private openOrQuarantine(
    group: SimGroup,
    bootstrap: Membership | null,
    fault: TrilogError | undefined,
  ): LogStore | null {
    if (this.hosted.quarantined.has(group.name)) return null;
    try {
      if (fault !== undefined) throw fault;
      return this.openStore(group, bootstrap);
    } catch (error) {
      const rotted = error instanceof TrilogError && error.code === "corrupt";
      if (!rotted || !this.losesOneGroup) throw error;
      this.quarantine(group.name, error);
      return null;
    }
  }

  private openStore(group: SimGroup, bootstrap: Membership | null): LogStore {
    const store = this.hosted.open(group.name, bootstrap);
    const { hardState, last } = store.recovered;
    const amnesia = group.oracle.reopened(this.id, hardState, last);
    if (amnesia === null) return store;
    this.world.events.add(this.isAccused(group, hardState, last) ? "amnesia accused" : "amnesia");
    // Rot in the last record before a stop cannot be distinguished from a write that was never synced, nor
    // an old copy from one that peers have forgotten.
    if (this.damaged) throw new TrilogError("corrupt", amnesia);
    group.oracle.breaks(amnesia);
    return store;
  }

  /** Whether a running peer remembers more than this log holds. */
  private isAccused({ name }: SimGroup, { term }: HardState, { index }: LogId): boolean {
    const opened = new Acknowledged({ term, index }, this.hosted.rejoinFences.get(name));
    return this.world.nodes.some(({ host }) => {
      const claims = host?.replica(name)?.questions.claimsOf(this.id) ?? [];
      return claims.some((claim) => opened.isForgotten(claim));
    });
  }

  private newEnvironment(group: SimGroup, replica: Replica): ReplicaEnvironment {
    const { process, world: { network } } = this;
    return {
      replica,
      leases: this.leases,
      clock: this.clock,
      random: this.random.fork(),
      fail: (error) => this.exit(error),
      caller: {
        call: (address, method, params, { deadlineMs }) =>
          network.call(process, address, `${group.name}/${method}`, params, deadlineMs),
      },
    };
  }

  /** Whether a stored state is ahead of what its group has applied here. */
  private isReceived(path: string): boolean {
    const [directory, name] = [path.slice(0, path.lastIndexOf("/")), path.split("/").at(-1)!];
    const at = this.world.groups.findIndex(({ name }) =>
      this.hosted.directoryOf(name) === directory
    );
    return at >= 0 && Number(name.split("-")[0]) > (this.replica(at)?.appliedIndex ?? Infinity);
  }

  /** A vote or an acknowledgement leaves; gives the oracle that judges it. */
  private promisedIn(group: string): GroupOracle {
    this.promised();
    return this.world.groups[Number(group.slice(1)) - 1].oracle;
  }
}

/** 16 hexadecimal digits that name a node's n-th disk. */
function identityOf(node: number, lives: number): ReplicaId {
  return (node + 1).toString(16).padStart(8, "0") + lives.toString(16).padStart(8, "0");
}

/** Leases as long as the election timeout, shortened by what two clocks may differ at most. */
function leaseOf(leases: boolean, { electionTimeoutMs, clockError }: SimOptions) {
  return leases
    ? { leaseMs: electionTimeoutMs, clockErrorRatio: 2 * clockError }
    : { leaseMs: 0, clockErrorRatio: 0 };
}

/** Requests are named `group/method`. */
async function serve(
  services: ReadonlyMap<string, Serve>,
  request: string,
  params: Packable,
): Promise<Packable> {
  const [group, method] = request.split("/");
  const service = services.get(group);
  if (service !== undefined) return await service(method, params);
  throw new TrilogError("unknown_group", `Cannot answer ${request}: no such group here`);
}
