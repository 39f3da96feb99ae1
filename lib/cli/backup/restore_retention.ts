/** This module tells the user of a restore for which topics the retention time starts again. */

import { listed } from "../../base/text/listed.ts";
import { isUntilDone } from "../../protocol/mod.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import type { BackupSummary } from "./restore_summary.ts";

/** Every queue has a history with a retention time, so there may be hundreds. */
const NAMED_TOPICS = 5;

export function retentionWarnings(summary: BackupSummary): string[] {
  const { topics, groups, offsets, partitionsWithAges, keepsAges } = summary;
  const jobTopics = new Set([...groups.values()].flatMap((group) => [...group.topics]));
  const byReason = new Map<string, string[]>();
  for (const { topic, partitions: length, retentionMs, options } of topics) {
    const filled = Array.from({ length }, (_, partition) => partitionLabel({ topic, partition }))
      .filter((label) => offsets.get(label)?.start !== offsets.get(label)?.end);
    if (retentionMs === 0 || filled.length === 0) continue;
    const add = (reason: string) => byReason.getOrInsertComputed(reason, () => []).push(topic);
    if (jobTopics.has(topic) || isUntilDone(options ?? [])) add("jobs never keep their ages");
    else if (!filled.every((one) => partitionsWithAges.has(one))) add("the backup lacks the ages");
    else if (!keepsAges) add("--keep-ages is not given");
  }
  return [...byReason].map(([reason, names]) => {
    const others = names.length - NAMED_TOPICS;
    const shown = others > 1 ? [...names.slice(0, NAMED_TOPICS), `${others} other topics`] : names;
    return `the retention time of ${listed(shown)} starts again, because ${reason}`;
  });
}
