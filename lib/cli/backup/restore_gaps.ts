/**
 * A resumed restore continues at the end of each partition, and servers accept gaps. If an earlier run
 * has read a stream that lacked a whole batch, the gaps of a partition are the only trace of that.
 */

import type { Client } from "../../client/client.ts";
import { cutPartitionMethod, lostOffsetsMethod } from "../../protocol/mod.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { mapConcurrently } from "./concurrency.ts";
import { LONG_TIMEOUT_MS } from "./restore_batches.ts";
import type { BackupSummary } from "./restore_summary.ts";

const CONCURRENT_PARTITIONS = 16;

export interface SkippedOffset {
  readonly label: string;
  readonly offset: number;
}

/** Returns an offset that the backup has and that a partition of the closed `topics` has skipped. */
export async function findSkippedOffset(
  client: Client,
  summary: BackupSummary,
  topics: ReadonlySet<string>,
): Promise<SkippedOffset | null> {
  const partitions = summary.topics.filter(({ topic }) => topics.has(topic))
    .flatMap(({ topic, partitions: length }) =>
      Array.from({ length }, (_, partition) => ({ topic, partition }))
    );
  const skipped: SkippedOffset[] = [];
  await mapConcurrently(partitions, CONCURRENT_PARTITIONS, async ({ topic, partition }) => {
    const label = partitionLabel({ topic, partition });
    const covered = summary.covered.get(label) ?? [];
    if (covered.length === 0) return;
    const options = { deadlineMs: LONG_TIMEOUT_MS };
    // A gap before the first batch counts as no loss, and only a cut tells the start of a closed topic.
    const withoutPin = { backupId: "restore", pinMs: 0 };
    const [{ startOffset }, { ranges }] = await Promise.all([
      client.partitionRequest(topic, partition, cutPartitionMethod, withoutPin, options),
      client.partitionRequest(topic, partition, lostOffsetsMethod, {}, options),
    ]);
    for (const gap of [{ from: 0, to: startOffset }, ...ranges]) {
      const overlap = covered.find(({ from, to }) => from < gap.to && gap.from < to);
      if (overlap !== undefined) skipped.push({ label, offset: Math.max(overlap.from, gap.from) });
    }
  });
  return skipped[0] ?? null;
}
