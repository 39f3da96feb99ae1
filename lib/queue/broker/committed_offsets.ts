/**
 * This module gives a partition's leader access to the committed offsets of consumer groups and of
 * consumers of the HTTP API. The coordinator partitions store these offsets, so most methods send a
 * request to a coordinator. `../compat/broker/partition_offsets.ts` handles feature level 1, at
 * which the partition stores them itself.
 */

import { TrilogError } from "../../base/errors.ts";
import { COORDINATOR_LEVEL, OPEN_JOB_COMPACTION_LEVEL } from "../../base/levels.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { PartitionRequest } from "../client/access.ts";
import {
  changeOffsetsMethod,
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  coordinatorOffsetMethod,
  coordinatorOffsetsMethod,
  finishedOffsetMethod,
  finishedRangesMethod,
  type Method,
  type PartitionOffsets,
  type PartitionProgress,
  type RequestOf,
  type ResponseOf,
} from "../protocol/mod.ts";
import { encodeCommand, type OffsetCommand } from "../partition/commands.ts";
import { OffsetRanges } from "../partition/offset_ranges.ts";
import { requireLevel } from "./feature_level.ts";
import { firstMessageFrom } from "./fetching.ts";
import type { ServedPartition } from "./served_partition.ts";
import {
  callCoordinatorPartition,
  type CoordinatorAccess,
  isCoordinatorTopicMissing,
} from "../client/coordinators.ts";
import {
  changeInPartition,
  lookUpInPartition,
  offsetMetricsInPartitions,
  usesCoordinators,
  withoutUnmigratedGroups,
} from "../compat/broker/partition_offsets.ts";
import { partitionRefOf } from "../replica/served_replica.ts";
import { coordinatorPartitionOfOwner, type Owner, ownerFields } from "./offset_owners.ts";

/** The handler of a method that reads or changes committed offsets in one partition. */
export type CommittedOffsetHandler<M> = (
  partition: ServedPartition,
  request: RequestOf<M>,
  committedOffsets: CommittedOffsets,
) => Promise<ResponseOf<M>>;

/** The committed offsets in one partition, as reported in metrics. */
export interface OffsetMetrics extends Omit<PartitionProgress, "raftGroupId"> {
  /** Whether all coordinators have responded, so that no group is missing. */
  readonly isComplete?: boolean;
}

/** The offsets of a partition that all groups have finished. */
export interface FinishedRanges {
  readonly finished: OffsetRanges;
  /** The largest number of pages that a coordinator needed to list them. */
  readonly pages: number;
}

type CommittedOffset = ResponseOf<typeof coordinatorOffsetMethod>;

/**
 * The deadline of a request to a coordinator. It is shorter than the timeout of one client attempt.
 */
const REQUEST_MS = 2_500;

export class CommittedOffsets {
  /**
   * Whether all coordinator partitions exist and have responded. Creating them takes time, so
   * partitions keep serving offsets at feature level 1 until then.
   */
  private ready = false;
  private preparing: Promise<void> | null = null;

  /**
   * `coordinators` is null if offsets are always stored in the partitions themselves. `level`
   * returns the cluster's feature level as far as this broker knows it.
   */
  constructor(
    private readonly coordinators: CoordinatorAccess | null,
    private readonly level: () => number,
  ) {}

  /**
   * The highest feature level that this broker's partitions may rise to. They stay at feature level
   * 1 until the coordinator partitions are ready, so that committed offsets remain available.
   */
  get partitionLevel(): number {
    return this.ready ? this.level() : Math.min(this.level(), COORDINATOR_LEVEL - 1);
  }

  /**
   * Creates the coordinator partitions if the cluster's feature level allows it, and resolves when
   * all of them respond.
   */
  async prepare(): Promise<void> {
    if (this.ready || this.coordinators === null || this.level() < COORDINATOR_LEVEL) return;
    this.preparing ??= this.waitForCoordinators().finally(() => this.preparing = null);
    await this.preparing;
  }

  private async waitForCoordinators(): Promise<void> {
    const probe = (coordinatorPartition: number) =>
      this.callCoordinator(coordinatorPartition, coordinatorOffsetsMethod, { raftGroupIds: [] });
    await probe(0);
    await Promise.all(Array.from({ length: COORDINATOR_PARTITIONS - 1 }, (_, at) => probe(at + 1)));
    this.ready = true;
  }

  /**
   * Applies an offset command and returns the state machine's response. It rejects with the same
   * errors as `Replica.propose`.
   */
  async change(partition: ServedPartition, command: OffsetCommand): Promise<Packable> {
    // Only coordinator partitions store a leader epoch, so the partition leaves level 1 if it can.
    const hasEpoch = command.kind === "keep_offset" && command.leaderEpoch !== null;
    const canLeaveFirstLevel = this.coordinators !== null && this.level() >= COORDINATOR_LEVEL;
    if (hasEpoch && canLeaveFirstLevel && !usesCoordinators(partition)) {
      await requireLevel(partition, COORDINATOR_LEVEL, this, "commit an offset in");
    }
    const local = usesCoordinators(partition)
      ? null
      : await changeInPartition(partition, command, this);
    if (local !== null) return local;
    const coordinatorPartition = coordinatorPartitionOfOwner(
      "group" in command ? command.group : command.consumer,
    );
    const offsets = command.kind === "commit"
      ? await offsetRange(partition)
      : command.kind === "dequeue"
      ? await this.rangeForDequeue(partition, command.consumer)
      : null;
    const change = {
      partitionRef: partitionRefOf(partition),
      command: encodeCommand(command),
      offsets,
    };
    const { responses } = await this.callCoordinator(
      coordinatorPartition,
      changeOffsetsMethod,
      { changes: [change] },
    );
    return responses[0];
  }

  /**
   * Returns the offset range for a `dequeue` command, which gives a consumer of the HTTP API its
   * next message. Compaction or an aborted transaction can leave offsets without a message. If the
   * consumer's position is at such offsets, they are added to the range's `missing` list, so that
   * the coordinator skips them.
   */
  private async rangeForDequeue(
    partition: ServedPartition,
    consumer: number,
  ): Promise<PartitionOffsets> {
    if (hasNoGaps(partition)) return await stableRange(partition);
    const { next } = await this.lookUpAtCoordinator(partition, consumer);
    const range = await stableRange(partition);
    let from = Math.max(range.startOffset, (next ?? 0) - 1);
    let to = firstMessageFrom(partition, from);
    if (to === from) to = firstMessageFrom(partition, from += 1);
    const missing = [...range.missing, { from, to }].sort((left, right) => left.from - right.from);
    return to === from ? range : { ...range, missing };
  }

  /** Returns the committed offset of a group or a consumer. The read is linearizable. */
  async lookUp(partition: ServedPartition, owner: Owner): Promise<CommittedOffset> {
    await partition.replica.readBarrier();
    if (!usesCoordinators(partition)) return lookUpInPartition(partition, owner);
    return await this.lookUpAtCoordinator(partition, owner);
  }

  private lookUpAtCoordinator(partition: ServedPartition, owner: Owner): Promise<CommittedOffset> {
    const request = { partitionRef: partitionRefOf(partition), ...ownerFields(owner) };
    return this.callCoordinator(
      coordinatorPartitionOfOwner(owner),
      coordinatorOffsetMethod,
      request,
    );
  }

  /**
   * Returns the offset before which all groups have finished the partition's messages, or null if
   * no group consumes the partition. Rejects if any coordinator does not respond.
   */
  async finishedIn(partition: ServedPartition): Promise<number | null> {
    // If the partition is idle and still at feature level 1, the requests below make it raise its
    // feature level. The requests are therefore sent as soon as the coordinators are ready.
    if (!usesCoordinators(partition) && !this.ready) return null;
    const request = { partitionRef: partitionRefOf(partition) };
    const responses = await Promise.all(
      Array.from(
        { length: COORDINATOR_PARTITIONS },
        (_, coordinatorPartition) =>
          this.callCoordinator(coordinatorPartition, finishedOffsetMethod, request),
      ),
    );
    const offsets = responses.map(({ offset }) => offset).filter((offset) => offset !== null);
    return offsets.length === 0 ? null : Math.min(...offsets);
  }

  /**
   * Returns the offsets that all groups have finished. Returns null if no group consumes the
   * partition, and below feature level 3. Rejects if any coordinator does not respond.
   */
  async finishedRangesIn(
    partition: ServedPartition,
  ): Promise<FinishedRanges | null> {
    if (this.level() < OPEN_JOB_COMPACTION_LEVEL) return null;
    const { startOffset, endOffset: to } = partition.machine;
    const partitionRef = partitionRefOf(partition);
    let pages = 0;
    const collectFrom = async (coordinatorPartition: number) => {
      const finished = new OffsetRanges();
      for (let from = startOffset, page = 1;; page += 1) {
        const request = { partitionRef, from, to };
        const { bounds, next } = await this
          .callCoordinator(coordinatorPartition, finishedRangesMethod, request);
        pages = Math.max(pages, page);
        if (bounds === null && page === 1) return [];
        finished.appendAll(bounds ?? []);
        if (next === null) return [finished];
        from = next;
      }
    };
    const requests = Array.from({ length: COORDINATOR_PARTITIONS }, (_, at) => collectFrom(at));
    const responses = (await Promise.all(requests)).flat();
    if (responses.length === 0) return null;
    return { finished: responses.reduce((common, next) => common.intersection(next)), pages };
  }

  /**
   * Returns the number of messages that a consumer of the HTTP API has not read yet, and the number
   * of that consumer's requests that have been answered.
   */
  async consumerProgress(
    partition: ServedPartition,
    consumer: number,
  ): Promise<{ readonly size: number; readonly sequence: number }> {
    const { next, answeredRequests } = await this.lookUp(partition, consumer);
    return {
      size: readableFrom(partition, next ?? partition.machine.startOffset),
      sequence: answeredRequests,
    };
  }

  /**
   * Returns all committed offsets in the given partitions, by Raft group id. Offsets whose
   * coordinator is unavailable are omitted.
   */
  async forMetrics(partitions: readonly ServedPartition[]): Promise<Map<string, OffsetMetrics>> {
    const metrics: Map<string, OffsetMetrics> = offsetMetricsInPartitions(partitions);
    // The coordinator partitions store work groups regardless of the partition's feature level.
    const raftGroupIds = partitions.filter((partition) => this.ready || usesCoordinators(partition))
      .map(({ raftGroupId }) => raftGroupId);
    const { coordinators } = this;
    if (raftGroupIds.length === 0 || coordinators === null) return metrics;
    const [request, bounds] = [{ raftGroupIds }, { deadlineMs: REQUEST_MS }];
    const byId = new Map(partitions.map((partition) => [partition.raftGroupId, partition]));
    const collectFrom = async (at: number) => {
      const response = await coordinators.partitionRequest(
        COORDINATOR_TOPIC,
        at,
        coordinatorOffsetsMethod,
        request,
        bounds,
      );
      for (const { raftGroupId, groups, consumers, work } of response.partitions) {
        const collected = metrics.get(raftGroupId) ?? { groups: [], consumers: [], work: [] };
        metrics.set(raftGroupId, {
          groups: [...collected.groups, ...withoutUnmigratedGroups(byId.get(raftGroupId)!, groups)],
          consumers: [...collected.consumers, ...consumers],
          work: [...collected.work, ...work],
        });
      }
    };
    const [first] = await Promise.allSettled([collectFrom(0)]);
    if (first.status === "rejected" && isCoordinatorTopicMissing(first.reason)) return metrics;
    const others = await Promise.allSettled(
      Array.from({ length: COORDINATOR_PARTITIONS - 1 }, (_, at) => collectFrom(at + 1)),
    );
    if ([first, ...others].some(({ status }) => status === "rejected")) return metrics;
    for (const id of raftGroupIds) {
      metrics.set(id, {
        groups: [],
        consumers: [],
        work: [],
        ...metrics.get(id),
        isComplete: true,
      });
    }
    return metrics;
  }

  /** Sends a request to the leader of a coordinator partition. */
  callCoordinator<Request extends PartitionRequest, Reply>(
    coordinatorPartition: number,
    method: Method<Request, Reply>,
    request: Omit<Request, keyof PartitionRequest>,
  ): Promise<Reply> {
    if (this.coordinators === null) {
      const message = "Cannot access committed offsets: there are no coordinator partitions";
      return Promise.reject(new TrilogError("unavailable", message));
    }
    return callCoordinatorPartition(this.coordinators, coordinatorPartition, method, request, {
      deadlineMs: REQUEST_MS,
    });
  }
}

/**
 * Returns the number of readable messages from `offset` on. Gaps between messages are included in
 * the count.
 */
function readableFrom(partition: ServedPartition, offset: number): number {
  const { machine, startOffset } = partition;
  const from = Math.max(offset, startOffset);
  const first = hasNoGaps(partition) ? from : firstMessageFrom(partition, from);
  return Math.max(0, machine.messagesFrom(first) - machine.messagesFrom(machine.stableOffset));
}

/**
 * Returns whether every retained offset has a message. Compaction, aborted transactions and
 * restored backups can leave gaps.
 */
export function hasNoGaps({ machine }: ServedPartition): boolean {
  const { compactedBatches, transactions, backups, startOffset } = machine;
  return compactedBatches.isEmpty && !transactions.hasAborted && backups.sparseTo <= startOffset;
}

/** Returns the partition's offset range for consumers, which ends at the first open transaction. */
async function stableRange(partition: ServedPartition): Promise<PartitionOffsets> {
  const range = await offsetRange(partition);
  return { ...range, endOffset: partition.machine.stableOffset };
}

/** Returns the partition's offset range and its gaps, after a read barrier. */
async function offsetRange({ machine, replica }: ServedPartition): Promise<PartitionOffsets> {
  await replica.readBarrier();
  const { startOffset, endOffset } = machine;
  const missing = machine.missingOffsets.filter(({ to }) => to > startOffset);
  return { startOffset, endOffset, missing };
}
