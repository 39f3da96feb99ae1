/**
 * PURE. This module counts, for each topic, the partitions that have stopped accepting writes and
 * the partitions that one more failure would stop.
 */

import { isUserPartition } from "../cluster_state.ts";
import type { Evidence } from "../evidence.ts";
import { conditionsOf } from "../findings/outage.ts";

/**
 * The partition counts of a topic. Partitions that are neither `weak` nor `stopped` are healthy.
 */
export interface TopicHealth {
  readonly partitions: number;
  /** The number of partitions that would stop accepting writes if one more replica failed. */
  readonly weak: number;
  readonly stopped: number;
}

/** Returns the health of each user topic, in the order of the managers' status. */
export function healthOfTopics(evidence: Evidence): Map<string, TopicHealth> {
  const topics = new Map<string, { partitions: number; weak: number; stopped: number }>();
  for (const { topic } of evidence.status.partitions.filter(isUserPartition)) {
    const health = topics.get(topic) ?? { partitions: 0, weak: 0, stopped: 0 };
    topics.set(topic, health);
    health.partitions += 1;
  }
  for (const { partition, missing, majorityShortfall, isLeaderless } of conditionsOf(evidence)) {
    const health = topics.get(partition.topic);
    if (health === undefined) continue;
    if (majorityShortfall > 0 || isLeaderless) health.stopped += 1;
    else if (majorityShortfall === 0 && missing.size > 0) health.weak += 1;
  }
  return topics;
}
