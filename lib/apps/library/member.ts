/** This module runs a node with a user's machine, from its start until it has released everything. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { every } from "../../base/async/periodic.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { type Clock, sleep, type Timer } from "../../base/time/clock.ts";
import { Host } from "../../consensus/multiraft/host.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import { Node, type NodeOptions } from "../../consensus/node/node.ts";
import { serveRaftView } from "../../consensus/node/raft_view.ts";
import { readReplayMark, writeReplayMark } from "../../consensus/storage/directory/replay_mark.ts";
import { tryWrite } from "../../consensus/storage/disks/disk.ts";
import { MachineAdapter } from "./adapter.ts";
import { APP_GROUP, describeEntry } from "./commands.ts";
import { Confirmation } from "./confirmation.ts";
import { explainedFailure } from "./failures.ts";
import { diskReportOf } from "./full_disks.ts";
import type { Machine } from "./machine.ts";
import { examinerOf, serveConfirmations } from "./new_members.ts";
import { ReachabilityLog } from "./reachability.ts";
import { SnapshotScheduler } from "./snapshot_scheduler.ts";
import { serveTransfers } from "./transfer.ts";
import type { LeaderChange } from "./types.ts";
import { serveKnownVersion } from "./upgrade.ts";
import { reasonOf } from "./user_machine.ts";

export interface MemberOptions<M extends Machine> {
  readonly node: Omit<NodeOptions, "group" | "machine" | "onFatal">;
  readonly machine: () => M;
  readonly onLeader?: ((change: LeaderChange) => void) | undefined;
  /** Closes the disk and the sockets. It is called once, also after a failed start. */
  readonly release: () => Promise<void>;
}

const CHECK_INTERVAL_MS = 100;
/** The interval at which a call looks again at what it waits for. */
const POLL_MS = 10;
/** How long a stopping node waits for the confirmation that its last checkpoint needs. */
const STOP_CONFIRMATION_MS = 500;
/** A raise of the feature level would prevent a rollback, so only `upgrade` makes one. */
const NEVER_MS = 2 ** 50;
/** How long a start waits for a leader, in order to finish the check of its replay. */
const REPLAY_ELECTION_TIMEOUTS = 3;
const MAX_KEPT_THROWS = 1_024;

export class Member<M extends Machine> {
  readonly clock: Clock;
  readonly node: Node;
  adapter!: MachineAdapter<M>;
  snapshots!: SnapshotScheduler;
  /** What `apply` has recently thrown on this member, by position. */
  readonly throws = new Map<number, unknown>();
  private lastThrowPosition = 0;
  /** The position at the first read barrier. What this member caught up on before has no mark. */
  private caughtUpPosition: number | null = null;
  private confirmation: Confirmation | null = null;
  private readonly ended = Promise.withResolvers<void>();
  private closing: Promise<void> | null = null;
  /** The error for calls, once the node has begun to stop. */
  private refusal: TrilogError | null = null;
  private failure: TrilogError | null = null;
  private stopping: Promise<void> | null = null;
  private timer: Timer | null = null;
  /** `onLeader` may use the node, which its program has only once the start has returned. */
  private hasStarted = false;
  private reportedLeader: LeaderChange = { leader: null, term: 0 };

  private constructor(private readonly options: MemberOptions<M>) {
    this.clock = options.node.clock;
    try {
      this.node = Node.start({
        ...options.node,
        group: APP_GROUP,
        reach: "peers",
        levelAfterMs: NEVER_MS,
        machine: () => this.newAdapter(),
        newHost: (host) => new Host({ ...host, neverBlocksOnSyncs: true }),
        beforeCheckpoint: () => this.confirmation!.reached(this.adapter.position),
        defersCheckpoint: (index) => this.snapshots.defers(index),
        // With these, a leader whose disk is full hands over to a member that has room.
        diskReport: () => diskReportOf(this.node),
        fitness: { nameOf: (id) => this.node.replica?.raft.membership.nodes[id]?.name ?? id },
        examiner: examinerOf(this),
        onFatal: (error) => this.fail(error),
      });
    } catch (thrown) {
      this.adapter?.dispose();
      throw thrown;
    }
  }

  static async start<M extends Machine>(options: MemberOptions<M>): Promise<Member<M>> {
    let member: Member<M>;
    try {
      member = new Member(options);
    } catch (thrown) {
      await options.release();
      throw thrown;
    }
    member.orFail(() => {
      member.serve();
      const stored = Object.keys(member.node.replica?.raft.membership.nodes ?? {});
      if (stored.length > 1) {
        member.requireMayHaveOthers(`start ${options.node.name}, whose cluster has other members`);
      }
    });
    // The first calls would otherwise spend their timeouts on this wait.
    while (member.node.isListening && member.failure === null) await sleep(member.clock, POLL_MS);
    const { replica } = member.node;
    const commitIndex = replica?.raft.commitIndex ?? 0;
    // A corrupt entry is repaired from other members, for which a start must not wait.
    for (let applied = -1; replica !== null && member.failure === null;) {
      if (replica.appliedIndex >= commitIndex || replica.appliedIndex === applied) break;
      applied = replica.appliedIndex;
      await sleep(member.clock, POLL_MS);
    }
    // After a crash, only a leader can say that the last entries before the mark are committed.
    const endMs = member.clock.monotonicMs() +
      REPLAY_ELECTION_TIMEOUTS * options.node.electionTimeoutMs;
    while (
      member.adapter.isReplaying && member.failure === null && member.clock.monotonicMs() < endMs
    ) await sleep(member.clock, POLL_MS);
    if (member.failure !== null) await member.closed;
    member.hasStarted = true;
    return member;
  }

  /** It is created on demand, because nothing could handle its rejection during the start. */
  get closed(): Promise<void> {
    return this.closing ??= this.ended.promise.then(() => {
      if (this.failure !== null) throw this.failure;
    });
  }

  /** It is false from the moment at which a stop or a failure begins. */
  get isRunning(): boolean {
    return this.refusal === null;
  }

  /** Whether the node has stopped because it is no longer a member. */
  get isSuperseded(): boolean {
    return this.failure?.code === "superseded";
  }

  /** A start that sets a corrupt log aside asks for a second state machine. */
  private newAdapter(): MachineAdapter<M> {
    this.adapter?.dispose();
    this.adapter = new MachineAdapter(this.options.machine);
    this.adapter.onThrow = (thrown, index) => this.recordThrow(thrown, index);
    return this.adapter;
  }

  private serve(): void {
    const { adapter, node: { process }, options: { node: { disk } } } = this;
    const { replicaId } = process.directory;
    this.snapshots = new SnapshotScheduler({
      node: this.node,
      adapter,
      electionTimeoutMs: this.options.node.electionTimeoutMs,
      requireRunning: () => this.requireRunning(),
      onFatal: (thrown) => this.fail(thrown),
    });
    adapter.expect(readReplayMark(disk, replicaId));
    this.confirmation = new Confirmation(adapter, (mark) => writeReplayMark(disk, replicaId, mark));
    serveKnownVersion(process.rpc, adapter.knownVersion);
    serveConfirmations(this, this.confirmation);
    serveRaftView(process, (_, kind, data) => describeEntry(kind, data), () => true);
    serveTransfers(this.node);
    const reachability = new ReachabilityLog(this.node, this.options.node.logger);
    this.timer = every(this.clock, CHECK_INTERVAL_MS, () => {
      this.confirm();
      this.snapshots.releaseUnusedView();
      this.reportLeader();
      if (this.isRunning) reachability.check(this.clock.monotonicMs());
    });
  }

  /** The cause may be local, such as a full disk under a database, so the state is in doubt. */
  private recordThrow(thrown: unknown, index: number): void {
    const { throws, adapter: { position, sequence } } = this;
    this.lastThrowPosition = position;
    throws.set(position, thrown);
    if (throws.size > MAX_KEPT_THROWS) throws.delete(throws.keys().next().value!);
    this.options.node.logger.error("apply has thrown", { sequence, reason: reasonOf(thrown) });
    this.node.replica!.divergence.holdResponses(index);
  }

  private confirm(): void {
    const { replica } = this.node;
    if (replica !== null && this.failure === null) {
      this.orFail(() => this.confirmation!.check(replica));
    }
  }

  private reportLeader(): void {
    const { onLeader } = this.options;
    if (onLeader === undefined || !this.hasStarted) return;
    const { leader: known, term } = this.node.status();
    const leader = this.isRunning ? known : null;
    const last = this.reportedLeader;
    if (leader === last.leader && (leader === null || term === last.term)) return;
    this.reportedLeader = { leader, term };
    queueMicrotask(() => onLeader({ leader, term }));
  }

  requireRunning(): void {
    if (this.refusal !== null) throw this.refusal;
  }

  /** Throws if these options would make this member found a second cluster after the loss of its disk. */
  requireMayHaveOthers(action: string): void {
    const { name, peers, bootstrap } = this.options.node;
    if (bootstrap !== undefined || peers.length > 1) return;
    const reason =
      `the option peers lists only ${name}, which would create a second cluster if it ` +
      "lost its disk. Restart it with peers that list all members";
    throw new TrilogError("invalid_argument", `Cannot ${action}: ${reason}`);
  }

  /** Resolves when what has just been read from the machine may be shown. */
  async whenTrusted(endMs: number, isStale: boolean): Promise<void> {
    const { adapter } = this;
    const caughtUp = isStale ? 0 : this.caughtUpPosition ??= adapter.position;
    const position = adapter.isReplaying
      ? adapter.position
      : Math.max(this.lastThrowPosition, caughtUp);
    while (!this.confirmation!.covers(position)) {
      if (this.clock.monotonicMs() >= endMs) {
        const reason =
          "after a restart or a throw, no majority has confirmed this member's state yet";
        throw new TrilogError("unavailable", `Cannot read: ${reason}. Start the other members`);
      }
      await sleep(this.clock, POLL_MS);
      this.requireRunning();
    }
  }

  private orFail(run: () => void): void {
    try {
      run();
    } catch (thrown) {
      this.fail(thrown);
    }
  }

  private fail(thrown: unknown): void {
    // A failure during the constructor comes before `node` is set.
    const raft = (this.node as Node | undefined)?.replica?.raft;
    const isNew = raft !== undefined &&
      !raft.membership.voters.includes(this.node.process.directory.replicaId);
    const failure = this.failure ??= explainedFailure(toTrilogError(thrown), isNew);
    this.refusal = new TrilogError(
      "shutting_down",
      `Cannot use the node: it has failed. ${failure.message}`,
      { retryable: false, cause: failure },
    );
    this.stopping ??= this.shutDown();
  }

  /** Rejects only with an error that arises during the stop. */
  async stop(): Promise<void> {
    if (this.stopping !== null) return await this.stopping;
    this.refusal = new TrilogError("shutting_down", "Cannot use the node: it has stopped", {
      retryable: false,
    });
    this.closed.catch(ignoreBecause("the caller of stop receives the error"));
    await (this.stopping = this.shutDown());
    if (this.failure !== null) throw this.failure;
  }

  private async shutDown(): Promise<void> {
    // The work of a leader must end before its successor begins.
    this.reportLeader();
    // The caller may be in the middle of a turn of Raft.
    await sleep(this.clock, 0);
    this.snapshots.stop();
    const steps = [
      () => this.node.replica && this.takeLastCheckpoint(this.node.replica),
      () => this.snapshots.endLastTurn(),
      () => this.timer?.cancel(),
      () => this.node.stop(),
      () => this.adapter.dispose(),
      this.options.release,
    ];
    for (const step of steps) {
      try {
        await step();
      } catch (thrown) {
        this.failure ??= toTrilogError(thrown);
      }
    }
    this.ended.resolve();
  }

  /** With it, the next release of the machine replays next to nothing. */
  private async takeLastCheckpoint(replica: Replica): Promise<void> {
    if (this.failure !== null || this.adapter.position === 0) return;
    // The other members may be stopping too, and then cannot confirm the state after the transfer.
    this.confirm();
    await this.snapshots.beginLastTurn();
    if (this.failure !== null) return;
    const { clock, adapter: { position } } = this;
    const { count } = replica.checkpoints.failures;
    replica.checkpointNow();
    // A start checks every byte of the newest segment, and no other member could replace a damaged one.
    if (replica.repair.isOnlyReplica && replica.checkpoints.isBusy) {
      tryWrite(() => replica.store.roll());
    }
    const endMs = clock.monotonicMs() + STOP_CONFIRMATION_MS;
    for (this.confirm(); this.failure === null && replica.checkpoints.isBusy; this.confirm()) {
      if (!this.confirmation!.covers(position) && clock.monotonicMs() >= endMs) return;
      await sleep(clock, POLL_MS);
    }
    const { failures } = replica.checkpoints;
    if (failures.count > count && failures.last?.code === "machine_failed") throw failures.last;
  }
}
