/** This module collects the committed offsets of a broker's partitions for its metrics. */

import {
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  coordinatorOffsetsMethod,
  type PartitionProgress,
} from "../../protocol/mod.ts";
import { COORDINATOR_REQUEST_MS, type CoordinatorLink } from "../links/coordinator_link.ts";
import type { ServedPartition } from "../served_partition.ts";
import { isCoordinatorTopicMissing } from "../../client/connection/coordinators.ts";
import {
  offsetMetricsInPartitions,
  usesCoordinators,
  withoutUnmigratedGroups,
} from "../compat/partition_offsets.ts";

/** The committed offsets in one partition, as reported in metrics. */
export interface OffsetMetrics extends Omit<PartitionProgress, "raftGroupId"> {
  /** Whether all coordinators have responded, so that no group is missing. */
  readonly isComplete?: boolean;
}

/**
 * Returns all committed offsets in the given partitions, by Raft group id. Offsets whose
 * coordinator is unavailable are omitted. A broker that hosts the coordinators knows that they exist
 * before `link` is ready, which can take ten seconds after a start.
 */
export async function collectOffsetMetrics(
  link: CoordinatorLink,
  partitions: readonly ServedPartition[],
  hostsCoordinators: boolean,
): Promise<Map<string, OffsetMetrics>> {
  const metrics: Map<string, OffsetMetrics> = offsetMetricsInPartitions(partitions);
  // The coordinator partitions store work groups regardless of the partition's feature level.
  const asksForAll = link.isReady || hostsCoordinators;
  const raftGroupIds = partitions.filter((partition) => asksForAll || usesCoordinators(partition))
    .map(({ raftGroupId }) => raftGroupId);
  const { access: coordinators } = link;
  if (raftGroupIds.length === 0 || coordinators === null) return metrics;
  const [request, bounds] = [{ raftGroupIds }, { deadlineMs: COORDINATOR_REQUEST_MS }];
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
