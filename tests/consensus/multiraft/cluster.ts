/**
 * This module runs a few hosts on virtual time, network and disks, with a register as their state
 * machine.
 */

import { AssertionError } from "../../../lib/base/assert.ts";
import { concatBytes, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { levelOf, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { SyncTimes } from "../../../lib/consensus/storage/disks/timed_disk.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { Prng } from "../../../lib/base/prng.ts";
import type { Membership } from "../../../lib/consensus/raft/types.ts";
import type { Compaction } from "../../../lib/consensus/multiraft/snapshots/checkpoints.ts";
import type { EarlyCheckpointPolicy } from "../../../lib/consensus/multiraft/snapshots/early_checkpoints.ts";
import { Host } from "../../../lib/consensus/multiraft/host.ts";
import { raftOptions } from "../../../lib/consensus/multiraft/raft_options.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";
import type { ApplyContext, StateMachine } from "../../../lib/consensus/multiraft/state_machine.ts";
import type { ReplicaObserver } from "../../../lib/consensus/multiraft/replica_types.ts";
import { NO_MEMBERS, withLevel } from "../../../lib/consensus/raft/membership.ts";
import { exactClock, SimClock } from "../../../lib/verify/sim/clock.ts";
import { SimDisk } from "../../../lib/verify/sim/disk/disk.ts";
import { SimNetwork } from "../../../lib/verify/sim/network/network.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { openSegmentLog } from "../../../lib/consensus/storage/segment_log.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { before } from "../storage/hooks.ts";

export const TIMING = { heartbeatMs: 50, electionTimeoutMs: 300 };

/** A state machine that stores the number of applied commands and the last command. */
export class Register implements StateMachine {
  applied = 0;
  /** The feature level of each command that this replica applied. */
  readonly levels: number[] = [];
  value: Uint8Array = new Uint8Array(0);
  apply(command: Uint8Array, context: Partial<ApplyContext> = {}): Uint8Array {
    this.levels.push(levelOf(context));
    this.applied += 1;
    this.value = command.slice();
    return utf8(String(this.applied));
  }
  query(): Uint8Array {
    return this.value;
  }
  snapshot(): Uint8Array {
    return concatBytes([utf8(`${this.applied}\n`), this.value]);
  }
  restore(snapshot: Uint8Array): void {
    const end = snapshot.indexOf(10);
    this.applied = Number(new TextDecoder().decode(snapshot.subarray(0, end)));
    this.value = snapshot.slice(end + 1);
  }
}

export interface Node {
  readonly id: string;
  readonly address: string;
  clock: SimClock;
  /** The number of frames that the node sent to peers. */
  framesSent: number;
  readonly disk: SimDisk;
  process: SimProcess;
  host: Host;
  fatal: unknown;
}

type HostSettingKeys =
  | "observer"
  | "quiesceAfterMs"
  | "lease"
  | "raft"
  | "batchesFollower"
  | "hasQuiescentWrites";
type LogSettingKeys =
  | "level"
  | "newMachine"
  | "segmentBytes"
  | "compaction"
  | "sliceBytes"
  | "earlyCheckpoints";
type Settings = Partial<Pick<TestCluster, HostSettingKeys | LogSettingKeys>>;

/** Starts a cluster with one group and waits until it has a leader. */
export async function withLeader(size = 3, settings: Settings = {}, seed = 1) {
  const cluster = new TestCluster(size, ["g"], seed, settings);
  const leader = await cluster.elected();
  return { cluster, leader, others: cluster.others(leader) };
}

export class TestCluster extends VirtualTime {
  readonly random: Prng;
  readonly network: SimNetwork;
  readonly nodes: Node[] = [];
  readonly membership: Membership;
  /** The lease settings of every group. By default there are no leases. */
  readonly lease: Parameters<typeof raftOptions>[1];
  readonly newMachine: () => StateMachine = () => new Register();
  readonly sliceBytes: number | undefined;
  /** Creates an observer for a node's replicas. */
  observer: ((node: Node) => ReplicaObserver) | undefined;
  segmentBytes = 64 * 1024;
  quiesceAfterMs = 1_000;
  /** The feature level of the first membership. */
  level: number = SERVED_LEVEL;
  batchesFollower = false;
  hasQuiescentWrites = false;
  compaction: Compaction = "previous";
  earlyCheckpoints: EarlyCheckpointPolicy | undefined;
  /** Overrides of the production Raft settings. */
  readonly raft: Partial<ReturnType<typeof raftOptions>> = {};
  /** How far each node's wall clock is ahead at startup. The default is 0. */
  readonly wallOffsetMs = new Map<string, number>();

  logger = silentLogger;
  /** The hosts judge their disks by these times, which only a test records. */
  readonly syncTimes = new SyncTimes();

  constructor(
    size: number,
    readonly groups: readonly string[] = ["g"],
    seed = 1,
    settings: Settings = {},
  ) {
    super(10_000);
    Object.assign(this, settings);
    this.random = new Prng(seed);
    this.network = new SimNetwork(this.scheduler, this.random.fork());
    const ids = Array.from({ length: size }, (_, at) => `n${at + 1}`);
    this.membership = {
      ...withLevel(NO_MEMBERS, this.level),
      voters: ids,
      nodes: Object.fromEntries(ids.map((id) => [id, { name: id, address: `${id}:1` }])),
    };
    for (const id of ids) this.add(id);
  }

  /** Starts a node with an empty membership that is not yet a member of any group. */
  add(id: string, address = `${id}:1`): Node {
    const process = new SimProcess(this.scheduler, id);
    const disk = new SimDisk(process, this.random.fork());
    const started = { clock: undefined!, host: undefined! };
    const node: Node = { id, address, disk, process, ...started, framesSent: 0, fatal: null };
    this.nodes.push(node);
    this.start(node);
    return node;
  }

  start(node: Node): void {
    const { process } = node;
    const wallOffsetMs = this.wallOffsetMs.get(node.id) ?? 0;
    const clock = new SimClock(process, { ...exactClock, wallOffsetMs });
    node.clock = clock;
    const transport = this.network.listen(process, node.id, node.address);
    before(transport, "send", () => node.framesSent += 1);
    for (const id of this.membership.voters) transport.setAddress(id, `${id}:1`);
    node.host = new Host({
      self: node.id,
      clock,
      random: this.random.fork(),
      logger: this.logger,
      hasLongSyncs: () => this.syncTimes.areMostlyLong,
      transport,
      ...TIMING,
      quiesceAfterMs: this.quiesceAfterMs,
      onFatal: (error) => {
        node.fatal = error;
        // The other nodes would carry on, and the test could pass.
        if (error instanceof AssertionError) throw error;
      },
    });
    for (const [at, group] of this.groups.entries()) this.open(node, group, `g${at}`);
  }

  /** Opens a node's replica of a group. */
  open(node: Node, group: string, directory = group): void {
    const founder = this.membership.voters.includes(node.id);
    const store = openSegmentLog(node.disk, {
      identity: { cluster: "00000000000000c1", group },
      directory,
      bootstrap: founder ? this.membership : NO_MEMBERS,
      segmentBytes: this.segmentBytes,
    });
    const machine = this.newMachine();
    const raft = { ...raftOptions(TIMING, this.lease), ...this.raft };
    const { compaction, sliceBytes, batchesFollower, hasQuiescentWrites } = this;
    const observer = this.observer?.(node);
    const settings = {
      raft,
      compaction,
      earlyCheckpoints: this.earlyCheckpoints,
      sliceBytes,
      observer,
      batchesFollower,
      hasQuiescentWrites,
    };
    node.host.open({ group, machine, store, ...settings });
  }

  kill(node: Node, kind: "kill" | "power" = "kill"): void {
    node.process.kill();
    node.disk.crash(kind);
  }

  restart(node: Node): void {
    node.process = new SimProcess(this.scheduler, node.id);
    node.disk.attach(node.process);
    this.start(node);
  }

  /** Kills these nodes and restarts them. */
  reboot(nodes: readonly Node[], kind: "kill" | "power" = "kill"): void {
    for (const node of nodes) this.kill(node, kind);
    for (const node of nodes) this.restart(node);
  }

  /** Partitions a node from the others in both directions. */
  isolate(node: Node, from: readonly Node[] = this.others(node)): void {
    for (const { id } of from) {
      this.network.cut(node.id, id);
      this.network.cut(id, node.id);
    }
  }

  others(...known: readonly Node[]): Node[] {
    return this.nodes.filter((node) => !known.includes(node));
  }

  /** Proposes a text at a node and waits until it is applied there. */
  put(node: Node, text: string, group = "g") {
    return this.settle(this.replica(node, group).propose(utf8(text)));
  }

  replica(node: Node, group = "g"): Replica {
    return node.host.replica(group)!;
  }

  machine(node: Node, group = "g"): Register {
    return this.replica(node, group).machine as Register;
  }

  get running(): Node[] {
    return this.nodes.filter((node) => node.process.alive);
  }

  leader(group = "g"): Node | undefined {
    return this.running.filter((node) => this.replica(node, group)?.isLeader)
      .sort((left, right) =>
        this.replica(right, group).raft.term - this.replica(left, group).raft.term
      )[0];
  }

  /** Advances the time, and rethrows any fatal error of a node. */
  override async runTo(atMs: number, done?: () => boolean): Promise<boolean> {
    const isDone = await super.runTo(atMs, done);
    for (const node of this.nodes) if (node.fatal !== null) throw node.fatal;
    return isDone;
  }

  async elected(group = "g"): Promise<Node> {
    await this.until("a leader is elected", () => {
      const leader = this.leader(group);
      return leader !== undefined && this.replica(leader, group).status().readReady;
    });
    return this.leader(group)!;
  }

  /** Waits until a node other than `former` leads a group. */
  async successor(former: Node, group = "g", withinMs?: number): Promise<Node> {
    const leads = (node: Node) => node !== former && this.replica(node, group)?.isLeader;
    await this.until(`${group} has another leader`, () => this.running.some(leads), withinMs);
    return this.running.find(leads)!;
  }

  /** Whether a condition holds for every replica of every running node. */
  every(holds: (replica: Replica) => boolean): boolean {
    return this.running.every(({ host }) => host.replicas().every(holds));
  }

  untilQuiescent(): Promise<void> {
    return this.until("all groups rest", () => this.every(({ quiescent }) => quiescent));
  }

  /** Reboots all nodes and waits until they have a leader and have caught up. */
  async recover(kind: "kill" | "power" = "kill"): Promise<void> {
    this.reboot(this.nodes, kind);
    await this.elected();
    await this.untilCaughtUp();
  }

  /** Waits until every running node has applied the same index. */
  async untilCaughtUp(group = "g"): Promise<void> {
    await this.until("all have applied the same", () => {
      const leader = this.leader(group);
      if (leader === undefined) return false;
      const last = this.replica(leader, group).raft.lastIndex;
      return this.running.every((node) => this.replica(node, group).appliedIndex === last);
    });
  }
}
