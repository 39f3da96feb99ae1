/**
 * This module keeps a broker's replicas in line with its assignments, which are the replicas that
 * the managers want it to host. The reconciler gets a plan from `reconcile.ts` and executes it in
 * small steps, so that creating a thousand replicas does not delay the replicas that are serving
 * clients. A plan does not have to be completed, because a new one is computed regularly.
 *
 * A partition is "quiescent" if its Raft group is idle, and "active" otherwise.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { BackgroundTasks } from "../../base/async/background_tasks.ts";
import { sleep, TIME_SLICE_MS } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { PeriodicTask } from "../../base/async/periodic.ts";
import type { IdleMode } from "../../consensus/multiraft/idle/idle_mode.ts";
import { type AssignedReplica, type Assignments, COORDINATOR_TOPIC } from "../../protocol/mod.ts";
import { votersOf } from "../../protocol/cluster/voters.ts";
import type { Membership, RaftStatus, ReplicaId } from "../../consensus/raft/types.ts";
import { NO_MEMBERS } from "../../consensus/raft/membership.ts";
import { leaderViewOf, stableMembershipOf } from "../links/leader_view.ts";
import { type BrokerContext, rebuild } from "../recovery/rebuilding.ts";
import { type Action, type HostedGroup, mayDelete, reconcile } from "./reconcile.ts";
import type { HostedReplica } from "../served_partition.ts";
import { continueInNewEpoch } from "../recovery/unclean_recovery.ts";
import type { ServedReplica } from "../../partition/replica/served_replica.ts";

export interface ReconcilerOptions extends BrokerContext {
  readonly logger: Logger;
  readonly electionTimeoutMs: number;
  /** Returns whether a peer is at least as fit to lead as this broker. */
  readonly mayTransferTo: (id: ReplicaId) => boolean;
  /** Is called when the managers should receive a report before the next regular heartbeat. */
  readonly onUrgentChange: () => void;
  /** Is called if the disk failed while a replica was being closed. */
  readonly onFailed: (error: unknown) => void;
}

/**
 * The interval between checks for leadership changes, and the interval between reconciliations of
 * the changed partitions.
 */
const CHECK_INTERVAL_MS = 100;
const RECONCILE_MS = 500;
/**
 * For each multiple of this number of hosted partitions, reports to the managers are delayed by one
 * more check interval.
 */
const PARTITIONS_PER_CHECK = 1_000;
/**
 * The maximum interval between reconciliations of all partitions. Members can appear and disappear
 * even while a partition is quiescent.
 */
const RECONCILE_ALL_MS = 5_000;
/** The interval between full reconciliations if the last one found nothing to do. */
const RECONCILE_CONVERGED_MS = 15_000;
/**
 * The number of new replicas that are started together. Making them durable and listing them in the
 * identity file takes the same few syncs, regardless of their number.
 */
const START_BATCH_SIZE = 64;
/** If a timer fires this much too late, the process is considered busy. */
const LATE_MS = 10;
const MAX_SLEEP_MS = 50;
/**
 * The maximum length of a pause between slow actions. Creating and removing replicas resumes after
 * this time, however busy the process is.
 */
const MAX_TOTAL_PAUSE_MS = 100;

/** The in-memory leadership history of a partition. */
interface LeadershipHistory {
  /** The term in which this replica is the leader, or 0 if it is not the leader. */
  ledTerm: number;
  ledSinceMs: number;
  /**
   * The log index of the last stable (committed and not joint) membership that was observed, or 0.
   */
  membershipIndex: number;
  transferredMs: number;
}

/**
 * The minimum time for which a replica leads before it transfers the leadership, and the minimum
 * interval between its transfers.
 */
const MIN_LEADERSHIP_MS = 1_000;
const MIN_TRANSFER_INTERVAL_MS = 5_000;
/**
 * The maximum number of leadership transfers per plan. Each one causes an election, and thousands
 * may be due when a broker returns.
 */
const MAX_TRANSFERS = 64;
/** The maximum number of manifests that one plan rewrites, because each write blocks for its syncs. */
const MAX_REWRITTEN_MANIFESTS = 8;

export class Reconciler {
  /** The number of partition elections that this broker has won since it started. */
  electionsWon = 0;
  /** The time from which the directories of former replicas may be tried again. */
  private clearingDueMs = -Infinity;
  private readonly histories = new WeakMap<ServedReplica, LeadershipHistory>();
  /**
   * The newly bootstrapped Raft groups with a replica here, each with its designated first leader.
   */
  private readonly bootstrapped: (readonly [raftGroupId: string, firstLeader: ReplicaId])[] = [];
  private running = false;
  /** Whether new replicas are being started. */
  private isStarting = false;
  /** Whether a full disk has kept the last run from completing its plan. */
  private foundDiskFull = false;
  private reconciledMs = -Infinity;
  /** The time of the next full reconciliation. */
  private fullPlanDueMs = -Infinity;
  /** The Raft groups whose assignment is new, or whose replica the last plan had yet to create. */
  private readonly reassigned = new Set<string>();
  /** The number of closed replicas at the time of the last check. */
  private closedCount = 0;
  /** The number of leadership transfers that the current plan may still start. */
  private transfersLeft = 0;
  /** The partitions that have been active since they were last reconciled. */
  private readonly changed = new Set<ServedReplica>();
  /**
   * The partitions that have been active since the last check. Most partitions are idle, and are
   * not checked.
   */
  readonly active = new Set<ServedReplica>();
  /** The partitions that have become idle since the last heartbeat. */
  private readonly newlyIdle = new Set<ServedReplica>();
  private activeChecks = 0;
  /** For each quiescent partition, the start of its last active period, as of the last check. */
  private readonly activePeriodStartMs = new WeakMap<ServedReplica, number>();
  private hasUrgentChange = false;
  private reportedMs = -Infinity;
  private stopped = false;
  private checkTimer: PeriodicTask | null = null;
  private readonly rebuildTasks: BackgroundTasks;
  private readonly recoveryTasks: BackgroundTasks;

  constructor(private readonly options: ReconcilerOptions) {
    const { logger } = options;
    this.rebuildTasks = new BackgroundTasks(logger, "cannot rebuild a corrupt replica yet");
    this.recoveryTasks = new BackgroundTasks(
      logger,
      "cannot continue a replica in the next epoch yet",
      "warn",
    );
  }

  start(idleMode: IdleMode): void {
    this.checkTimer = idleMode.every(CHECK_INTERVAL_MS, () => this.hasWork, () => this.check());
  }

  private get hasWork(): boolean {
    return this.active.size + this.changed.size + this.reassigned.size > 0 ||
      this.hasUrgentChange || this.options.clock.monotonicMs() + RECONCILE_MS >= this.fullPlanDueMs;
  }

  stop(): void {
    this.stopped = true;
    this.checkTimer?.cancel();
  }

  /**
   * The number of checks that have found an active partition, or null if a partition is active now.
   */
  get activity(): number | null {
    return this.active.size > 0 ? null : this.activeChecks;
  }

  /** Returns the partitions that have been active at any time since the last call. */
  takeRecentlyActive(): ReadonlySet<ServedReplica> {
    for (const partition of this.options.hosting.woken()) this.active.add(partition);
    const partitions = this.active.union(this.newlyIdle);
    this.newlyIdle.clear();
    return partitions;
  }

  /** Applies new assignments. Outdated ones are ignored. */
  applyAssignments(assignments: Assignments): void {
    const isIncremental = this.options.assignments.changeOnlyTopics(assignments);
    if (!this.options.assignments.update(assignments)) return;
    if (!isIncremental) this.fullPlanDueMs = -Infinity;
    else for (const { raftGroupId } of assignments.replicas) this.reassigned.add(raftGroupId);
    this.checkTimer?.reschedule();
    this.refuseClients();
    this.reconcileSoon();
  }

  /**
   * Makes the replicas that are about to be deleted refuse client requests immediately, because
   * deleting many replicas takes time. A client with outdated metadata must not write to a deleted
   * topic meanwhile, because a new topic with the same name may already exist.
   */
  private refuseClients(): void {
    const { self, hosting, assignments } = this.options;
    for (const { raftGroupId, epoch } of this.tombstones()) {
      const { manifest, partition } = hosting.get(raftGroupId)!;
      const desired = assignments.replica(raftGroupId);
      if (mayDelete(self, desired, epoch, manifest.epoch)) partition?.close();
    }
  }

  private check(): void {
    const nowMs = this.options.clock.monotonicMs();
    const { hosting } = this.options;
    for (const partition of hosting.woken()) this.active.add(partition);
    if (this.active.size > 0) this.activeChecks += 1;
    for (const partition of this.active) {
      const isOpen = hosting.get(partition.raftGroupId)?.partition === partition;
      if (!isOpen || this.isIdle(partition)) {
        this.active.delete(partition);
        this.newlyIdle.add(partition);
        continue;
      }
      this.changed.add(partition);
      if (this.recordLeadershipChange(partition, nowMs)) this.hasUrgentChange = true;
    }
    // A replica that was closed may have to be rebuilt, so the next plan covers all partitions.
    if (hosting.closedCount !== this.closedCount) this.fullPlanDueMs = -Infinity;
    this.closedCount = hosting.closedCount;
    if (this.reportChanges(nowMs) || nowMs - this.reconciledMs >= RECONCILE_MS) {
      this.reconcileSoon();
    }
  }

  /**
   * Reports pending changes to the managers, and returns whether it did. A heartbeat may scan
   * all partitions, so a broker with thousands of them reports less often.
   */
  private reportChanges(nowMs: number): boolean {
    const delayMs = Math.floor(this.options.hosting.size / PARTITIONS_PER_CHECK) *
      CHECK_INTERVAL_MS;
    if (!this.hasUrgentChange || nowMs - this.reportedMs < delayMs) return false;
    this.hasUrgentChange = false;
    this.reportedMs = nowMs;
    this.options.onUrgentChange();
    return true;
  }

  /** Returns whether a partition has been idle since the last check. */
  private isIdle(partition: ServedReplica): boolean {
    const { quiescent, awakeSinceMs, isWaitingForSlot } = partition.replica;
    // The host limits concurrent elections. A replica that is queued for an election counts as idle
    // once its loss of the leadership has been recorded.
    if (isWaitingForSlot) return this.historyOf(partition).ledTerm === 0;
    if (!quiescent) return false;
    if (this.activePeriodStartMs.get(partition) === awakeSinceMs) return true;
    this.activePeriodStartMs.set(partition, awakeSinceMs);
    return false;
  }

  /**
   * Records changes of a partition's leader and membership. Returns whether the managers should be
   * notified immediately.
   */
  private recordLeadershipChange(partition: ServedReplica, nowMs: number): boolean {
    const { replica } = partition;
    const history = this.historyOf(partition);
    const ledTerm = replica.isLeader ? replica.raft.term : 0;
    let isUrgent = false;
    if (ledTerm !== history.ledTerm) {
      if (ledTerm !== 0 && !replica.status().readReady) return false;
      history.ledTerm = ledTerm;
      history.ledSinceMs = nowMs;
      isUrgent = ledTerm !== 0;
      this.electionsWon += Number(isUrgent);
    }
    if (ledTerm === 0) {
      // Waiting fetches are woken, so that they fail with the address of the new leader.
      partition.wakeAll();
      return false;
    }
    const stableMembership = stableMembershipOf(replica.status());
    if (stableMembership !== null && stableMembership.index !== history.membershipIndex) {
      history.membershipIndex = stableMembership.index;
      isUrgent = true;
    }
    return isUrgent;
  }

  private historyOf(partition: ServedReplica): LeadershipHistory {
    let history = this.histories.get(partition);
    if (history === undefined) {
      history = { ledTerm: 0, ledSinceMs: 0, membershipIndex: 0, transferredMs: -Infinity };
      this.histories.set(partition, history);
    }
    return history;
  }

  private reconcileSoon(): void {
    this.reconciledMs = this.options.clock.monotonicMs();
    if (this.running || this.stopped) return;
    this.running = true;
    this.run().catch(this.options.onFailed).finally(() => this.running = false);
  }

  /**
   * Computes a plan and executes it. The quick actions, which are membership changes and leadership
   * transfers, come first. Creating and removing replicas is slow, so this method regularly yields
   * to other work, and computes a new plan when the current one gets old.
   */
  private async run(): Promise<void> {
    const { clock, hosting } = this.options;
    for (let finished = false; !finished && !this.stopped;) {
      const { current: assignments } = this.options.assignments;
      const plannedMs = clock.monotonicMs();
      const plan = this.plan(plannedMs);
      this.transfersLeft = MAX_TRANSFERS;
      for (const action of plan.filter(isQuick)) this.attempt(action);
      finished = true;
      let sliceStartMs = clock.monotonicMs();
      const slowActions = plan.filter((action) => !isQuick(action))
        .sort(this.foundDiskFull ? deletionsFirst : deletionsLast)
        .map((action) => ({ action, planned: hosting.get(action.raftGroupId) }));
      let hasSpaceForTopics = true;
      for (const { action, planned } of slowActions) {
        // The replica that the plan refers to may have been replaced during a pause.
        if (hosting.get(action.raftGroupId) !== planned) continue;
        // An outdated plan only fills the batch, so that its replicas share their syncs.
        if (!finished && !this.mayStillCreate(action)) break;
        const isForTopic = this.createsTopicReplica(action);
        if (isForTopic && !hasSpaceForTopics) continue;
        if (!this.attempt(action)) {
          if (!isForTopic) {
            this.foundDiskFull = true;
            return await this.startPending();
          }
          // A coordinator may use more of the spare file, and workers need one to free space.
          hasSpaceForTopics = false;
        }
        const busyMs = clock.monotonicMs() - sliceStartMs;
        if (busyMs < TIME_SLICE_MS) continue;
        // The start is not awaited, so that the files of the pending replicas are synced while the
        // next replicas are created.
        const isDue = hosting.pendingCount >= START_BATCH_SIZE;
        if (isDue && !this.isStarting) void this.startPending();
        await this.pause(busyMs);
        sliceStartMs = clock.monotonicMs();
        finished = assignments === this.options.assignments.current &&
          sliceStartMs - plannedMs < RECONCILE_MS;
        if (this.stopped) break;
      }
      await this.startPending();
      finished &&= assignments === this.options.assignments.current;
    }
    this.foundDiskFull = false;
  }

  /**
   * Returns the next actions. Unless a full plan is due, only the changed and the reassigned
   * partitions are considered.
   */
  private plan(nowMs: number): readonly Action[] {
    const { self, hosting, assignments } = this.options;
    const isFull = nowMs >= this.fullPlanDueMs;
    const changed = new Set(this.changed.values().map(({ raftGroupId }) => raftGroupId));
    const ids = [...changed.union(this.reassigned)];
    this.changed.clear();
    this.reassigned.clear();
    const hosted = isFull ? [...hosting.all()] : ids.flatMap((id) => hosting.get(id) ?? []);
    const desired = isFull
      ? { replicas: assignments.replicas(), tombstones: this.tombstones() }
      : { replicas: ids.flatMap((id) => assignments.replica(id) ?? []), tombstones: [] };
    const plan = reconcile(self, desired, this.hostedGroups(hosted, nowMs));
    if (isFull) this.fullPlanDueMs = nowMs + RECONCILE_CONVERGED_MS;
    if (plan.length > 0) {
      this.fullPlanDueMs = Math.min(this.fullPlanDueMs, nowMs + RECONCILE_ALL_MS);
    }
    for (const action of plan) {
      if (action.kind === "create") this.reassigned.add(action.raftGroupId);
      else if (!isQuick(action)) this.fullPlanDueMs = -Infinity;
    }
    this.closeObsolete(hosted);
    this.storeChangedOptions(hosted);
    // This does not wait for an empty plan, because the plan may need the space that it frees.
    if (isFull && nowMs >= this.clearingDueMs) {
      this.clearingDueMs = nowMs + RECONCILE_CONVERGED_MS;
      hosting.clearPostponed();
    }
    return plan;
  }

  /**
   * Starts the replicas that have been created so far. A replica that is the designated first
   * leader starts an election.
   */
  private async startPending(): Promise<void> {
    const { hosting, assignments } = this.options;
    const bootstrapped = this.bootstrapped.splice(0);
    this.isStarting = true;
    try {
      await hosting.startPending(({ raftGroupId, epoch }) =>
        assignments.replica(raftGroupId)?.epoch === epoch
      );
      if (this.stopped) return;
      // While this call waited for the previous call, more replicas may have been created and
      // started. The replicas that have not started yet remain in the list.
      const addedMeanwhile = this.bootstrapped.splice(0);
      this.bootstrapped.push(
        ...addedMeanwhile.filter(([raftGroupId]) => hosting.get(raftGroupId) === undefined),
      );
      for (const [raftGroupId, firstLeader] of [...bootstrapped, ...addedMeanwhile]) {
        const replica = hosting.get(raftGroupId)?.partition?.replica;
        if (replica === undefined) continue;
        replica.firstLeader = firstLeader;
        if (firstLeader === this.options.self) replica.step({ kind: "campaign" });
      }
    } catch (thrown) {
      const reason = toTrilogError(thrown).message;
      this.options.logger.warn("cannot start new replicas yet", { reason });
    } finally {
      this.isStarting = false;
    }
  }

  /**
   * Pauses so that the process can handle messages and heartbeats. The pause lasts as long as the
   * process was busy, and is extended while timers fire late. Otherwise Raft groups could lose
   * their leaders, and the elections would cost more time than the pause. `busyMs` is elapsed time,
   * which includes any time for which the process was suspended.
   */
  private async pause(busyMs: number): Promise<void> {
    const { clock } = this.options;
    const endMs = clock.monotonicMs() + MAX_TOTAL_PAUSE_MS;
    for (let delayMs = Math.min(busyMs, MAX_TOTAL_PAUSE_MS);;) {
      const startMs = clock.monotonicMs();
      await sleep(clock, delayMs);
      const nowMs = clock.monotonicMs();
      const lateMs = nowMs - startMs - delayMs;
      if (lateMs < LATE_MS || nowMs >= endMs) return;
      delayMs = Math.min(lateMs * 2, MAX_SLEEP_MS);
    }
  }

  /** Whether the action adds a replica that is still assigned to a batch that has room for it. */
  private mayStillCreate({ kind, raftGroupId }: Action): boolean {
    const { self, assignments, hosting: { pendingCount } } = this.options;
    const assigned = assignments.replica(raftGroupId);
    if (kind !== "create" || assigned === undefined) return false;
    return pendingCount > 0 && pendingCount < START_BATCH_SIZE &&
      reconcile(self, { replicas: [assigned], tombstones: [] }, []).length > 0;
  }

  private createsTopicReplica({ kind, raftGroupId }: Action): boolean {
    return kind === "create" &&
      this.options.assignments.replica(raftGroupId)?.topic !== COORDINATOR_TOPIC;
  }

  /**
   * Executes an action and logs any failure. Returns false if the disk is full, in which case the
   * plan should be abandoned.
   */
  private attempt(action: Action): boolean {
    try {
      this.execute(action);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      this.options.marks?.reach("assignment_failed");
      this.options.logger.warn("cannot apply an assignment", {
        action: action.kind,
        group: action.raftGroupId,
        reason: error.message,
      });
      return error.code !== "disk_full";
    }
    return true;
  }

  /**
   * Returns the tombstones (the managers' instructions to delete a replica) that apply. A tombstone
   * applies to the replica that existed when the tombstone was issued, and not to a replica that
   * was created later.
   */
  private tombstones(): Assignments["tombstones"] {
    const { version, tombstones } = this.options.assignments.current;
    return tombstones.filter(({ raftGroupId }) => {
      const hosted = this.options.hosting.get(raftGroupId);
      return hosted !== undefined && hosted.manifest.assignedVersion < version;
    });
  }

  private hostedGroups(hosted: readonly HostedReplica[], nowMs: number): HostedGroup[] {
    const { electionTimeoutMs } = this.options;
    return hosted.map(({ manifest: { raftGroupId, epoch }, partition }) => {
      const led = partition === null ? null : leaderViewOf(partition, nowMs, electionTimeoutMs);
      if (led !== null) {
        const assigned = this.options.assignments.replica(raftGroupId)?.replicas ?? [];
        wakeForLearners(partition!, led.status, votersOf(assigned));
      }
      return { raftGroupId, epoch, open: partition !== null, leaderView: led?.leaderView ?? null };
    });
  }

  /**
   * Closes the replicas of obsolete epochs, which must not continue to serve. Their files are kept.
   */
  private closeObsolete(replicas: readonly HostedReplica[]): void {
    const { hosting, assignments } = this.options;
    for (const hosted of replicas) {
      const desired = assignments.replica(hosted.manifest.raftGroupId);
      if (desired !== undefined && desired.epoch > hosted.manifest.epoch) hosting.close(hosted);
    }
  }

  /** Stores the option that a replica needs if it leads before its broker has heard from the managers. */
  private storeChangedOptions(replicas: readonly HostedReplica[]): void {
    const { hosting, assignments } = this.options;
    let writes = 0;
    for (const hosted of replicas) {
      const { raftGroupId, holdsIds: stored } = hosted.manifest;
      const holdsIds = assignments.replica(raftGroupId)?.holdsIds ?? stored;
      if (hosted.partition === null || holdsIds === stored) continue;
      if (++writes > MAX_REWRITTEN_MANIFESTS) this.reassigned.add(raftGroupId);
      else hosting.storeHoldsIds(hosted, holdsIds);
    }
  }

  private execute(action: Action): void {
    const { options } = this;
    const { self, hosting, assignments } = options;
    const { raftGroupId: group } = action;
    const hosted = hosting.get(group);
    const assigned = assignments.replica(group);
    if (hosted === undefined) {
      if (action.kind === "create") this.create(assigned!);
      return;
    }
    switch (action.kind) {
      case "open":
        if (hosted.manifest.state !== "quarantined") return hosting.open(hosted);
        if (!assigned?.replicas.includes(self)) return;
        return this.rebuildTasks.start(() => rebuild(options, hosted, assigned), group, { group });
      case "continue_in_new_epoch":
        return this.recoveryTasks.start(
          () => continueInNewEpoch(options, hosted, assigned!),
          group,
          { group },
        );
      case "abandon":
        return hosting.abandon(hosted);
      case "delete":
        return hosting.delete(hosted);
      case "change_members":
        return this.changeMembers(hosted.partition!, action.voters, action.learners);
      case "transfer_leadership":
        return this.transferLeadership(hosted.partition!, action.to);
    }
  }

  private create(assigned: AssignedReplica): void {
    const { raftGroupId, bootstrap, initialMembers } = assigned;
    // If the managers have recorded that this replica has started before, the replica's files were
    // lost.
    if (assigned.hadDurableFiles) return this.options.hosting.recordLost(assigned);
    if (bootstrap) this.bootstrapped.push([raftGroupId, initialMembers[0]]);
    this.options.hosting.create({
      ...assigned,
      bootstrap: bootstrap ? this.firstMembership(assigned) : null,
      assignedVersion: this.options.assignments.version,
      rejoinFence: bootstrap
        ? { index: 0, term: 0 }
        : { index: assigned.membershipIndex, term: assigned.leaderTerm },
    });
  }

  /** A second replica is a learner from the start, so that the first writes wait for it too. */
  private firstMembership({ initialMembers, replicas }: AssignedReplica): Membership {
    const voters = [...initialMembers].sort();
    const hasLearner = replicas.length === 2 && voters.join() === replicas[0];
    const learners = hasLearner ? [replicas[1]] : [];
    const { assignments } = this.options;
    const nodes = Object.fromEntries(
      [...voters, ...learners].map((id) => [id, assignments.nodeOf(id)]),
    );
    return { ...NO_MEMBERS, voters, learners, nodes };
  }

  private changeMembers(
    partition: ServedReplica,
    voters: readonly ReplicaId[],
    learners: readonly ReplicaId[],
  ): void {
    if (partition.changingMembers) return;
    partition.changingMembers = true;
    const { replica } = partition;
    const { logger, assignments } = this.options;
    const currentNodes = replica.raft.membership.nodes;
    const nodes = Object.fromEntries(
      [...voters, ...learners].map((id) => [id, assignments.nodeOf(id, currentNodes[id])]),
    );
    const fields = {
      partition: partition.label,
      voters: voters.map((id) => nodes[id].name).join(","),
      learners: learners.map((id) => nodes[id].name).join(","),
    };
    logger.info("changing the members of a partition", fields);
    replica.changeMembers({ voters, learners, nodes }).catch((thrown) => {
      logger.debug("cannot change the members of a partition yet", {
        ...fields,
        reason: toTrilogError(thrown).message,
      });
    }).finally(() => {
      partition.changingMembers = false;
    });
  }

  private transferLeadership(partition: ServedReplica, to: ReplicaId): void {
    const history = this.historyOf(partition);
    const nowMs = this.options.clock.monotonicMs();
    const isTooSoon = history.ledTerm === 0 || nowMs - history.ledSinceMs < MIN_LEADERSHIP_MS ||
      nowMs - history.transferredMs < MIN_TRANSFER_INTERVAL_MS;
    if (isTooSoon || this.transfersLeft === 0 || !this.options.mayTransferTo(to)) {
      this.changed.add(partition);
      return;
    }
    this.transfersLeft -= 1;
    history.transferredMs = nowMs;
    this.options.logger.debug("transferring leadership to the preferred leader", {
      partition: partition.label,
      to: this.options.assignments.nodeOf(to).name,
    });
    partition.replica.transferLeadership(to);
  }
}

/**
 * Wakes a quiescent Raft group that has a lagging learner. A group with a single voter can become
 * quiescent before the broker of a new learner has created the replica, or while that broker
 * restarts. The learner finds its leader and catches up only when the leader sends messages again.
 * A learner that has all entries but was left out is never seen to be responsive, so it needs that
 * too if it is to become a voter.
 */
function wakeForLearners(
  { replica }: ServedReplica,
  { membership, progress, last }: RaftStatus,
  assignedVoters: readonly ReplicaId[],
): void {
  if (!replica.quiescent) return;
  const isLeftOut = (id: ReplicaId) => assignedVoters.includes(id) && !replica.isQuiescentWith(id);
  const hasLaggingLearner = progress.some(({ id, lastHeardMs: lastContactMs, match }) =>
    membership.learners.includes(id) &&
    (lastContactMs === null || match < last.index || isLeftOut(id))
  );
  if (hasLaggingLearner) {
    replica.readBarrier().catch(ignoreBecause("only the read's messages matter"));
  }
}

/** The usual order, because clients wait for new replicas, and each deletion takes several syncs. */
function deletionsLast(left: Action, right: Action): number {
  return Number(left.kind === "delete") - Number(right.kind === "delete");
}

/** The order for a full disk, on which nothing can be created until something has been deleted. */
function deletionsFirst(left: Action, right: Action): number {
  return deletionsLast(right, left);
}

function isQuick({ kind }: Action): boolean {
  return kind === "change_members" || kind === "transfer_leadership";
}
