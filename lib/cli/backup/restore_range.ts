/**
 * The topics of a restore continue in a new range of offsets, so that no new message or job gets the
 * offset of a lost one.
 */

import { createHash } from "node:crypto";
import { isUntilDone, LAST_RANGE, rangeOf } from "../../protocol/mod.ts";
import { laterRange } from "../../protocol/topics/epoch_offsets.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import type { BackedUpTopic } from "./backup_file.ts";
import type { BackupSummary } from "./restore_summary.ts";

/** A cluster may see many restores of single queues, and knows which ranges they have taken. */
const CHOICES = { ofCluster: 100, ofTopics: 10 };

export interface TargetCluster {
  readonly clusterId: string;
  /** The highest range that its own restores have chosen. */
  readonly offsetRange: number;
}

/** A rehearsal replaces no cluster, so its streams keep continuous offsets. */
export function jumpingTopicsOf(
  { topics, groups, isRehearsal }: BackupSummary,
): readonly BackedUpTopic[] {
  if (!isRehearsal) return topics;
  const jobTopics = new Set([...groups.values()].flatMap((group) => [...group.topics]));
  return topics.filter(({ topic, options }) => isUntilDone(options ?? []) || jobTopics.has(topic));
}

function highestRangeOf(summary: BackupSummary): number {
  let highest = summary.cluster.offsetRange;
  for (const { topic, partitions } of jumpingTopicsOf(summary)) {
    for (let partition = 0; partition < partitions; partition += 1) {
      const end = summary.offsets.get(partitionLabel({ topic, partition }))?.end ?? 0;
      highest = Math.max(highest, rangeOf(end));
    }
  }
  return highest;
}

/**
 * Returns 0 if no range is left. The cluster's random id decides the draw, so every run of one restore
 * gets the same result.
 */
export function drawRange(summary: BackupSummary, target: TargetCluster): number {
  const highest = Math.max(highestRangeOf(summary), target.offsetRange);
  if (highest >= LAST_RANGE) return 0;
  const most = summary.only ? CHOICES.ofTopics : CHOICES.ofCluster;
  const fraction = createHash("sha256").update(target.clusterId).digest().readUInt32BE() / 2 ** 32;
  return laterRange(highest, most, fraction);
}
