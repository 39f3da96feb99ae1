/**
 * This module finds stuck partitions, whose live replicas cannot elect a leader although the
 * managers' metadata shows a majority. During a membership change, both the old and the new voter
 * set need a majority (joint consensus), but the managers are notified of the new set only when the
 * change has finished. This module therefore queries the replicas' logs.
 */

import {
  byCompleteness,
  canElect,
  membersOf,
  type Survivor,
} from "../../../manager/metadata/survivors.ts";
import type { BrokerStatus, ClusterStatus, PartitionStatus } from "../../../protocol/mod.ts";
import { surveyMethod } from "../../../protocol/mod.ts";
import { partitionState } from "../cluster_state.ts";
import type { StuckPartition } from "../evidence.ts";
import type { CallServer } from "../collect_evidence.ts";

export type NamedSurvivor = Survivor & { readonly broker: string };

/**
 * The maximum number of partitions that one check queries. A stuck partition stays stuck, so a
 * later check can still find it.
 */
const MAX_QUERIED_PARTITIONS = 16;
const SURVEY_TIMEOUT_MS = 700;

/**
 * Returns the state of a partition's replicas on the given brokers, with the most complete log
 * first.
 */
export async function survivorsOf(
  { raftGroupId, epoch }: Pick<PartitionStatus, "raftGroupId" | "epoch">,
  brokers: readonly BrokerStatus[],
  callServer: CallServer,
  deadlineMs: number,
): Promise<NamedSurvivor[]> {
  const requests = brokers.filter(({ alive }) => alive).map(async (broker) => {
    const { id, replicaId, address } = broker;
    const response = await callServer(address, surveyMethod, { raftGroupId, epoch }, deadlineMs);
    return { broker: id, replicaId, ...response };
  });
  return (await Promise.allSettled(requests))
    .filter((result) => result.status === "fulfilled").map(({ value }) => value)
    .sort(byCompleteness);
}

/**
 * Returns the stuck partitions by `TOPIC/PARTITION`. The result is empty if the caller lacks
 * permission to query the brokers.
 */
export async function readStuck(
  status: ClusterStatus,
  callServer: CallServer,
  maxPartitions = MAX_QUERIED_PARTITIONS,
): Promise<Map<string, StuckPartition>> {
  const mayBeStuck = status.partitions.filter((partition) =>
    ["moving", "starting", "stalled"].includes(partitionState(partition, status.brokers))
  );
  const checks = mayBeStuck.slice(0, maxPartitions).map(async (partition) => {
    const { topic, partition: number, replicas, voters } = partition;
    const replicaBrokers = status.brokers.filter(({ replicaId }) =>
      replicas.includes(replicaId) || voters.includes(replicaId)
    );
    const survivors = await survivorsOf(partition, replicaBrokers, callServer, SURVEY_TIMEOUT_MS);
    const [first] = survivors;
    if (first === undefined || canElect(survivors)) return [];
    const { members, living: liveMembers } = membersOf(status, partition, first.quorums);
    if (liveMembers.length * 2 > members.length) return [];
    return [[`${topic}/${number}`, { members, liveMembers, log: first.broker }] as const];
  });
  return new Map((await Promise.all(checks)).flat());
}
