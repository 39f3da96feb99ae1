/**
 * This module runs the coordinators of the coordinator partitions that this broker leads, and
 * routes requests to them. For each Raft term as leader it starts an offset manager, a group
 * coordinator and a transaction coordinator. It starts a work group coordinator only if the
 * partition has work groups or receives a request about one.
 */

import { type Clock, type Timer, withWallTime } from "../../../base/clock.ts";
import { errorToWire, toTrilogError, TrilogError } from "../../../base/errors.ts";
import {
  ADDED_PARTITIONS_LEVEL,
  GROUP_TOPICS_LEVEL,
  JOB_SCAN_LEVEL,
} from "../../../base/levels.ts";
import type { Logger } from "../../../base/logger.ts";
import type { MetricFamily } from "../../../base/metrics.ts";
import { every } from "../../../base/periodic.ts";
import { backdatedCommands } from "../../../consensus/multiraft/backdated_entries.ts";
import type { Call } from "../../../consensus/net/rpc.ts";
import type { Access } from "../../access/access.ts";
import { effectiveCall } from "../../access/delegation.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import type { Client } from "../../client/client.ts";
import {
  WorkGroupCoordinator,
  type WorkGroupCoordinatorOptions,
} from "../work_groups/coordinator.ts";
import type { GroupMachine } from "../machine.ts";
import { MembershipService } from "../consumer_groups/membership_service.ts";
import { OffsetManager } from "../consumer_groups/offset_manager.ts";
import { serveSchedules } from "../schedules/schedule_service.ts";
import { scheduleFamilies } from "../schedules/schedule_metrics.ts";
import { Scheduler } from "../schedules/scheduler.ts";
import { SqsService } from "../sqs_queues/sqs_service.ts";
import { TransactionCoordinator } from "../transactions/coordinator.ts";
import { AUDITED_METHODS } from "../consumer_groups/context.ts";
import { JobMetrics, workFamilies } from "../work_groups/job_metrics.ts";
import { stepFamilies } from "../work_groups/steps/step_metrics.ts";
import { resultFamilies } from "../work_groups/results/result_metrics.ts";
import { ScanBudget } from "../work_groups/dispatch/scan_budget.ts";
import { hasSteps } from "../work_groups/steps/step_context.ts";
import { requireNotWorkGroup } from "../work_groups/work_rules.ts";
import { lookUpOffset } from "../consumer_groups/state/offset_tables.ts";
import {
  changeOffsetsMethod,
  closeTransactionsMethod,
  coordinatorOffsetMethod,
  coordinatorOffsetsMethod,
  deadJobsMethod,
  deadLetterLagMethod,
  deleteWorkMethod,
  describeWorkMethod,
  type EndedTransaction,
  exportOffsetsMethod,
  finishedOffsetMethod,
  finishedRangesMethod,
  flushDeadLettersMethod,
  groupOffsetsMethod,
  groupRequestMethod,
  identifiedWorkMethod,
  jobCountsMethod,
  listJobCountsMethod,
  listWorkMethod,
  type Method,
  noSuchWorkGroup,
  type PartitionRef,
  type RequestOf,
  resetWorkMethod,
  type ResponseOf,
  restoreSharePartitionMethod,
  saveJobsMethod,
  saveSharePartitionMethod,
  traceJobMethod,
  UNCHANGED_SETTINGS,
  workMethod,
  type WorkRequest,
  type WorkResponse,
} from "../../protocol/mod.ts";
import { type AllowedCallers, type Handlers, hasLoginEnded, serve } from "../../protocol/calls.ts";
import { encodeCommand, groupResponse, type OffsetCommand } from "../../partition/commands.ts";
import { requireClusterLevel } from "../../replica/cluster_level.ts";
import { type GroupOffsets, offsetMethods } from "./offset_service.ts";
import { verifyPartition } from "./transaction_status.ts";
import type { StoredOffsetTables } from "./offset_cleaning.ts";
import { jobsPage, omitsResults, serveCoordinatorBackups } from "./backup_service.ts";
import { followAllTopics } from "./added_partitions.ts";
import { serveJobs } from "./job_service.ts";
import { outboxTransport } from "./outbox_transport.ts";
import { SentMessages } from "./sent_messages.ts";
import { serveStepBackups } from "./step_backup_service.ts";
import { serveSteps } from "./step_service.ts";
import { serveTransactions } from "./transaction_service.ts";
import {
  describeWorkGroup,
  offsetsInPartitions,
  restoreSharePartition,
  saveSharePartition,
  traceJob,
} from "./work_service.ts";
import { finishedRangesPage } from "./finished_ranges.ts";
import { countJobs, listJobCounts } from "./job_count_service.ts";
import { QueueMessages } from "./queue_messages.ts";
import type { CoordinatorPartition } from "./coordinator_partition.ts";
import { QueueGroupGuard } from "../sqs_queues/queue_group_guard.ts";
import { roomForResults, withSpaceForReports } from "./step_space.ts";
import { GroupChangeLock, WorkPermissions } from "./work_permissions.ts";
import { partitionLabel } from "../../protocol/partition_label.ts";
import type { ServerLimits } from "../../../base/server_limits.ts";
import type { Marks } from "../../../base/marks.ts";

export interface CoordinatorServiceOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly marks?: Marks | undefined;
  readonly access: Access;
  readonly queue: Client;
  readonly rpc: Handlers<Call>;
  readonly limits: ServerLimits;
  readonly afterRound?: WorkGroupCoordinatorOptions["afterRound"];
  /** Returns the cluster's feature level, or null if it is not known yet. */
  readonly clusterLevel: () => number | null;
  /** Returns the coordinator partitions that have a replica on this broker. */
  readonly coordinatorPartitions: () => Iterable<CoordinatorPartition>;
  /**
   * Returns the coordinator partition that a request addresses. Throws `unknown_group` if this
   * broker has no replica of it.
   */
  readonly coordinatorPartition: (raftGroupId: string, epoch: number) => CoordinatorPartition;
}

const REQUEST_MS = 5_000;
const CLOSE_MS = 2_500;
/** The interval between checks for leaderships that have begun or ended. */
const CHECK_INTERVAL_MS = 200;
/** The interval between checks for partitions that work groups do not have yet. */
const TOPIC_CHECK_INTERVAL_MS = 2_000;

/** The coordinators of one coordinator partition during one term as its leader. */
interface Leadership {
  readonly term: number;
  readonly offsetManager: OffsetManager;
  readonly groupCoordinator: MembershipService;
  readonly transactions: TransactionCoordinator;
  readonly scheduler: Scheduler;
  /** The work group coordinator. It is null until there is a work group or a request about one. */
  work: WorkGroupCoordinator | null;
}

export class CoordinatorService {
  private readonly leaderships = new Map<CoordinatorPartition, Leadership>();
  private readonly checkTimer: Timer;
  private nextTopicCheckMs = 0;
  private readonly scanBudget: ScanBudget;
  private readonly jobMetrics: JobMetrics;
  private readonly sqs: SqsService;
  private readonly queueGroups: QueueGroupGuard;
  private readonly sentMessages: SentMessages;
  private readonly changeLock: GroupChangeLock;
  private usersVersion = 0;

  constructor(private readonly options: CoordinatorServiceOptions) {
    this.scanBudget = new ScanBudget(options.clock);
    this.jobMetrics = new JobMetrics(options.clock);
    this.queueGroups = new QueueGroupGuard(options);
    this.sentMessages = new SentMessages(options);
    this.changeLock = new GroupChangeLock(options.access);
    this.sqs = new SqsService({
      ...options,
      handle: this.handle.bind(this),
      coordinatorOf: (coordinatorPartition) => this.coordinator(coordinatorPartition),
    });
    this.checkTimer = every(options.clock, CHECK_INTERVAL_MS, () => this.checkLeaderships());
  }

  serve(): void {
    const { access, queue } = this.options;
    this.serveWork();
    this.serveJobCounts();
    this.sqs.serve();
    this.handle(groupRequestMethod, (coordinatorPartition, { method, request, asker }, call) => {
      if (call.principal.kind !== "peer" && AUDITED_METHODS.has(method)) {
        const reason = "the request must be sent to a manager, which records it in the audit log";
        throw new TrilogError("unauthorized", `Cannot serve ${method}: ${reason}`);
      }
      const delegatedCall = effectiveCall(call, asker, method);
      return this.leadership(coordinatorPartition).then(({ groupCoordinator }) =>
        groupCoordinator.handleRequest(method, request, delegatedCall)
      );
    });
    this.serveOffsets();
    this.serveProgress();
    this.serveBackups();
    serveSchedules({
      ...this.options,
      handle: this.handle.bind(this),
      schedulerOf: async (coordinatorPartition) =>
        (await this.leadership(coordinatorPartition)).scheduler,
    });
    const jobOptions = {
      ...this.options,
      queueGroups: this.queueGroups,
      sentMessages: this.sentMessages,
      changeLock: this.changeLock,
      handle: this.handle.bind(this),
      coordinatorOf: this.coordinator.bind(this),
    };
    serveJobs(jobOptions);
    serveSteps(jobOptions);
    serveStepBackups(jobOptions);
    serveTransactions({
      access,
      queue,
      handle: this.handle.bind(this),
      transactionCoordinatorOf: async (coordinatorPartition) =>
        (await this.leadership(coordinatorPartition)).transactions,
      recordTopic: async (coordinatorPartition, group, topic) => {
        if (coordinatorPartition.replica.level < GROUP_TOPICS_LEVEL) return;
        const { groupCoordinator } = await this.leadership(coordinatorPartition);
        await groupCoordinator.recordTopic(group, topic);
      },
    });
  }

  private serveBackups(): void {
    this.handleGroup(
      saveJobsMethod,
      (coordinatorPartition, _, request, call) => {
        const page = jobsPage(coordinatorPartition, request);
        if (omitsResults(coordinatorPartition, request, page, call)) {
          const fields = { group: request.group, from: call.from };
          this.options.logger.warn(
            "the backup command of an earlier release omits results",
            fields,
          );
        }
        return page;
      },
    );
    serveCoordinatorBackups({
      ...this.options,
      queueGroups: this.queueGroups,
      changeLock: this.changeLock,
      handle: this.handle.bind(this),
      transactionCoordinatorOf: async (coordinatorPartition) =>
        (await this.leadership(coordinatorPartition)).transactions,
      loadGroups: async (coordinatorPartition) =>
        await (await this.leadership(coordinatorPartition)).groupCoordinator.ready(),
      wake: async (coordinatorPartition) => (await this.coordinator(coordinatorPartition)).wake(),
    });
  }

  /**
   * Applies the outcomes of ended transactions to the pending offsets in this coordinator
   * partition. The transaction coordinator sends these outcomes.
   */
  async closeTransactions(
    coordinatorPartition: CoordinatorPartition,
    ended: readonly EndedTransaction[],
  ) {
    const { transactions } = await this.leadership(coordinatorPartition);
    await transactions.close(ended);
  }

  private serveWork(): void {
    const { access } = this.options;
    this.handle(
      workMethod,
      (coordinatorPartition, request, call) => this.work(coordinatorPartition, request, call),
    );
    this.handle(identifiedWorkMethod, (partition, request, call) => {
      const { since, act } = identifiedWorkMethod.later!;
      requireClusterLevel(partition, this.options.clusterLevel(), since, act);
      return this.work(partition, request, call);
    });
    this.handleGroup(describeWorkMethod, (partition, coordinator, { group }, call) => {
      const showsIds = this.permissions(partition, group, call).mayConsumeAll();
      return describeWorkGroup(this.options.clock, partition, coordinator, group, showsIds);
    }, "inspect");
    this.handleGroup(traceJobMethod, traceJob);
    this.handleGroup(deadJobsMethod, async (_, coordinator, { group, act: action }) => ({
      jobs: await coordinator.resolveDead(group, action),
    }));
    this.handle(deleteWorkMethod, async (coordinatorPartition, { group }, call) => {
      await this.queueGroups.requireToChange(call.principal, group);
      const coordinator = await this.coordinator(coordinatorPartition);
      return await this.changeLock.run(group, async () => {
        if (coordinatorPartition.machine.group(group) === undefined) return { existed: false };
        this.permissions(coordinatorPartition, group, call).requireOwnership();
        return { existed: await coordinator.delete(group, call.deadlineMs) };
      });
    });
    this.handle(flushDeadLettersMethod, async (coordinatorPartition, { topic }) => {
      const { deadLetters } = await this.coordinator(coordinatorPartition);
      await coordinatorPartition.replica.readBarrier();
      const sharePartitions = coordinatorPartition.machine.list()
        .flatMap(({ sharePartitions }) => [...sharePartitions.values()])
        .filter((sharePartition) => sharePartition.topic === topic);
      return { unsent: await deadLetters.flush(sharePartitions) };
    }, "peers");
    this.serveWorkPositions();
    this.handle(listWorkMethod, async (coordinatorPartition, _, call) => {
      const coordinator = await this.coordinator(coordinatorPartition);
      const groups = coordinatorPartition.machine.list().map(({ name, sharePartitions }) => ({
        group: name,
        topics: [...new Set([...sharePartitions.values()].map(({ topic }) => topic))].sort(),
        workers: coordinator.workersOf(name).length,
        partitions: sharePartitions.size,
      }));
      const isVisible = (topic: string) => access.allows(call.principal, "inspect", topic);
      return { groups: groups.filter(({ topics }) => topics.every(isVisible)) };
    });
  }

  private serveJobCounts(): void {
    const { access, clusterLevel } = this.options;
    this.handleGroup(jobCountsMethod, async (partition, coordinator, { group }, call) => {
      const counts = await countJobs({ partition, coordinator, clusterLevel }, group);
      // The group may have gained a topic during the wait for its scan.
      this.permissions(partition, group, call).requireToRead();
      return counts;
    }, "inspect");
    this.handleGroup(deadLetterLagMethod, (_, { deadLetters }, { group }) => ({
      partitions: deadLetters.lagOf(group),
    }), "inspect");
    this.handle(listJobCountsMethod, async (partition, _, { principal }) => {
      const coordinator = await this.coordinator(partition);
      const isVisible = (topic: string) => access.allows(principal, "inspect", topic);
      return { groups: await listJobCounts({ partition, coordinator, clusterLevel }, isVisible) };
    });
  }

  /** Serves the methods that reset, save and restore share partitions. */
  private serveWorkPositions(): void {
    const { access, queue } = this.options;
    this.handleGroup(resetWorkMethod, async (coordinatorPartition, coordinator, request, call) => {
      await this.queueGroups.requireToChange(call.principal, request.group);
      await this.changeLock.run(
        request.group,
        () => this.resetWork(coordinatorPartition, coordinator, request, call),
      );
      return {};
    });
    this.handleGroup(
      saveSharePartitionMethod,
      (coordinatorPartition, _, request) => saveSharePartition(coordinatorPartition, request),
    );
    this.handle(restoreSharePartitionMethod, async (coordinatorPartition, request, call) => {
      const { sharePartition, settings: { deadLetters } } = request;
      await this.queueGroups.requireToChange(call.principal, request.group);
      access.authorize(call.principal, "consume", sharePartition?.topic ?? "*");
      for (const topic of [deadLetters, request.settings.outcomes]) {
        if (topic) access.authorize(call.principal, "produce", topic);
      }
      const coordinator = await this.coordinator(coordinatorPartition);
      await this.changeLock.run(request.group, () => {
        this.permissions(coordinatorPartition, request.group, call).requireToAdd(
          sharePartition === null ? [] : [sharePartition.topic],
        );
        return restoreSharePartition(coordinatorPartition, queue, request);
      });
      coordinator.wake();
      return {};
    });
  }

  private async resetWork(
    coordinatorPartition: CoordinatorPartition,
    coordinator: WorkGroupCoordinator,
    { group, partitionRefs }: RequestOf<typeof resetWorkMethod>,
    call: Call,
  ): Promise<void> {
    const permissions = this.permissions(coordinatorPartition, group, call);
    permissions.requireAllTopics();
    permissions.requireConsume(partitionRefs.map(({ topic }) => topic));
    const restartedPartitions = partitionRefs.filter(({ offset }) => offset !== null);
    permissions.requireToAdd(restartedPartitions.map(({ topic }) => topic));
    // The Raft group ids are verified because only the topic name was authorized. Otherwise a
    // request could name the id of another partition, and so delete the state of all groups in
    // that partition.
    for (const restarted of restartedPartitions) {
      await this.options.queue.pinnedRoute(restarted.topic, restarted.partition, restarted);
    }
    const ids = new Set(partitionRefs.map(({ raftGroupId }) => raftGroupId));
    const removed = coordinatorPartition.machine.sharePartitionsOf(group)
      .filter(({ raftGroupId }) => ids.has(raftGroupId));
    await coordinator.prepareRemoval("reset", group, removed, call.deadlineMs);
    await coordinatorPartition.changeGroup({ kind: "reset", group, partitionRefs });
  }

  private serveOffsets(): void {
    this.handle(groupOffsetsMethod, async (coordinatorPartition, { asks }, call) => {
      const leadership = await this.leadership(coordinatorPartition);
      const responses = asks.map(async ({ partitionRef, method, request }) => {
        try {
          this.options.access.authorize(call.principal, "consume", partitionRef.topic);
          const offsetMethod = offsetMethods.get(method);
          if (offsetMethod === undefined) {
            throw new TrilogError(
              "unknown_method",
              `Cannot serve ${method}: coordinators do not support this method`,
            );
          }
          const { handler, method: { request: requestCodec, answer: response } } = offsetMethod;
          const result = await handler(
            offsetsIn(coordinatorPartition, leadership, partitionRef),
            requestCodec.decode(request, method),
          );
          return { answer: response.encode(result), error: null };
        } catch (thrown) {
          return { answer: null, error: errorToWire(toTrilogError(thrown)) };
        }
      });
      return { responses: await Promise.all(responses) };
    });
    // Only brokers may call these methods. The calling broker has already authorized its client.
    this.handle(changeOffsetsMethod, async (coordinatorPartition, { changes }) => {
      const { offsetManager } = await this.leadership(coordinatorPartition);
      return {
        responses: await Promise.all(changes.map((change) => offsetManager.change(change))),
      };
    }, "peers");
    this.handle(coordinatorOffsetMethod, async (coordinatorPartition, request) => {
      return await committedOffsetAt(
        coordinatorPartition,
        await this.leadership(coordinatorPartition),
        request,
      );
    }, "peers");
  }

  /** Serves the methods that tell the leaders of partitions how far the groups have come. */
  private serveProgress(): void {
    this.handle(finishedRangesMethod, async (coordinatorPartition, { partitionRef, from, to }) => {
      const leadership = await this.leadership(coordinatorPartition);
      const machine = await currentState(coordinatorPartition, leadership, partitionRef);
      const readers = machine.readersOf(partitionRef.raftGroupId);
      return finishedRangesPage(readers, from, to, machine.limits.pageSpans);
    }, "peers");
    this.handle(finishedOffsetMethod, async (coordinatorPartition, { partitionRef }) => {
      const machine = await currentState(
        coordinatorPartition,
        await this.leadership(coordinatorPartition),
        partitionRef,
      );
      return { offset: machine.finishedOffset(partitionRef.raftGroupId) };
    }, "peers");
    this.handle(coordinatorOffsetsMethod, (coordinatorPartition, { raftGroupIds }) => {
      coordinatorPartition.requireLeader("ask");
      return Promise.resolve({
        partitions: offsetsInPartitions(coordinatorPartition.machine, raftGroupIds),
      });
    }, "peers");
  }

  stop(): void {
    this.checkTimer.cancel();
    for (const coordinatorPartition of this.leaderships.keys()) {
      this.stopCoordinators(coordinatorPartition);
    }
  }

  /**
   * Starts and stops the coordinators as leadership changes, even without requests, and sends the
   * messages of schedules that are due.
   */
  private checkLeaderships(): void {
    if (this.options.clock.monotonicMs() >= this.nextTopicCheckMs) void this.followTopics();
    for (const [coordinatorPartition, { term, scheduler }] of this.leaderships) {
      if (!coordinatorPartition.leadsIn(term)) this.stopCoordinators(coordinatorPartition);
      else scheduler.step();
    }
    for (const [coordinatorPartition, { work }] of this.leaderships) {
      if (work !== null) this.sqs.step(coordinatorPartition, work);
    }
    this.followUsers();
    this.jobMetrics.observe(() => this.leaderships.keys().flatMap(({ machine }) => machine.list()));
    for (const coordinatorPartition of this.options.coordinatorPartitions()) {
      if (!coordinatorPartition.replica.isLeader || this.leaderships.has(coordinatorPartition)) {
        continue;
      }
      // This fails if the replica loses the leadership meanwhile, which is harmless.
      this.leadership(coordinatorPartition).catch(() => {});
    }
  }

  /** Makes the requests that wait for jobs or results check their login and permissions again. */
  private followUsers(): void {
    if (this.usersVersion === this.options.access.version) return;
    this.usersVersion = this.options.access.version;
    for (const { work } of this.leaderships.values()) {
      work?.results.waiters.wakeAll();
      work?.endCancelledRequests();
    }
  }

  private async followTopics(): Promise<void> {
    const { clock, queue } = this.options;
    this.nextTopicCheckMs = Infinity;
    for (const [{ machine, replica }, { work }] of [...this.leaderships]) {
      if (work === null || replica.level < ADDED_PARTITIONS_LEVEL) continue;
      await followAllTopics({ queue, machine, registration: work.registration });
    }
    this.nextTopicCheckMs = clock.monotonicMs() + TOPIC_CHECK_INTERVAL_MS;
  }

  private stopCoordinators(coordinatorPartition: CoordinatorPartition): void {
    const { work, groupCoordinator, transactions } = this.leaderships.get(coordinatorPartition)!;
    this.leaderships.delete(coordinatorPartition);
    work?.stop();
    groupCoordinator.stop();
    transactions.stop();
  }

  /**
   * Yields the committed offsets in the coordinator partitions that this broker leads, so that
   * stale ones can be deleted.
   */
  *storedOffsets(): Iterable<StoredOffsetTables> {
    for (const [ledPartition, { term, offsetManager }] of this.leaderships) {
      if (!ledPartition.leadsIn(term)) continue;
      for (
        const { groups, consumers, ...topicPartition } of ledPartition.machine.storedOffsets.all()
      ) {
        yield {
          groups: groups.generations(),
          consumers: consumers.ids(),
          change: (commands) =>
            Promise.all(
              commands.map((command) => changeOffset(offsetManager, topicPartition, command)),
            ),
        };
      }
    }
  }

  /**
   * Deletes the state that groups and schedules have in partitions that no longer exist. This is safe because
   * partition ids are never reused.
   */
  async forgetDeleted(): Promise<void> {
    for (const [ledPartition, { term, offsetManager }] of this.leaderships) {
      if (!ledPartition.leadsIn(term)) continue;
      const sharePartitions = ledPartition.machine.list().flatMap((
        { sharePartitions },
      ) => [...sharePartitions.values()]);
      const topicPartitions = [
        ...ledPartition.machine.storedOffsets.all(),
        ...sharePartitions,
        ...ledPartition.machine.schedules.all().map(({ target }) => target),
      ];
      const exists = await Promise.all(
        topicPartitions.map((topicPartition) => this.mayExist(topicPartition)),
      );
      if (exists.every((isPresent) => isPresent)) continue;
      // The cached metadata may be out of date, so it is refreshed before anything is deleted.
      const { topics } = await this.options.queue.refresh();
      const current = new Set(
        topics.flatMap(({ partitions }) => partitions.map(({ raftGroupId }) => raftGroupId)),
      );
      const deleted = topicPartitions.map(({ raftGroupId }) => raftGroupId).filter((id) =>
        !current.has(id)
      );
      if (deleted.length > 0) await offsetManager.forget(deleted);
    }
  }

  private async mayExist({ topic, partition, raftGroupId }: PartitionRef): Promise<boolean> {
    try {
      const { partitions } = await this.options.queue.topic(topic);
      return partitions[partition]?.raftGroupId === raftGroupId;
    } catch (thrown) {
      return toTrilogError(thrown).code !== "no_such_topic";
    }
  }

  private handle<Request extends PartitionRequest, Reply>(
    method: Method<Request, Reply>,
    run: (
      coordinatorPartition: CoordinatorPartition,
      request: Request,
      call: Call,
    ) => Promise<Reply>,
    allowedCallers: AllowedCallers = "clients",
  ): void {
    const { coordinatorPartition, rpc } = this.options;
    const response = (request: Request, call: Call) =>
      run(coordinatorPartition(request.raftGroupId, request.epoch), request, call);
    serve(rpc, method, response, allowedCallers);
  }

  /**
   * Registers the handler of a method about an existing work group. The caller must have `permission`
   * for all topics of the group.
   */
  private handleGroup<Request extends PartitionRequest & { readonly group: string }, Reply>(
    method: Method<Request, Reply>,
    run: (
      coordinatorPartition: CoordinatorPartition,
      workCoordinator: WorkGroupCoordinator,
      request: Request,
      call: Call,
    ) => Reply | Promise<Reply>,
    permission: "inspect" | "consume" = "consume",
  ): void {
    this.handle(method, async (coordinatorPartition, request, call) => {
      const coordinator = await this.coordinator(coordinatorPartition);
      if (coordinatorPartition.machine.group(request.group) === undefined) {
        throw noSuchWorkGroup(request.group);
      }
      const permissions = this.permissions(coordinatorPartition, request.group, call);
      if (permission === "inspect") permissions.requireToRead();
      else permissions.requireAllTopics();
      return await run(coordinatorPartition, coordinator, request, call);
    });
  }

  private permissions(
    { machine }: CoordinatorPartition,
    group: string,
    call: Call,
  ): WorkPermissions {
    return new WorkPermissions(this.options.access, call.principal, machine.group(group));
  }

  /**
   * Serves a worker's request. The request may wait for jobs, and the caller's permissions may be
   * revoked during the wait.
   */
  private async work(
    coordinatorPartition: CoordinatorPartition,
    request: WorkRequest,
    call: Call,
  ): Promise<WorkResponse> {
    const { access } = this.options;
    const { group, topics } = request;
    this.permissions(coordinatorPartition, group, call).requireConsume(topics);
    if (this.queueGroups.concerns(call.principal, request)) {
      const isChange = this.permissions(coordinatorPartition, group, call).isChangedBy(request);
      await this.queueGroups.requireToWork(call.principal, request, isChange);
    }
    const coordinator = await this.coordinator(coordinatorPartition);
    const permissions = this.permissions(coordinatorPartition, group, call);
    permissions.requireToWork(request);
    if (access.required && permissions.isChangedBy(request)) {
      await this.changeLock.run(group, () => {
        this.permissions(coordinatorPartition, group, call).requireToWork(request);
        return coordinator.registration.prepare(request);
      });
      request = { ...request, settings: UNCHANGED_SETTINGS };
    }
    const isRevoked = () =>
      hasLoginEnded(call) ||
      !topics.every((topic) => access.allows(call.principal, "consume", topic));
    const isCancelled = () => (call.isAborted ?? call.signal.aborted) || isRevoked();
    const checked = request.results.some(({ completion }) => completion?.messages)
      ? await this.sentMessages.checkedReports(
        call.principal,
        request,
        hasSteps(coordinatorPartition.machine, group),
      )
      : null;
    const accepted = checked?.request ?? request;
    const serve = () => coordinator.work(accepted, call.from, isCancelled);
    const response = await withSpaceForReports(coordinatorPartition, accepted, serve);
    // The topics of the returned jobs are authorized too. A retry gets the original response, so a
    // caller that sends the id of another user's worker could otherwise read that worker's jobs.
    const otherTopics = response.jobs.map(({ topic }) => topic).filter((topic) =>
      !topics.includes(topic)
    );
    permissions.requireConsume(otherTopics);
    return checked?.refused ? { ...response, refused: checked.refused } : response;
  }

  /**
   * Returns the coordinators of the current term, and starts them if necessary. Their state
   * includes every write that was acknowledged before this call.
   */
  private async leadership(coordinatorPartition: CoordinatorPartition): Promise<Leadership> {
    coordinatorPartition.requireLeader("ask");
    const { replica } = coordinatorPartition;
    const existing = this.leaderships.get(coordinatorPartition);
    if (existing?.term === replica.raft.term) return existing;
    await replica.readBarrier();
    coordinatorPartition.requireLeader("ask");
    const { term } = replica.raft;
    const current = this.leaderships.get(coordinatorPartition);
    if (current?.term === term) return current;
    if (current !== undefined) this.stopCoordinators(coordinatorPartition);
    const leadership = this.startCoordinators(coordinatorPartition, term);
    this.leaderships.set(coordinatorPartition, leadership);
    return leadership;
  }

  private async coordinator(
    coordinatorPartition: CoordinatorPartition,
  ): Promise<WorkGroupCoordinator> {
    const leadership = await this.leadership(coordinatorPartition);
    return leadership.work ??= this.newWorkCoordinator(coordinatorPartition, leadership.term);
  }

  /** Returns the context that all coordinators of one term share. */
  private contextOf(coordinatorPartition: CoordinatorPartition, term: number) {
    const { replica } = coordinatorPartition;
    return {
      clock: this.options.clock,
      logger: this.options.logger,
      marks: this.options.marks,
      machine: coordinatorPartition.machine,
      coordinatorPartition: coordinatorPartition.partition,
      term,
      isOver: () => !coordinatorPartition.leadsIn(term),
      logTimeMs: () => replica.logTimeMs(),
      time: replica.time,
      propose: (command: Uint8Array) => replica.propose(command),
    };
  }

  private startCoordinators(coordinatorPartition: CoordinatorPartition, term: number): Leadership {
    const { access, queue } = this.options;
    const context = this.contextOf(coordinatorPartition, term);
    const callPartition = <Request extends PartitionRequest, Reply>(
      { topic, partition, raftGroupId }: PartitionRef,
      method: Method<Request, Reply>,
      request: Omit<Request, keyof PartitionRequest>,
      deadlineMs: number,
    ) =>
      queue.partitionRequest(topic, partition, method, request, {
        deadlineMs,
        pin: { raftGroupId },
      });
    const clusterLevel = () =>
      Math.max(coordinatorPartition.replica.level, this.options.clusterLevel() ?? 0);
    const groupCoordinator = new MembershipService({
      ...context,
      clock: withWallTime(context.clock, () => context.time.settledMs()),
      epoch: coordinatorPartition.epoch,
      clusterLevel,
      barrier: () => coordinatorPartition.replica.readBarrier(),
      managers: queue.managers,
      requireConsume: (call, topic) => access.authorize(call.principal, "consume", topic),
      mayConsume: (call, topic) => access.allows(call.principal, "consume", topic),
    });
    const offsetManager = new OffsetManager({
      ...context,
      exportedOffsets: (topicPartition) =>
        callPartition(
          topicPartition,
          exportOffsetsMethod,
          { coordinatorPartition: coordinatorPartition.partition },
          REQUEST_MS,
        ),
    });
    const transactions = new TransactionCoordinator({
      ...context,
      random: queue.random,
      ensureImported: (topicPartition) => offsetManager.ensureImported(topicPartition),
      close: (topicPartition, ended) =>
        callPartition(topicPartition, closeTransactionsMethod, { ended }, CLOSE_MS),
      outcomeOf: async (producer) =>
        (await verifyPartition(queue, { ...producer, partitionRef: coordinatorPartition })).ended,
    });
    // The work group coordinator starts even if no worker connects, because it copies dead jobs to
    // the dead-letter topic and reports metrics.
    const work = coordinatorPartition.machine.hasWork
      ? this.newWorkCoordinator(coordinatorPartition, term)
      : null;
    const scheduler = new Scheduler({ ...context, queue, clusterLevel });
    return { term, offsetManager, groupCoordinator, transactions, scheduler, work };
  }

  private newWorkCoordinator(
    coordinatorPartition: CoordinatorPartition,
    term: number,
  ): WorkGroupCoordinator {
    const { replica } = coordinatorPartition;
    const coordinator = new WorkGroupCoordinator({
      ...this.contextOf(coordinatorPartition, term),
      messages: new QueueMessages(this.options.queue, this.options.limits.scanBytes),
      transport: outboxTransport(this.options.queue, coordinatorPartition),
      scanBudget: this.scanBudget,
      afterRound: this.options.afterRound,
      level: () => replica.level,
      clusterLevel: () => this.options.clusterLevel() ?? replica.level,
      barrier: () => replica.mayReadLocally ? Promise.resolve() : replica.readBarrier(),
      valueRoomBytes: () => roomForResults(coordinatorPartition),
      backdatedCommands: (step) => backdatedCommands(replica, step),
      propose: async (command) => {
        const { id, response } = await replica.propose(command);
        return { index: id.index, response };
      },
    });
    // The next leader's first entry sends the waiting requests on sooner than a periodic check.
    const stopListening = replica.onApplied(() => {
      if (coordinatorPartition.leadsIn(term)) return;
      stopListening();
      coordinator.stop();
    });
    return coordinator;
  }

  /** Returns the metrics of the work groups and schedules that this broker coordinates. */
  metricFamilies(): MetricFamily[] {
    const groups = [...this.leaderships].flatMap(([coordinatorPartition, { work }]) =>
      work === null || !coordinatorPartition.replica.isLeader
        ? []
        : coordinatorPartition.machine.list().map((group) => ({
          group,
          workers: work.workersOf(group.name).length,
          logTimeMs: coordinatorPartition.replica.logTimeMs(),
          counts: work.countsOf(group.name),
          sinceRequestMs: work.recentRequests.sinceMs(group.name),
          letters: work.deadLetters.lagOf(group.name),
          statistics: work.results.statisticsOf(group.name),
          // Without a scan, which requires feature level 3, the counts omit most ready jobs.
          isScanned: coordinatorPartition.replica.level >= JOB_SCAN_LEVEL,
        }))
    );
    const scanned = groups.filter(({ isScanned }) => isScanned);
    const schedulers = [...this.leaderships]
      .flatMap(([partition, { term, scheduler }]) => partition.leadsIn(term) ? [scheduler] : []);
    const led = [...this.leaderships].flatMap(([{ machine, replica }, { work }]) =>
      work === null || !replica.isLeader ? [] : [{
        machine,
        limits: work.steps.limits,
        failures: work.outbox.failuresBySender(),
        logTimeMs: replica.logTimeMs(),
      }]
    );
    return [
      ...scheduleFamilies(schedulers),
      ...workFamilies(groups),
      ...this.jobMetrics.families(scanned),
      ...resultFamilies(scanned),
      ...stepFamilies(led, this.options.clock.monotonicMs()),
    ];
  }
}

/**
 * Returns the state machine once it contains the committed offsets of the given partition and every
 * write that was acknowledged before this call.
 */
async function currentState(
  coordinatorPartition: CoordinatorPartition,
  leadership: Leadership,
  topicPartition: PartitionRef,
): Promise<GroupMachine> {
  await leadership.offsetManager.ensureImported(topicPartition);
  await coordinatorPartition.replica.readBarrier();
  return coordinatorPartition.machine;
}

async function committedOffsetAt(
  coordinatorPartition: CoordinatorPartition,
  leadership: Leadership,
  { partitionRef, ...owners }: Omit<
    RequestOf<typeof coordinatorOffsetMethod>,
    keyof PartitionRequest
  >,
  creationGeneration = 0,
): Promise<ResponseOf<typeof coordinatorOffsetMethod>> {
  const { storedOffsets, pendingOffsets } = await currentState(
    coordinatorPartition,
    leadership,
    partitionRef,
  );
  const { kept, ...consumerFields } = lookUpOffset(
    storedOffsets.get(partitionRef.raftGroupId),
    owners,
    creationGeneration,
  );
  const undecided = kept !== null && pendingOffsets.has(partitionRef.raftGroupId, owners.group!);
  return { kept: kept && { ...kept, undecided }, ...consumerFields };
}

/** Returns the coordinator's view of the committed offsets of all groups in one partition. */
function offsetsIn(
  coordinatorPartition: CoordinatorPartition,
  leadership: Leadership,
  partitionRef: PartitionRef,
): GroupOffsets {
  return {
    label: partitionLabel(partitionRef),
    committedBy: async (group, creationGeneration) =>
      (await committedOffsetAt(
        coordinatorPartition,
        leadership,
        { partitionRef, group, consumer: null },
        creationGeneration,
      )).kept,
    async change(command) {
      if (command.kind === "claim") {
        requireNotWorkGroup(
          coordinatorPartition.machine.group(command.group) !== undefined,
          command.group,
        );
        const { members } = await currentState(
          coordinatorPartition,
          leadership,
          partitionRef,
        );
        // The member that owns the partition has already claimed it (recorded its generation
        // there), and only needs to read the group's offset.
        if (members.isOwner(partitionRef.raftGroupId, command)) {
          return groupResponse.encode({ offset: null });
        }
      }
      const response = await changeOffset(leadership.offsetManager, partitionRef, command);
      if (
        command.kind === "keep_offset" && coordinatorPartition.replica.level >= GROUP_TOPICS_LEVEL
      ) {
        // This throws if the commit was refused.
        const { offset } = groupResponse.decode(response);
        const { groupCoordinator } = leadership;
        if (offset !== null) await groupCoordinator.recordTopic(command.group, partitionRef.topic);
        else await groupCoordinator.forgetUnusedTopic(command.group, partitionRef);
      }
      return response;
    },
  };
}

function changeOffset(
  offsetManager: OffsetManager,
  partitionRef: PartitionRef,
  command: OffsetCommand,
) {
  return offsetManager.change({ partitionRef, command: encodeCommand(command), offsets: null });
}
