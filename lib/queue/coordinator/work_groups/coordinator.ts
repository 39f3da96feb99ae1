/**
 * This module implements the coordinator of work groups, which delivers jobs and records their
 * outcomes. It works in dispatch rounds. Each round writes all reported outcomes and new deliveries
 * as one log entry. Jobs are sent to workers only after that entry is committed, so no other leader
 * can deliver the same jobs. `dispatch/early_delivery.ts` describes the one exception.
 *
 * A coordinator exists for one term as leader. Its in-memory state (leases and the supply of jobs)
 * can be rebuilt from the replicated tables. The supply is discarded whenever an entry cannot be
 * replicated.
 */

import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import {
  JOB_ERRORS_LEVEL,
  JOB_MANAGEMENT_LEVEL,
  JOB_SCAN_LEVEL,
  SUSPECT_JOBS_LEVEL,
} from "../../../base/levels.ts";
import type { Packable } from "../../../base/msgpack.ts";
import { every, type PeriodicTask, whileNeeded } from "../../../base/periodic.ts";
import { unsentLettersError } from "../../protocol/dead_letters.ts";
import {
  type Delivery,
  type GroupJobCounts,
  type WorkRequest,
  type WorkResponse,
} from "../../protocol/work.ts";
import { type Change, type ChangeKind, JobChanges } from "./table/changes.ts";
import { type CoordinatorCommand, encodeCommand } from "../commands.ts";
import { SqsDispatcher } from "../sqs_queues/sqs_dispatcher.ts";
import { changeForOutcome, resolveAbandoned } from "./failures/retries.ts";
import { DeadLetters } from "./failures/dead_letters.ts";
import { countFitting, countFittingResults } from "./failures/failure_batch.ts";
import { GroupLimits, mayPrefetch } from "./limits/group_limits.ts";
import { JobTimeouts } from "./failures/job_timeouts.ts";
import { GroupRegistration } from "./group_registration.ts";
import { RecentDeliveries, Worker, workerKeyOf, Workers } from "./dispatch/workers.ts";
import { LeaseExpiry } from "./failures/lease_expiry.ts";
import { RecentRequests } from "./recent_activity.ts";
import { jobCounts } from "./job_counts.ts";
import { blockRevived } from "./job_search.ts";
import { classesOfQueues } from "./table/job_states.ts";
import { type JobSource, type JobSourceOptions, JobSupply } from "./dispatch/job_supply.ts";
import { EarlyDelivery } from "./dispatch/early_delivery.ts";
import {
  BackdatedDueTimes,
  type BackdatedDueTimesOptions,
} from "./dispatch/backdated_due_times.ts";
import { LogTimeRecorder } from "./dispatch/log_time_recorder.ts";
import type { MessageSource } from "./message_source.ts";
import type { JobRequest, Round } from "./dispatch/round.ts";
import type { ScanBudget } from "./dispatch/scan_budget.ts";
import { SecondLevelSupply } from "../../compat/work_groups/second_level_supply.ts";
import { type CoordinatorLeadership, isTopicDeletedError } from "../leadership.ts";
import { longestLeaseMs, type SharePartition } from "../machine.ts";
import { EMPTY_WORK, ResultTracker } from "./results/result_tracker.ts";
import { OutboxPauses } from "./outbox/outbox_pauses.ts";
import { OutboxSender, type OutboxTransport } from "./outbox/outbox_sender.ts";
import { RestoreWatcher } from "./outbox/restore_watcher.ts";
import { ChildChecks } from "./steps/child_checks.ts";
import { StepTracker } from "./steps/step_tracker.ts";
import { DEFAULT_WORK_SETTINGS } from "./work_rules.ts";
import { checkTables } from "./invariants/tables.ts";
import { WithheldGroupsCheck } from "./invariants/withheld_groups.ts";

export interface WorkGroupCoordinatorOptions extends CoordinatorLeadership {
  readonly messages: MessageSource;
  readonly transport: OutboxTransport;
  readonly scanBudget: ScanBudget;
  /** Returns the feature level of the coordinator partition. */
  readonly level: () => number;
  /**
   * Returns the feature level of the cluster, which the coordinator partition adopts when it writes
   * its next entry.
   */
  readonly clusterLevel: () => number;
  /** Replicates a command, and also returns the log index of its entry. */
  readonly propose: (command: Uint8Array) => Promise<{ index: number; response: Packable }>;
  /** Resolves once it is certain that this broker was still the leader at the time of the call. */
  readonly barrier: () => Promise<unknown>;
  /** Yields the commands that were written between a jump of the clocks and its time step. */
  readonly backdatedCommands: BackdatedDueTimesOptions["backdatedCommands"];
  /** Returns how many bytes of the values of results the disks can take. */
  readonly valueRoomBytes?: () => number;
  /** Called after each round that has been committed, while no other is running. */
  readonly afterRound?: ((coordinator: WorkGroupCoordinator) => void) | undefined;
}

/** Changes that the coordinator or an administrator makes, rather than a worker. */
interface QueuedChange {
  readonly record: (changes: JobChanges) => void;
  readonly resolve: () => void;
  readonly reject: (reason: unknown) => void;
}

interface PendingRequest extends JobRequest {
  /** A key that is equal for requests that the same jobs could satisfy. */
  readonly matchKey: string;
  deadlineMs: number;
  /** Whether the request ends without jobs. */
  isDismissed?: boolean;
  readonly isCancelled: () => boolean;
  readonly resolve: (response: WorkResponse) => void;
  readonly reject: (reason: unknown) => void;
}

/** The interval between checks for due jobs and expired leases. */
const CHECK_INTERVAL_MS = 50;
/**
 * The interval while the coordinator is at rest, which means that no job is running and nothing is
 * about to become due. These checks share one wake-up with the other periodic tasks of the process.
 */
const REST_INTERVAL_MS = 200;
/** A rest may last half as long again, because it ends at a tick that other timers share. */
const LONGEST_REST_MS = 1.5 * REST_INTERVAL_MS;
/** A request that waits this long for jobs allows a rest, and so may time out one rest early. */
const LONG_WAIT_MS = 10_000;
/**
 * After a round with this many requests, the next round first reads pending network input, so that
 * more requests share one entry.
 */
const BUSY_ROUND_REQUESTS = 8;
/** The kinds of changes after which no worker holds the jobs. */
const ENDING_KINDS: ReadonlySet<ChangeKind> = new Set(
  ["finish", "cancel", "retry", "release", "reject", "complete", "suspend"],
);
const SUSPECTS = classesOfQueues("suspect");

export class WorkGroupCoordinator {
  readonly recentDeliveries = new RecentDeliveries();
  readonly recentRequests: RecentRequests;
  readonly registration: GroupRegistration;
  readonly deadLetters: DeadLetters;
  readonly sqs: SqsDispatcher;
  readonly results: ResultTracker;
  readonly steps: StepTracker;
  readonly outbox: OutboxSender;
  readonly pauses: OutboxPauses;
  readonly restores: RestoreWatcher;
  readonly early: EarlyDelivery;
  private readonly childChecks: ChildChecks;
  private readonly workers = new Workers();
  private readonly secondLevelSupply: SecondLevelSupply;
  private readonly thirdLevelSupply: JobSupply;
  /** Reads messages and finds the jobs that can be delivered. It changes only between rounds. */
  private supply: JobSource;
  private withheldGroups: WithheldGroupsCheck | null = null;
  private isRaisingLevel = false;
  /** The requests that no round has processed yet. */
  private readonly newRequests: PendingRequest[] = [];
  private readonly waitingRequests: PendingRequest[] = [];
  private readonly queuedChanges: QueuedChange[] = [];
  private busy = false;
  /** Whether new work has arrived since the last round began. */
  private isRequested = false;
  private scheduled = false;
  private stopped = false;
  private isAtRest = false;
  /** Whether the last round had many requests. */
  private wasBusyRound = false;
  /** Whether the writes of steps left no room for the first request in the last round. */
  private wereRequestsDisplaced = false;
  private readonly leaseExpiry: LeaseExpiry;
  private readonly limits: GroupLimits;
  private readonly backdated: BackdatedDueTimes;
  private readonly logTime: LogTimeRecorder;
  private readonly timeouts: JobTimeouts;
  private readonly checkTimer: PeriodicTask;

  constructor(private readonly options: WorkGroupCoordinatorOptions) {
    const { clock, machine } = options;
    const run = (command: CoordinatorCommand) => this.run(command);
    const { workers } = this;
    const onUnresponsive = (worker: Worker) => this.dismissRequestsOf(worker);
    this.leaseExpiry = new LeaseExpiry({
      ...options,
      run,
      workers,
      onUnresponsive,
      checkIntervalMs: CHECK_INTERVAL_MS,
    });
    this.early = this.newEarlyDelivery();
    this.recentRequests = new RecentRequests(clock);
    this.timeouts = new JobTimeouts({ ...options, workers, onUnresponsive });
    this.backdated = new BackdatedDueTimes(options);
    this.logTime = new LogTimeRecorder(options, () => this.writeEmptyEntry());
    this.results = new ResultTracker({ ...options, run, workers });
    this.steps = new StepTracker({ ...options, workers, schedule: () => this.schedule() });
    const outboxOptions = { ...options, writes: this.steps.writes };
    this.pauses = new OutboxPauses(outboxOptions);
    this.outbox = new OutboxSender({ ...outboxOptions, pauses: this.pauses });
    this.restores = new RestoreWatcher(outboxOptions);
    this.childChecks = new ChildChecks(options);
    this.limits = new GroupLimits({ ...options, onAvailable: () => this.schedule() });
    this.registration = new GroupRegistration({
      ...options,
      run,
      onConfigured: () => {
        this.schedule();
        this.results.waiters.wakeAll();
      },
    });
    const supplyOptions: JobSourceOptions = {
      ...options,
      isAwaited: (group) =>
        this.sqs.isAwaited(group) ||
        this.waitingRequests.some(({ request }) => request.group === group),
      withholdsFreshJobs: (group) =>
        this.early.isOnHold(group.name) || this.steps.limits.withholdsFreshJobs(group),
      startsOnlyChildren: (group) =>
        !this.early.isOnHold(group.name) && this.steps.limits.withholdsFreshJobs(group),
      schedule: () => this.schedule(),
      wake: () => this.wake(),
      onReadFailed: (sharePartition, thrown) => this.onReadFailed(sharePartition, thrown),
    };
    this.supply = this.secondLevelSupply = new SecondLevelSupply(supplyOptions);
    this.thirdLevelSupply = new JobSupply(supplyOptions);
    this.sqs = new SqsDispatcher({
      ...supplyOptions,
      supply: this.thirdLevelSupply,
      limits: this.limits,
      results: this.results,
    });
    this.deadLetters = new DeadLetters({
      ...options,
      run,
      changeInRound: this.changeInRound.bind(this),
    });
    const isBusy = () => machine.hasWork || this.waitingRequests.length > 0;
    const whileBusy = whileNeeded(CHECK_INTERVAL_MS, isBusy);
    const intervalMs = () => this.isAtRest ? REST_INTERVAL_MS : whileBusy();
    this.checkTimer = every(clock, intervalMs, () => this.check());
  }

  private newEarlyDelivery(): EarlyDelivery {
    return new EarlyDelivery({
      ...this.options,
      writeEmptyEntry: () => this.writeEmptyEntry(),
      changeInRound: (record) => this.changeInRound(record),
      scanTo: (sharePartition, offset) =>
        this.catchUp(sharePartition.group, { sharePartition, offset }),
      isAwaited: () =>
        this.waitingRequests.some(({ request, isCancelled }) =>
          this.early.accepts(request) && !isCancelled()
        ),
      schedule: () => this.schedule(),
    });
  }

  /**
   * Stops the coordinator, and rejects pending requests so that workers retry at the next leader.
   */
  stop(): void {
    if (this.stopped) return;
    this.stopped = true;
    this.checkTimer.cancel();
    this.limits.stop();
    this.pauses.stop();
    this.sqs.stop(notLeaderError());
    this.steps.writes.stop(notLeaderError());
    this.results.waiters.wakeAll();
    for (const queue of [this.newRequests, this.waitingRequests, this.queuedChanges]) {
      for (const { reject } of queue.splice(0)) reject(notLeaderError());
    }
  }

  /**
   * Throws an `AssertionError` if the tables or the leader's state are inconsistent. It must be
   * called between two rounds. Returns the number of items that it has examined.
   */
  checkInvariants(): number {
    const { workers, thirdLevelSupply: supply, steps: { limits }, options: { machine } } = this;
    const partitions = supply.currentPartitions();
    workers.checkInvariants();
    for (const { order } of partitions) order?.checkInvariants();
    (this.withheldGroups ??= new WithheldGroupsCheck(machine, limits)).check(partitions);
    return checkTables(machine);
  }

  /** Throws `not_leader` if this coordinator has stopped. */
  requireRunning(): void {
    if (this.stopped) throw notLeaderError();
  }

  /** Resolves when the tables show every change that was acknowledged before this call. */
  async confirmLeadership(): Promise<void> {
    await this.options.barrier();
  }

  /** Changes jobs of one share partition. Resolves when the change is committed. */
  changeJobs(
    { number: sharePartition }: SharePartition,
    kind: ChangeKind,
    from: number,
    to: number,
    details: Partial<Change> = {},
  ): Promise<void> {
    return this.changeInRound((changes) => changes.add(sharePartition, kind, from, to, details));
  }

  /**
   * Calls `record` at the start of the next round, when the tables show all earlier rounds. Resolves
   * when the changes that it has added are committed. `record` must not throw.
   */
  changeInRound(record: (changes: JobChanges) => void): Promise<void> {
    if (this.stopped) return Promise.reject(notLeaderError());
    return new Promise((resolve, reject) => {
      this.queuedChanges.push({ record, resolve, reject });
      this.schedule();
    });
  }

  /**
   * Waits briefly until the tables of a group cover the messages that were acknowledged before this
   * call, unless a long backlog remains to be scanned. With `job`, it waits only for that job, even
   * behind a backlog. Returns false if a scan that it waited for has not caught up.
   */
  async catchUp(
    name: string,
    job?: { readonly sharePartition: SharePartition; readonly offset: number },
  ): Promise<boolean> {
    this.wake();
    await this.raiseLevel();
    const group = this.options.machine.group(name);
    if (group === undefined || this.options.level() < JOB_SCAN_LEVEL || this.stopped) return true;
    const sharePartitions = job ? [job.sharePartition] : [...group.sharePartitions.values()];
    return await this.thirdLevelSupply.catchUp(group, sharePartitions, job?.offset ?? null);
  }

  /** Returns the counts of an existing group as they are now. See also {@link catchUp}. */
  countsOf(name: string): GroupJobCounts {
    const { createdAtMs, sharePartitions } = this.options.machine.group(name)!;
    const nowMs = this.options.logTimeMs();
    const counted = [...sharePartitions.values()].map((sharePartition) => ({
      ...sharePartition,
      endOffset: this.thirdLevelSupply.endOffsetOf(sharePartition),
    }));
    const counts = jobCounts(counted, nowMs, createdAtMs);
    const partitions = counted.map((one) => ({
      topic: one.topic,
      partition: one.partition,
      isFull: one.table.isFull,
      counts: counted.length === 1 ? counts : jobCounts([one], nowMs, createdAtMs),
    }));
    return { counts, partitions };
  }

  /**
   * Puts the dead jobs of a group back in the queue (`revive`) or discards them (`drop`). A job is
   * dead if it was rejected or has used up its retries. Resolves with the number of those jobs.
   */
  async resolveDead(group: string, operation: "revive" | "drop"): Promise<number> {
    const dropKind = this.options.level() >= JOB_MANAGEMENT_LEVEL ? "cancel" : "finish";
    const kind = operation === "revive" ? "revive" : dropKind;
    let count = 0;
    await this.changeInRound((changes) => {
      for (const { number, table } of this.options.machine.sharePartitionsOf(group)) {
        for (const jobs of table.listIn(["dead"])) {
          changes.add(number, kind, jobs.from, jobs.to);
          count += jobs.to - jobs.from;
          if (kind !== "revive" || this.options.level() < JOB_SCAN_LEVEL) continue;
          blockRevived(this.options.machine.group(group)!.settings, number, jobs, changes);
        }
      }
    });
    return count;
  }

  /** Deletes a group and its progress. Returns whether it existed. */
  async delete(group: string, timeoutMs = Infinity): Promise<boolean> {
    await this.prepareRemoval(
      "delete",
      group,
      this.options.machine.sharePartitionsOf(group),
      timeoutMs,
    );
    const existed = this.options.machine.group(group) !== undefined;
    if (existed) await this.run({ kind: "delete_group", group });
    this.registration.forget(group);
    this.limits.forget(group);
    this.leaseExpiry.forget(group);
    this.results.forget(group);
    return existed;
  }

  /**
   * Resolves when some share partitions of a group may be deleted or reset, which forgets their dead
   * jobs. Rejects if the group has workers, or if dead letters would be lost. `timeoutMs` is
   * the timeout of the request.
   */
  async prepareRemoval(
    operation: string,
    group: string,
    sharePartitions: readonly SharePartition[],
    timeoutMs: number,
  ): Promise<void> {
    const hold = this.early.briefEndOfHold(group, `${operation} work group ${group}`);
    if (hold !== null) await hold;
    this.requireIdle(operation, group);
    if (operation === "reset") this.steps.requireNoBegunJobs(group, sharePartitions);
    const unsent = await this.deadLetters.flush(sharePartitions);
    const obstacle = unsent.find(({ state }) => state !== "missing");
    if (obstacle) throw unsentLettersError(`${operation} work group ${group}`, obstacle, timeoutMs);
    this.requireIdle(operation, group);
    for (const { count, reason } of unsent) {
      this.options.marks?.reach("unsent_letters_discarded");
      this.options.logger.warn("Discarding dead jobs that have no dead letter", {
        group,
        count,
        reason,
      });
    }
  }

  /**
   * Throws if workers of the group are running jobs or waiting for jobs. After the group is deleted
   * or reset, such workers would run all finished jobs again.
   */
  private requireIdle(operation: string, group: string): void {
    const isWaitingForJobs = ({ worker, isCancelled }: PendingRequest) =>
      worker.group === group && !worker.hasLeft && !isCancelled();
    const hasJobs = this.workers.of(group).some(({ jobs }) => jobs.size > 0);
    const isPolled = this.sqs.isAwaited(group);
    if (!hasJobs && !isPolled && !this.waitingRequests.some(isWaitingForJobs)) return;
    const reason =
      "stop its workers first. A dead worker counts as running until its lease expires";
    throw new TrilogError("group_not_empty", `Cannot ${operation} work group ${group}: ${reason}`);
  }

  /** Ends the waits of the cancelled requests, such as those whose permission has been revoked. */
  endCancelledRequests(): void {
    const cancelled = this.waitingRequests.filter(({ isCancelled }) => isCancelled());
    for (const pending of cancelled) pending.deadlineMs = 0;
    if (cancelled.length > 0) this.schedule();
  }

  /** Resumes the frequent checks, because something may have given the coordinator work. */
  wake(): void {
    if (this.isAtRest) this.leaseExpiry.endRest();
    this.isAtRest = false;
    this.checkTimer.reschedule();
  }

  /**
   * Returns the live workers of a group, with the jobs that they hold. An idle worker may wait for
   * jobs for longer than a lease, and is live for as long as it waits.
   */
  workersOf(group: string): readonly Worker[] {
    const live = new Map(this.workers.of(group).map((worker) => [worker.id, worker]));
    for (const { worker, isCancelled } of this.waitingRequests) {
      if (worker.group !== group || live.has(worker.id) || worker.hasLeft) continue;
      if (!isCancelled()) live.set(worker.id, worker);
    }
    return [...live.values()];
  }

  /**
   * Handles a worker's request. `isCancelled` returns whether the worker has stopped waiting for the
   * response.
   */
  async work(
    request: WorkRequest,
    host: string,
    isCancelled: () => boolean = () => false,
  ): Promise<WorkResponse> {
    const { group, worker: id, client, sequence } = request;
    const nowMs = this.options.clock.monotonicMs();
    const key = workerKeyOf(group, id);
    const worker = this.workers.recordContact(
      key,
      nowMs,
      () => this.waitingWorker(key) ?? new Worker(id, group, client, host, request.acceptsEarly),
    );
    const highestSequence = worker.sequenceReaching(request);
    if (sequence > 0 && worker.lastResponse?.sequence === sequence) {
      this.options.marks?.reach("work_request_repeated");
      const cached = await worker.lastResponse.response;
      // Since that response, its jobs may have been released, and the lease may have been shortened.
      const jobs = cached.jobs.filter((job) =>
        this.workers.leaseOf(job)?.delivery === job.delivery
      );
      return { ...cached, jobs, leaseMs: this.announceLease(worker), highestSequence };
    }
    worker.recordSequence(request);
    const response = this.enqueueRequest(this.results.validated(request), worker, isCancelled);
    if (sequence > 0 && request.maxJobs > 0 && !worker.hasSuperseded(request)) {
      worker.lastResponse = { sequence, response };
    }
    try {
      return highestSequence === 0 ? await response : { ...await response, highestSequence };
    } catch (thrown) {
      // A failed response is not cached, so a retry is processed again.
      if (worker.lastResponse?.response === response) worker.lastResponse = null;
      throw thrown;
    }
  }

  /** Finds a worker that was removed because its request has waited for longer than a lease. */
  private waitingWorker(key: string): Worker | undefined {
    return this.waitingRequests.find(({ worker }) => worker.key === key && !worker.hasLeft)?.worker;
  }

  private async enqueueRequest(
    request: WorkRequest,
    worker: Worker,
    isCancelled: () => boolean,
  ): Promise<WorkResponse> {
    const count = countFittingResults(request.results);
    if (count < request.results.length) {
      // The errors and values do not fit into one entry, so the first outcomes are reported separately.
      this.options.marks?.reach("outcomes_split");
      const first = {
        results: request.results.slice(0, count),
        sequence: 0,
        maxJobs: 0,
        leased: null,
      };
      const { dead } = await this.enqueueRequest({ ...request, ...first }, worker, isCancelled);
      const remainder = { ...request, results: request.results.slice(count) };
      const response = await this.enqueueRequest(remainder, worker, isCancelled);
      return {
        ...response,
        dead: dead === null ? response.dead : [...dead, ...response.dead ?? []],
      };
    }
    await this.registration.prepare(request);
    this.steps.requireSupport(request);
    const unrecorded = this.early.unrecorded(request);
    if (unrecorded.length > 0) await this.adopt(worker, unrecorded);
    if (request.maxJobs > 0 && this.early.accepts(request)) void this.early.keepConfirmed();
    if (!this.isAtRest || request.maxWaitMs < LONG_WAIT_MS) this.wake();
    if (this.stopped) throw notLeaderError();
    return await new Promise<WorkResponse>((resolve, reject) => {
      const deadlineMs = this.options.clock.monotonicMs() + request.maxWaitMs;
      const { group, topics, partitionRefs } = request;
      if (request.maxJobs > 0) this.recentRequests.record(group);
      const matchKey = request.maxJobs > 0 ? JSON.stringify([group, topics, partitionRefs]) : "";
      this.newRequests.push({
        request,
        matchKey,
        worker,
        deadlineMs,
        isCancelled,
        jobs: [],
        bytes: 0,
        resolve,
        reject,
      });
      this.schedule();
    });
  }

  /** Records the early deliveries whose entry was lost, and gives their leases to the worker. */
  private async adopt(worker: Worker, deliveries: readonly Delivery[]): Promise<void> {
    const adopted = await this.early.adopt(worker.group, deliveries);
    const sinceMs = this.options.clock.monotonicMs();
    const leaseMs = this.leaseMsOf(worker.group);
    if (adopted.length > 0) this.options.marks?.reach("early_delivery_adopted");
    this.workers.assign(worker, adopted, { sinceMs, sequence: 0, leaseMs });
  }

  private async run(command: CoordinatorCommand): Promise<number> {
    const { propose, term } = this.options;
    const hold = command.kind === "set_group" ? this.early.endOfHold(command.group) : null;
    if (hold !== null) await hold;
    return await this.early.observe(async () => {
      const { index, response } = await propose(encodeCommand(command, term));
      if (response !== true) throw notLeaderError();
      return index;
    });
  }

  private schedule(): void {
    this.isRequested = true;
    if (this.busy || this.scheduled || this.stopped) return;
    this.scheduled = true;
    this.options.clock.nextTurn(() => {
      this.scheduled = false;
      void this.runRound();
    }, this.wasBusyRound);
  }

  private async runRound(): Promise<void> {
    if (this.busy || this.stopped) return;
    this.busy = true;
    const { writes } = this.steps;
    const writeBytes = this.wereRequestsDisplaced ? 0 : writes.nextBytes;
    const requests = this.newRequests.splice(0, countFitting(this.newRequests, writeBytes));
    this.wereRequestsDisplaced = requests.length === 0 && this.newRequests.length > 0;
    this.wasBusyRound = requests.length >= BUSY_ROUND_REQUESTS;
    const queuedChanges = this.queuedChanges.splice(0);
    this.followLevel();
    const changes = new JobChanges();
    const { time, marks, machine: { limits } } = this.options;
    const round = { changes, nowMs: this.options.logTimeMs(), time, limits, marks };
    const isPostponing = this.backdated.collect(round);
    if (writeBytes > 0) writes.collect(round);
    this.isRequested = isPostponing || this.newRequests.length > 0 || !writes.isEmpty;
    for (const { record } of queuedChanges) record(changes);
    for (const pending of requests) {
      this.collectOutcomes(pending, changes);
      this.releaseUndelivered(pending, changes);
    }
    this.leaseExpiry.collect(changes);
    this.timeouts.collect(changes);
    this.waitingRequests.push(...requests.filter(({ request }) => request.maxJobs > 0));
    // A queued change may cancel a job that the same round delivers.
    if (!isPostponing) {
      this.deliver(round, queuedChanges.length === 0 ? this.early.availableId() : 0);
    }
    try {
      const failures = this.options.level() >= JOB_ERRORS_LEVEL ? changes.failures.encode() : null;
      const receives = this.sqs.servedReceives();
      const details = {
        failures,
        receives,
        results: changes.results.encode(),
        steps: changes.steps.encode(),
      };
      const index = changes.isEmpty
        ? 0
        : await this.run({ kind: "work", sharePartitions: changes.encode(), ...details });
      // Only the leader may renew leases. A round that writes no entry has not confirmed the
      // leadership, so it needs a read barrier.
      if (changes.isEmpty && requests.some(mentionsJobs)) await this.options.barrier();
      else if (changes.isEmpty && this.sqs.hasJudgedReceipts) await this.options.barrier();
      this.early.endRound(true);
      this.steps.onCommitted(changes);
      this.onCommitted(changes);
      this.sqs.onCommitted();
      for (const { resolve } of queuedChanges) resolve();
      this.respondToAll(requests, index);
      this.supply.onCommitted(changes);
      this.results.waiters.onCommitted(changes);
      this.outbox.check();
      // The tables of a deposed leader may already show the entries of its successor.
      if (this.options.afterRound && !this.options.isOver()) this.options.afterRound(this);
    } catch (thrown) {
      for (const { reject } of queuedChanges) reject(thrown);
      writes.onFailed(thrown);
      this.backdated.reset();
      this.onReplicationFailed(requests, thrown);
    } finally {
      this.busy = false;
    }
    if (!changes.isEmpty) this.wake();
    if (this.isRequested) this.schedule();
  }

  /**
   * Turns the outcomes that a worker reports into changes, but only for the topics that its request
   * names.
   */
  private collectOutcomes({ request, worker }: PendingRequest, changes: JobChanges): void {
    const { group, topics, results } = request;
    const existing = this.options.machine.group(group);
    if (existing === undefined || results.length === 0) return;
    const subscribed = [...existing.sharePartitions.values()].filter(({ topic }) =>
      topics.includes(topic)
    );
    const sharePartitions = new Map(
      subscribed.map((sharePartition) => [sharePartition.number, sharePartition]),
    );
    const nowMs = this.options.logTimeMs();
    const hasSuspects = this.options.level() >= SUSPECT_JOBS_LEVEL;
    for (const reported of results) {
      const { sharePartition: number, offset, delivery } = reported;
      const job = sharePartitions.get(number)?.table.at(offset) ?? null;
      const { settings } = existing;
      const result = hasSuspects ? resolveAbandoned(reported, job, settings, changes) : reported;
      const { outcome, delayMs } = result;
      const change = changeForOutcome(outcome, job, delivery, {
        settings,
        nowMs,
        delayMs,
      });
      if (change === null) continue;
      changes.add(number, change.kind, offset, offset + 1, change);
      changes.failures.addResult(result, worker);
      if (outcome === "done") this.results.addCompletion(group, result, changes);
      const messages = change.kind === "complete" ? result.completion?.messages : null;
      if (messages) {
        changes.steps.add("sent", { sharePartition: number, offset, delivery, messages });
      }
    }
  }

  /**
   * Releases the jobs of a response that never reached the worker. These jobs are assigned to the
   * worker, but are missing from the list of running jobs in its request.
   */
  private releaseUndelivered({ request, worker }: PendingRequest, changes: JobChanges): void {
    const { leased, results, sequence } = request;
    if (leased === null || sequence === 0) return;
    const keyOf = (job: Delivery) => `${job.sharePartition}/${job.offset}/${job.delivery}`;
    const reported = new Set([...leased, ...results].map(keyOf));
    for (const job of worker.jobs) {
      // An earlier coordinator may have delivered a job in response to any request up to the latest.
      const isEarlier = job.sequence > 0 ? job.sequence < sequence : !worker.hasSuperseded(request);
      if (!isEarlier || reported.has(keyOf(job))) continue;
      this.options.marks?.reach("undelivered_job_released");
      const { sharePartition, offset, delivery } = job;
      changes.add(sharePartition, "release", offset, offset + 1, { delivery });
    }
  }

  /**
   * Ends the waiting requests of a worker that may be dead or blocked. They would otherwise receive
   * the jobs that it has just lost. A worker that can start jobs sends a new request.
   */
  private dismissRequestsOf({ key }: Worker): void {
    for (const pending of this.waitingRequests) {
      if (pending.worker.key === key) dismiss(pending);
    }
  }

  private deliver(round: Round, earlyId: number): void {
    this.serveWaitingRequests(round, earlyId);
    this.sqs.serve(round);
    this.supply.endRound(round);
    if (earlyId > 0 && !round.changes.isEmpty) this.respondEarly(earlyId);
  }

  private serveWaitingRequests(round: Round, earlyId: number): void {
    // Hundreds of workers may wait for one message. If a request finds no job, the other requests
    // with the same `matchKey` are therefore skipped.
    const exhaustedMatchKeys = new Set<string>();
    this.limits.beginRound();
    for (const pending of this.waitingRequests) {
      const { matchKey, worker, request, jobs } = pending;
      if (worker.hasSuperseded(request)) dismiss(pending);
      if (exhaustedMatchKeys.has(matchKey) || pending.isCancelled() || worker.hasLeft) continue;
      if (pending.isDismissed) continue;
      pending.earlyId = earlyId > 0 && this.early.accepts(request) ? earlyId : 0;
      const isJobWithheld = this.assignJobs(pending, round);
      if (jobs.length === 0 && !isJobWithheld) exhaustedMatchKeys.add(matchKey);
      // Suspects (see `job_picker.ts`) are never prefetched. A request that only prefetches is
      // therefore answered at once, and the response tells the worker to stop prefetching.
      if (isJobWithheld && request.immediate === 0 && worker.mayPrefetch) pending.deadlineMs = 0;
    }
  }

  /** Returns whether a job was withheld that another worker could get. */
  private assignJobs(pending: PendingRequest, round: Round): boolean {
    const { group: name, maxJobs, immediate } = pending.request;
    const group = this.options.machine.group(name);
    if (group === undefined) return false;
    const wanted = mayPrefetch(group.settings) ? maxJobs : Math.min(maxJobs, immediate ?? maxJobs);
    if (wanted === 0 || (group.settings.steps && !pending.request.knowsSteps)) return true;
    const stepAllowance = this.steps.limits.allowance(group, round);
    if (stepAllowance === 0) this.options.marks?.reach("deliveries_held_back");
    const allowed = Math.min(wanted, this.limits.allowance(group), stepAllowance);
    const isJobWithheld = allowed > 0 && this.supply.assign(group, pending, allowed, round);
    this.limits.recordDeliveries(group, pending.jobs.length);
    if (stepAllowance === 1 && pending.jobs.length > 0) {
      this.steps.limits.recordDelivery(group, round);
    }
    this.results.addDeliveries(name, pending.jobs, round);
    return isJobWithheld;
  }

  /** Switches to the supply of feature level 3 once the log has that level. */
  private followLevel(): void {
    if (this.supply === this.thirdLevelSupply || this.options.level() < JOB_SCAN_LEVEL) return;
    this.thirdLevelSupply.noteRise();
    this.secondLevelSupply.clear();
    this.supply = this.thirdLevelSupply;
  }

  /**
   * Writes an empty entry if this partition is behind a cluster at feature level 3 or higher. A
   * partition raises its level only before an entry, and a group without workers writes none.
   */
  async raiseLevel(): Promise<void> {
    const { level, clusterLevel } = this.options;
    if (level() >= clusterLevel() || clusterLevel() < JOB_SCAN_LEVEL) return;
    this.isRaisingLevel = true;
    await this.writeEmptyEntry();
    this.isRaisingLevel = false;
  }

  /** A failure is ignored, because a later check writes the entry again. */
  private async writeEmptyEntry(): Promise<void> {
    await this.run(EMPTY_WORK).catch(() => {});
  }

  private onReadFailed(sharePartition: SharePartition, thrown: unknown): void {
    const reason = toTrilogError(thrown).message;
    if (!isTopicDeletedError(thrown)) {
      this.options.logger.debug("Cannot read the messages of jobs yet", { reason });
    } else this.run({ kind: "forget", raftGroupIds: [sharePartition.raftGroupId] }).catch(() => {});
  }

  /** Updates the in-memory state after the changes have been committed. */
  private onCommitted(changes: JobChanges): void {
    if (!changes.isEmpty) this.limits.onCommitted();
    for (const [sharePartition, list] of changes.sharePartitions) {
      for (const { kind, from, to } of list) {
        if (kind === "cancel") {
          for (const [worker, job] of this.workers.leasedIn(sharePartition, from, to)) {
            this.limits.recordCancellation(worker, job);
          }
        }
        if (ENDING_KINDS.has(kind)) this.workers.unassignRange(sharePartition, from, to);
      }
    }
  }

  /** Responds to the requests whose jobs may all be sent before the round's entry is committed. */
  private respondEarly(earlyId: number): void {
    const isEarly = ({ jobs }: PendingRequest) =>
      jobs.length > 0 && jobs.every(({ delivery }) => delivery === earlyId);
    if (!this.waitingRequests.some(isEarly)) return;
    this.early.recordSent(earlyId);
    const nowMs = this.options.clock.monotonicMs();
    for (const pending of this.waitingRequests.splice(0)) {
      if (!isEarly(pending)) {
        this.waitingRequests.push(pending);
        continue;
      }
      for (const job of pending.jobs) job.attempt = 1;
      this.recordDeliveries(pending, nowMs);
      this.finish(pending, nowMs, true);
    }
  }

  private recordDeliveries({ request, worker, jobs }: PendingRequest, sinceMs: number): void {
    const wallMs = this.options.clock.wallMs();
    for (const job of jobs) this.recentDeliveries.record(job, worker, wallMs);
    const leaseMs = this.leaseMsOf(request.group);
    this.workers.assign(worker, jobs, { sinceMs, sequence: request.sequence, leaseMs });
  }

  /**
   * Responds to all requests that are complete. `index` is the log index of the entry that
   * delivered the jobs.
   */
  private respondToAll(requests: readonly PendingRequest[], index: number): void {
    const nowMs = this.options.clock.monotonicMs();
    for (const { request } of requests) this.limits.recordEnded(request.group, request.results);
    for (const pending of requests) if (pending.request.maxJobs === 0) this.finish(pending, nowMs);
    for (const pending of this.waitingRequests.splice(0)) {
      if (pending.jobs.length === 0 && nowMs < pending.deadlineMs) {
        this.waitingRequests.push(pending);
        continue;
      }
      const { request: { group }, jobs } = pending;
      for (const job of jobs.splice(0)) {
        const owner = this.options.machine.sharePartition(job.sharePartition);
        const existing = owner?.table.at(job.offset);
        job.delivery ||= index;
        // An earlier entry that appeared to have failed may already have delivered this job.
        if (existing?.state !== "leased" || existing.deliveryId !== job.delivery) continue;
        job.attempt = existing.attempts;
        job.steps = this.steps.deliveredSteps(group, job);
        jobs.push(job);
      }
      this.recordDeliveries(pending, nowMs);
      if (jobs.length > 0 || nowMs >= pending.deadlineMs) this.finish(pending, nowMs);
      else this.waitingRequests.push(pending);
    }
  }

  private finish(pending: PendingRequest, nowMs: number, isEarly = false): void {
    const { request, worker, jobs, resolve } = pending;
    const { group, leased, sequence } = request;
    const sharePartitions = this.options.machine.sharePartitionsOf(group);
    const lost = (leased ?? []).filter((reportedJob) => {
      const sharePartition = sharePartitions.find(({ number }) =>
        number === reportedJob.sharePartition
      );
      const job = sharePartition?.table.at(reportedJob.offset);
      const isCurrentDelivery = job?.state === "leased" && job.deliveryId === reportedJob.delivery;
      // Permissions are checked only for the request's topics, and delivery ids can be guessed.
      const mayHold = isCurrentDelivery && request.topics.includes(sharePartition!.topic);
      if (mayHold && !this.workers.isLeased(reportedJob)) {
        const leaseMs = longestLeaseMs(this.options.machine.group(group)!);
        this.options.marks?.reach("running_job_reclaimed");
        this.workers.assign(worker, [reportedJob], { sinceMs: nowMs, sequence: 0, leaseMs });
      }
      return !isCurrentDelivery;
    });
    this.limits.recordEnded(group, lost);
    this.results.recordProgress(worker, request);
    if (worker.leavesWith(request) && worker.jobs.size === 0) this.workers.markLeft(worker);
    // Only a request with sequence number 0 renews the jobs in `leased`. A request for new jobs
    // lists them only so that lost responses can be detected.
    const leaseMs = this.announceLease(worker, sequence === 0 ? leased ?? [] : []);
    // Suspects go only to workers that start them at once.
    const settings = this.options.machine.group(group)?.settings ?? DEFAULT_WORK_SETTINGS;
    worker.mayPrefetch = mayPrefetch(settings) && sharePartitions.every(({ table }) => {
      const dueAtMs = table.earliestMs(SUSPECTS);
      // Reading the log time takes several clocks, which is too slow for every response.
      return dueAtMs === Infinity || dueAtMs > this.options.logTimeMs();
    });
    resolve({
      jobs,
      leaseMs,
      lost,
      timeoutMs: settings.timeoutMs,
      mayPrefetch: worker.mayPrefetch,
      retries: settings.retries,
      keepsResults: (settings.keepResultsMs ?? 0) > 0,
      dead: this.results.deadAmong(request),
      refused: null,
      isEarly,
      highestSequence: 0,
    });
  }

  /** Returns the lease length for a response, and records that the worker has received it. */
  private announceLease({ key, group }: Worker, renewed: readonly Delivery[] = []): number {
    const leaseMs = this.leaseMsOf(group);
    this.workers.recordLeaseLength(key, leaseMs, renewed);
    return leaseMs;
  }

  private leaseMsOf(group: string): number {
    return (this.options.machine.group(group)?.settings ?? DEFAULT_WORK_SETTINGS).leaseMs;
  }

  /**
   * Handles a failure to replicate an entry. The supply of jobs is discarded, because the entry may
   * have been committed or may be committed later.
   */
  private onReplicationFailed(requests: readonly PendingRequest[], thrown: unknown): void {
    this.supply.clear();
    this.options.marks?.reach("round_failed");
    this.leaseExpiry.recordFailedProposal();
    this.sqs.onFailed(thrown);
    this.results.waiters.wakeAll();
    for (const { reject } of [...requests, ...this.waitingRequests.splice(0)]) reject(thrown);
    // A new request may report an early delivery of that entry, which only its retry would adopt.
    if (this.early.endRound(false)) this.newRequests.splice(0).forEach((one) => one.reject(thrown));
  }

  private check(): void {
    if (this.options.isOver()) return this.stop();
    this.deadLetters.check();
    this.limits.check();
    this.logTime.check();
    if (this.backdated.isPending) this.schedule();
    this.results.check();
    this.outbox.check();
    this.restores.check();
    this.childChecks.check();
    if (!this.isRaisingLevel) void this.raiseLevel();
    if (!this.busy) this.followLevel();
    if (this.isAtRest) this.leaseExpiry.endRest();
    const isSupplyAtRest = this.supply.check(REST_INTERVAL_MS);
    this.sqs.check();
    this.isAtRest = isSupplyAtRest && !this.deadLetters.hasWork && this.sqs.isAtRest &&
      !this.workers.holdJobs && this.options.machine.outbox.isEmpty &&
      this.waitingRequests.every(({ request }) => request.maxWaitMs >= LONG_WAIT_MS);
    const nowMs = this.options.clock.monotonicMs();
    if (this.isAtRest) this.shortenWaits(nowMs);
    const hasTimedOutRequest = this.waitingRequests.some(({ deadlineMs }) => deadlineMs <= nowMs);
    if (this.leaseExpiry.check() || this.timeouts.check() || hasTimedOutRequest) this.schedule();
  }

  /**
   * Ends the waits that would time out during the next rest. A client would take a late response for
   * a slow leader, and would then be slower to detect one that hangs.
   */
  private shortenWaits(nowMs: number): void {
    for (const pending of this.waitingRequests) {
      if (pending.deadlineMs <= nowMs + LONGEST_REST_MS) pending.deadlineMs = nowMs;
    }
  }
}

function dismiss(pending: PendingRequest): void {
  pending.isDismissed = true;
  pending.deadlineMs = 0;
}

function mentionsJobs({ request: { leased, results } }: PendingRequest): boolean {
  return results.length + (leased?.length ?? 0) > 0;
}

function notLeaderError(): TrilogError {
  const message = "Cannot deliver jobs: another broker is now the group's coordinator";
  return new TrilogError("not_leader", message);
}
