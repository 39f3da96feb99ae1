/**
 * This module defines one machine of a simulated cluster. The machine's disk and clock outlive its
 * successive processes. Each process runs production code. It has a replica of every Raft group,
 * each with its log in segment files, and one service per group for clients.
 */

import { TrilogError } from "../../../base/errors.ts";
import { SERVED_LEVEL } from "../../../base/levels.ts";
import { silentLogger } from "../../../base/logging/logger.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { Prng } from "../../../base/prng.ts";
import type { HardState, LogId, Membership, ReplicaId } from "../../../consensus/raft/types.ts";
import { PromiseTracker } from "../../../consensus/multiraft/repair/acknowledged.ts";
import { Host } from "../../../consensus/multiraft/host.ts";
import { raftOptions } from "../../../consensus/multiraft/raft_options.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import type { StateMachine } from "../../../consensus/multiraft/state_machine.ts";
import type { LogStore } from "../../../consensus/storage/store.ts";
import { isBatch } from "../../../partition/commands.ts";
import type { Counts } from "../counts.ts";
import { HostedGroups } from "./hosted_groups.ts";
import { describeDataLostByWrite } from "../disk/journal_audit.ts";
import type { SimEndpoint, SimNetwork } from "../network/network.ts";
import type { SimOptions } from "../options.ts";
import type { GroupOracle } from "./oracle.ts";
import { type MachineWorld, SimMachine } from "../sim_machine.ts";
import type { HostedSystem, ReplicaEnvironment, RequestHandler, SystemReplica } from "./system.ts";
import { watchedTransport } from "../network/watched_transport.ts";

/**
 * The scrubber, which rereads closed segments to find corruption, runs frequently, because a run is
 * short.
 */
const SCRUB = { bytesPerSecond: 1024 * 1024, intervalMs: 1_000 };

/** A Raft group and its oracle, which checks the group's invariants. */
export interface SimGroup {
  readonly name: string;
  readonly oracle: GroupOracle;
}

/** The parts of the simulation that a node uses. */
export interface ClusterContext extends MachineWorld<SimNode> {
  readonly network: SimNetwork;
  readonly options: SimOptions;
  readonly system: HostedSystem;
  readonly groups: readonly SimGroup[];
  readonly nodes: readonly SimNode[];
  readonly events: Counts;
}

export class SimNode extends SimMachine {
  readonly address: string;
  /** The node's replica id, which changes when the disk is wiped. */
  id: ReplicaId;
  host: Host | null = null;
  /** Whether the node's next process serves reads under leases. */
  leases: boolean;
  /** The feature level to which groups that this node leads are raised. */
  targetLevel = SERVED_LEVEL;
  /** Whether a fault may have corrupted durable data. */
  damaged = false;
  /** The groups whose directory a fault has removed. The node must detect their loss. */
  private readonly removedGroups = new Set<string>();
  private endpoint: SimEndpoint | null = null;
  /** The groups in which the next command must have no effect on this node's state. */
  private readonly pendingDivergence = new Set<string>();
  /**
   * The groups whose state on this node has lost a command, or whose checkpoint may have lost one.
   */
  private divergedGroups = new Set<string>();
  /** The groups on the node's disk. */
  readonly hostedGroups: HostedGroups;
  /** The system's replica of each group in the running process. */
  private systemReplicas: SystemReplica[] = [];
  private services = new Map<string, RequestHandler>();
  private incarnations = 0;
  /**
   * A fault that is injected once, after the node has stored a snapshot from the leader and before
   * its log has adopted that snapshot.
   */
  onSnapshotReceived: (() => void) | null = null;

  constructor(readonly number: number, private readonly world: ClusterContext, random: Prng) {
    const { options } = world;
    super(`n${number + 1}`, world, options, random);
    this.leases = options.leases;
    this.address = `${this.name}:7000`;
    this.id = identityOf(number, this.incarnations);
    this.hostedGroups = new HostedGroups(this, options);
  }

  override get running(): boolean {
    return this.host !== null;
  }

  replica(group: number): Replica | undefined {
    return this.host?.replica(this.world.groups[group].name);
  }

  /**
   * Checks that the data which this node serves for a group agrees with the log, and throws
   * `BrokenInvariant` otherwise.
   */
  audit(group: number): void {
    if (!this.running) return;
    try {
      // A group that was quarantined and is not rebuilt yet serves nothing.
      if (this.replica(group) !== undefined) this.systemReplicas[group].audit();
    } catch (error) {
      // Corruption that is still undetected, or is being repaired, is not a violation.
      const isCorruption = error instanceof TrilogError && this.damaged &&
        (error.code === "corrupt" || error.code === "unavailable");
      if (!isCorruption) throw error;
    }
  }

  /**
   * Starts a process on the current disk contents. `bootstrap` is the initial membership for empty
   * logs, or null for a node that joins. Throws the errors of opening a log. The error `corrupt`
   * means that the node must return under a new identity.
   */
  start(bootstrap: Membership | null): void {
    const { network, options, system } = this.world;
    this.disk.onRename = (to) => {
      if (!to.endsWith(".snapshot")) return;
      const fault = this.onSnapshotReceived;
      if (fault === null || !this.isSnapshotFromLeader(to)) return this.triggerPromiseFault();
      this.onSnapshotReceived = null;
      this.process.after(0, "fault after receipt", fault);
    };
    this.disk.onWrite = (path, position) => this.auditJournal(path, position);
    this.newProcess();
    this.hostedGroups.start();
    const lost = this.hostedGroups.missingGroups();
    const stores = this.world.groups.map((group) =>
      this.openOrQuarantine(group, bootstrap, lost.get(group.name))
    );
    const endpoint = network.listen(this.process, this.id, this.address);
    this.endpoint = endpoint;
    // These addresses correspond to `--peers`. The memberships in the logs add to them.
    for (const { id, address } of this.world.nodes) endpoint.setAddress(id, address);
    const host = new Host({
      self: this.id,
      clock: this.clock,
      random: this.random.fork(),
      logger: silentLogger,
      transport: watchedTransport(endpoint, (group) => this.recordPromiseIn(group)),
      heartbeatMs: options.heartbeatMs,
      electionTimeoutMs: options.electionTimeoutMs,
      scrub: SCRUB,
      ...(options.quiesceAfterMs === undefined ? {} : { quiesceAfterMs: options.quiesceAfterMs }),
      onFatal: (error) => this.exit(error),
      onLevel: (level) => this.hostedGroups.directory!.raiseLevel(level),
      targetLevel: () => this.targetLevel,
      address: () => this.address,
      onAddress: (peer, address) => endpoint.setAddress(peer, address),
      ...(this.quarantinesSingleGroups ? { onCorrupt: this.quarantine.bind(this) } : {}),
    });
    this.host = host;
    this.services = new Map();
    this.systemReplicas = this.world.groups.map((_, at) => system.open(at));
    stores.forEach((store, at) => {
      if (store !== null) this.openReplica(at, store);
    });
    endpoint.onRequest = (method, params) => serve(this.services, method, params);
  }

  private auditJournal(path: string, position: number): void {
    const owner = this.hostedGroups.directory;
    const lost = owner === null ? null : describeDataLostByWrite(this.disk, owner, path, position);
    if (lost !== null && !this.damaged) this.world.groups[0].oracle.recordViolation(lost);
  }

  private openReplica(at: number, store: LogStore): void {
    const { options, system } = this.world;
    const group = this.world.groups[at];
    if (this.divergedGroups.has(group.name)) this.systemReplicas[at].markDiverged?.();
    const replica = this.host!.open({
      group: group.name,
      machine: this.withDivergence(
        at,
        group.oracle.instrumentStateMachine(this.id, this.systemReplicas[at].machine),
      ),
      store,
      raft: {
        ...raftOptions(options, leaseOf(this.leases, options)),
        maxAppendBytes: options.appendBytes,
        maxInflightMessages: options.inflightMessages,
        entryCacheBytes: options.cacheBytes,
      },
      compaction: system.compaction,
      // One node in three sends every entry to both followers, so that most runs cover both ways.
      batchesFollower: this.world.nodes.indexOf(this) % 3 !== 2,
      hasQuiescentWrites: system.compaction === "manual",
      sliceBytes: options.sliceBytes,
      rejoinFence: this.hostedGroups.rejoinFences.get(group.name),
    });
    group.oracle.instrumentReplica(replica, this.clock);
    const serve = this.systemReplicas[at].serve(this.newEnvironment(group, replica));
    this.services.set(group.name, async (method, params) => {
      const isTrusted = () => replica.isLeader || !this.divergedGroups.has(group.name);
      try {
        const answer = await serve(method, params);
        if (isTrusted()) return answer;
      } catch (thrown) {
        if (isTrusted()) throw thrown;
      }
      // A diverged follower can respond for up to a second before the divergence is detected, which
      // is a documented limit.
      throw new TrilogError(
        "connection_closed",
        "Cannot answer: the state of this replica may have diverged",
      );
    });
  }

  /**
   * Wraps `machine` so that it can lose the effect of a command, as it would through a bug. This
   * happens only while the replica is a follower, and the divergence must be detected before the
   * replica leads.
   */
  private withDivergence(at: number, machine: StateMachine): StateMachine {
    const { name } = this.world.groups[at];
    // A replica diverges only if a majority of the nodes has the correct state, because only a
    // majority can identify the diverged replica.
    const shouldLoseCommand = (command: Uint8Array) => {
      const replica = this.replica(at);
      if (!this.pendingDivergence.has(name) || replica === undefined || replica.isLeader) {
        return false;
      }
      // In a partition, only record batches are lost. A lost trim command would go unnoticed,
      // because the next trim removes the same messages.
      if (this.quarantinesSingleGroups && !isBatch(command)) return false;
      const caughtUp = this.world.nodes.filter((node) =>
        node !== this && (node.replica(at)?.appliedIndex ?? 0) >= replica.appliedIndex
      );
      return caughtUp.length > this.world.nodes.length / 2;
    };
    const apply = machine.apply.bind(machine);
    machine.apply = (command, context) => {
      if (!shouldLoseCommand(command)) return apply(command, context);
      const [state, checksum] = [machine.snapshot(), machine.checksum?.()];
      const answer = apply(command, context);
      if (machine.checksum?.() === checksum) return answer;
      machine.restore(state);
      this.pendingDivergence.delete(name);
      this.divergedGroups.add(name);
      this.systemReplicas[at].markDiverged?.();
      this.world.events.add("diverged");
      return answer;
    };
    return machine;
  }

  /**
   * Makes a broker find that its replica of a group is corrupt. If `isMuted` is true, the frames
   * that the replica sends at that moment are lost. Returns false if the node is not a broker, or
   * if it has no open replica of this group.
   */
  reportCorruption(at: number, isMuted: boolean): boolean {
    const { name } = this.world.groups[at];
    if (!this.quarantinesSingleGroups || this.replica(at) === undefined) return false;
    this.removedGroups.add(name);
    this.endpoint!.mutedGroup = isMuted ? name : null;
    try {
      this.host!.close(name);
    } catch (error) {
      // The node's disk has also failed.
      this.exit(error);
      return true;
    }
    this.endpoint!.mutedGroup = null;
    this.quarantine(name, new TrilogError("corrupt", "Cannot read entries: they are corrupt"));
    return true;
  }

  /** Makes this node's state of a group lose the effect of an upcoming command. */
  diverge(at: number): void {
    this.pendingDivergence.add(this.world.groups[at].name);
  }

  override heal(): void {
    this.pendingDivergence.clear();
    this.onSnapshotReceived = null;
    super.heal();
  }

  /**
   * Returns whether a fault has made this node's state of `group` diverge, or its state of any
   * group if `group` is omitted.
   */
  hasDiverged(group?: string): boolean {
    return group === undefined ? this.divergedGroups.size > 0 : this.divergedGroups.has(group);
  }

  /**
   * Whether damage makes the node lose only the affected replica, as on a broker. Otherwise the
   * node must be rebuilt under a new identity.
   */
  private get quarantinesSingleGroups(): boolean {
    return this.world.options.system === "queue";
  }

  /** Deactivates the replica of one group. The node's other replicas keep running. */
  private quarantine(group: string, error: TrilogError): void {
    const isExpected = error.code === "diverged"
      ? this.hasDiverged(group)
      : this.mayHaveLostData(group);
    // A correct replica also reports `diverged` if no majority agrees on a state. The node then
    // exits, and the operator must decide which replicas to rebuild. See `Cluster.recover`.
    if (!isExpected && error.code === "diverged") return this.exit(error);
    if (!isExpected) {
      return this.exit(new Error(`the node has no damage, but reported: ${error.message}`));
    }
    if (error.code === "diverged") this.world.events.add("divergence caught");
    this.hostedGroups.quarantined.add(group);
    this.services.delete(group);
    this.world.events.add("quarantined");
  }

  /**
   * Creates an empty replica after the group has removed the former one. The new replica may
   * participate from `rejoinFence` on.
   */
  recreateReplica(at: number, rejoinFence: LogId): void {
    const { name, oracle } = this.world.groups[at];
    try {
      const store = this.hostedGroups.recreate(name, rejoinFence);
      this.removedGroups.delete(name);
      this.divergedGroups.delete(name);
      oracle.recordRecreated(this.id);
      this.systemReplicas[at] = this.world.system.open(at);
      this.openReplica(at, store);
      this.world.events.add("begun again");
    } catch (error) {
      if (!(error instanceof TrilogError) || error.code !== "disk_full") this.exit(error);
    }
  }

  /** Removes the directory of a group. Call it only while no process is running. */
  loseGroup(at: number): void {
    const directory = this.hostedGroups.directoryOf(this.world.groups[at].name);
    if (directory === null) return;
    this.removedGroups.add(this.world.groups[at].name);
    this.disk.removeDurably(directory);
  }

  /**
   * Returns whether an injected fault explains damaged or missing files of `group`, or of any group
   * if `group` is omitted.
   */
  mayHaveLostData(group?: string): boolean {
    if (this.damaged) return true;
    return group === undefined ? this.removedGroups.size > 0 : this.removedGroups.has(group);
  }

  /**
   * Copies the disk and returns a function that restores the copy. Call that function only while no
   * process is running.
   */
  copyDisk(): () => void {
    const copy = this.disk.snapshotState();
    const divergedGroups = [...this.divergedGroups];
    return () => {
      this.damaged = true;
      this.disk.restoreState(copy);
      this.divergedGroups = new Set(divergedGroups);
    };
  }

  /** Replaces the disk, which gives the node a new identity. */
  override wipe(): void {
    this.disk.wipe();
    this.hostedGroups.reset();
    this.removedGroups.clear();
    this.divergedGroups.clear();
    this.incarnations += 1;
    this.id = identityOf(this.number, this.incarnations);
    this.damaged = false;
  }

  protected override unload(): void {
    this.host = null;
  }

  /** Opens the log of a group. Returns null if its replica is quarantined. */
  private openOrQuarantine(
    group: SimGroup,
    bootstrap: Membership | null,
    fault: TrilogError | undefined,
  ): LogStore | null {
    if (this.hostedGroups.quarantined.has(group.name)) return null;
    try {
      if (fault !== undefined) throw fault;
      return this.openStore(group, bootstrap);
    } catch (error) {
      const isCorrupt = error instanceof TrilogError && error.code === "corrupt";
      if (!isCorrupt || !this.quarantinesSingleGroups) throw error;
      this.quarantine(group.name, error);
      return null;
    }
  }

  private openStore(group: SimGroup, bootstrap: Membership | null): LogStore {
    const store = this.hostedGroups.open(group.name, bootstrap);
    const { hardState, last } = store.recovered;
    const lostState = group.oracle.recordReopened(this.id, hardState, last);
    if (lostState === null) return store;
    this.world.events.add(
      this.isLossDetectable(group, hardState, last) ? "amnesia accused" : "amnesia",
    );
    // Corruption of the last record before a shutdown is indistinguishable from a write that was
    // never synced. An old copy of the disk that was restored is also undetectable if no peer
    // remembers a later state. On a damaged node, the simulator therefore reports the loss as
    // corruption instead of as a violation.
    if (this.damaged) throw new TrilogError("corrupt", lostState.message);
    group.oracle.recordViolation(lostState.message, lostState);
    return store;
  }

  /**
   * Returns whether a running peer remembers an acknowledgement from this replica for entries that
   * are no longer in this replica's log. The run's report counts a loss of durable state as
   * "amnesia accused" if a peer can detect the loss in this way, and as "amnesia" otherwise.
   */
  private isLossDetectable({ name }: SimGroup, { term }: HardState, { index }: LogId): boolean {
    const tracker = new PromiseTracker({ term, index }, this.hostedGroups.rejoinFences.get(name));
    return this.world.nodes.some(({ host }) => {
      const claims = host?.replica(name)?.rollbackCheck.claimsOf(this.id) ?? [];
      return claims.some((claim) => tracker.isForgotten(claim));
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

  /**
   * Returns whether a stored snapshot is ahead of this node's applied index, which means that it
   * came from a leader.
   */
  private isSnapshotFromLeader(path: string): boolean {
    const [directory, name] = [path.slice(0, path.lastIndexOf("/")), path.split("/").at(-1)!];
    const at = this.world.groups.findIndex(({ name }) =>
      this.hostedGroups.directoryOf(name) === directory
    );
    return at >= 0 && Number(name.split("-")[0]) > (this.replica(at)?.appliedIndex ?? Infinity);
  }

  /**
   * Records that a vote or an acknowledgement leaves the node, and returns the oracle that checks
   * it.
   */
  private recordPromiseIn(group: string): GroupOracle {
    this.triggerPromiseFault();
    return this.world.groups[Number(group.slice(1)) - 1].oracle;
  }
}

/** Returns a node's replica id after `incarnations` disk wipes, as 16 hexadecimal digits. */
function identityOf(node: number, incarnations: number): ReplicaId {
  return (node + 1).toString(16).padStart(8, "0") + incarnations.toString(16).padStart(8, "0");
}

/**
 * Returns the lease options. A lease lasts one election timeout, minus the maximum drift between
 * two clocks.
 */
function leaseOf(leases: boolean, { electionTimeoutMs, clockError }: SimOptions) {
  return leases
    ? { leaseMs: electionTimeoutMs, clockErrorRatio: 2 * clockError }
    : { leaseMs: 0, clockErrorRatio: 0 };
}

/** Dispatches a request, whose name has the form `group/method`. */
async function serve(
  services: ReadonlyMap<string, RequestHandler>,
  request: string,
  params: Packable,
): Promise<Packable> {
  const [group, method] = request.split("/");
  const service = services.get(group);
  if (service !== undefined) return await service(method, params);
  throw new TrilogError("unknown_group", `Cannot answer ${request}: this node has no such group`);
}
