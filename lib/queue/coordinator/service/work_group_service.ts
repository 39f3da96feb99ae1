/**
 * This module serves the requests of workers, and the methods that describe, count, delete, reset,
 * save and restore work groups.
 */

import type { Logger } from "../../../base/logger.ts";
import type { Call } from "../../../consensus/net/rpc.ts";
import type { PartitionRequest } from "../../client/connection/access.ts";
import type { WorkGroupCoordinator } from "../work_groups/coordinator.ts";
import { hasSteps } from "../work_groups/steps/step_context.ts";
import {
  deadJobsMethod,
  deadLetterLagMethod,
  deleteWorkMethod,
  describeWorkMethod,
  flushDeadLettersMethod,
  identifiedWorkMethod,
  jobCountsMethod,
  listJobCountsMethod,
  listWorkMethod,
  type Method,
  noSuchWorkGroup,
  type RequestOf,
  resetWorkMethod,
  restoreSharePartitionMethod,
  saveJobsMethod,
  saveSharePartitionMethod,
  traceJobMethod,
  UNCHANGED_SETTINGS,
  workMethod,
  type WorkRequest,
  type WorkResponse,
} from "../../protocol/mod.ts";
import { hasLoginEnded } from "../../protocol/calls.ts";
import { requireClusterLevel } from "../../replica/cluster_level.ts";
import { jobsPage, omitsResults } from "./backup_service.ts";
import { type StepServiceOptions } from "./step_service.ts";
import {
  describeWorkGroup,
  restoreSharePartition,
  saveSharePartition,
  traceJob,
} from "./work_service.ts";
import { countJobs, listJobCounts } from "./job_count_service.ts";
import type { CoordinatorPartition } from "./coordinator_partition.ts";
import { withSpaceForReports } from "./step_space.ts";
import { WorkPermissions } from "./work_permissions.ts";

export interface WorkGroupServiceOptions extends StepServiceOptions {
  readonly logger: Logger;
}

export class WorkGroupService {
  constructor(private readonly options: WorkGroupServiceOptions) {}

  serve(): void {
    this.serveWork();
    this.serveJobCounts();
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
  }

  private serveWork(): void {
    const { access } = this.options;
    this.options.handle(
      workMethod,
      (coordinatorPartition, request, call) => this.work(coordinatorPartition, request, call),
    );
    this.options.handle(identifiedWorkMethod, (partition, request, call) => {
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
    this.options.handle(deleteWorkMethod, async (coordinatorPartition, { group }, call) => {
      await this.options.queueGroups.requireToChange(call.principal, group);
      const coordinator = await this.options.coordinatorOf(coordinatorPartition);
      return await this.options.changeLock.run(group, async () => {
        if (coordinatorPartition.machine.group(group) === undefined) return { existed: false };
        this.permissions(coordinatorPartition, group, call).requireOwnership();
        return { existed: await coordinator.delete(group, call.deadlineMs) };
      });
    });
    this.options.handle(flushDeadLettersMethod, async (coordinatorPartition, { topic }) => {
      const { deadLetters } = await this.options.coordinatorOf(coordinatorPartition);
      await coordinatorPartition.replica.readBarrier();
      const sharePartitions = coordinatorPartition.machine.list()
        .flatMap(({ sharePartitions }) => [...sharePartitions.values()])
        .filter((sharePartition) => sharePartition.topic === topic);
      return { unsent: await deadLetters.flush(sharePartitions) };
    }, "peers");
    this.serveWorkPositions();
    this.options.handle(listWorkMethod, async (coordinatorPartition, _, call) => {
      const coordinator = await this.options.coordinatorOf(coordinatorPartition);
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
    this.options.handle(listJobCountsMethod, async (partition, _, { principal }) => {
      const coordinator = await this.options.coordinatorOf(partition);
      const isVisible = (topic: string) => access.allows(principal, "inspect", topic);
      return { groups: await listJobCounts({ partition, coordinator, clusterLevel }, isVisible) };
    });
  }

  /** Serves the methods that reset, save and restore share partitions. */
  private serveWorkPositions(): void {
    const { access, queue } = this.options;
    this.handleGroup(resetWorkMethod, async (coordinatorPartition, coordinator, request, call) => {
      await this.options.queueGroups.requireToChange(call.principal, request.group);
      await this.options.changeLock.run(
        request.group,
        () => this.resetWork(coordinatorPartition, coordinator, request, call),
      );
      return {};
    });
    this.handleGroup(
      saveSharePartitionMethod,
      (coordinatorPartition, _, request) => saveSharePartition(coordinatorPartition, request),
    );
    this.options.handle(
      restoreSharePartitionMethod,
      async (coordinatorPartition, request, call) => {
        const { sharePartition, settings: { deadLetters } } = request;
        await this.options.queueGroups.requireToChange(call.principal, request.group);
        access.authorize(call.principal, "consume", sharePartition?.topic ?? "*");
        for (const topic of [deadLetters, request.settings.outcomes]) {
          if (topic) access.authorize(call.principal, "produce", topic);
        }
        const coordinator = await this.options.coordinatorOf(coordinatorPartition);
        await this.options.changeLock.run(request.group, () => {
          this.permissions(coordinatorPartition, request.group, call).requireToAdd(
            sharePartition === null ? [] : [sharePartition.topic],
          );
          return restoreSharePartition(coordinatorPartition, queue, request);
        });
        coordinator.wake();
        return {};
      },
    );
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
    await coordinator.removals.prepareRemoval("reset", group, removed, call.deadlineMs);
    await coordinatorPartition.changeGroup({ kind: "reset", group, partitionRefs });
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
    this.options.handle(method, async (coordinatorPartition, request, call) => {
      const coordinator = await this.options.coordinatorOf(coordinatorPartition);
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
    if (this.options.queueGroups.concerns(call.principal, request)) {
      const isChange = this.permissions(coordinatorPartition, group, call).isChangedBy(request);
      await this.options.queueGroups.requireToWork(call.principal, request, isChange);
    }
    const coordinator = await this.options.coordinatorOf(coordinatorPartition);
    const permissions = this.permissions(coordinatorPartition, group, call);
    permissions.requireToWork(request);
    if (access.required && permissions.isChangedBy(request)) {
      await this.options.changeLock.run(group, () => {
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
      ? await this.options.sentMessages.checkedReports(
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
}
