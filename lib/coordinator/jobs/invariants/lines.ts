/** PURE. This module states how the lines of a group with the setting `perKey` agree with its tables. */

import { assert } from "../../../base/assert.ts";
import type { PartitionJobs } from "../dispatch/partition_jobs.ts";
import type { GroupKeys } from "../keys/group_keys.ts";
import { keyNameOf } from "../keys/key_names.ts";
import { compareLines, type KeyState, type Place } from "../keys/line.ts";
import type { PartitionLines } from "../keys/partition_lines.ts";

type Counts = Record<Place["state"], number>;

/**
 * Throws an `AssertionError` unless the lines equal those that the tables and the cached messages
 * would give, and the group holds no other keys. Returns the number of jobs that it has examined.
 * The table of a partition that is no longer current, as after a reset, misses later entries.
 */
export function checkLines(
  keys: GroupKeys,
  partitions: readonly PartitionJobs[],
  isCurrent: (partition: PartitionJobs) => boolean,
): number {
  assert(keys.partitionCount === partitions.length, "a group counts its partitions with lines");
  const counts = new Map<KeyState, Counts>();
  let jobCount = 0;
  for (const partition of partitions) {
    const lines = partition.lines!;
    const followsTable = lines.isCurrent && isCurrent(partition);
    for (const offset of lines.places.offsetsIn(0, Infinity)) {
      const { key, state } = lines.places.get(offset)!;
      counts.getOrInsert(key, { due: 0, running: 0, upcoming: 0 })[state] += 1;
      assert(key === keys.unknown || keys.find(key.name) === key, "the key of a job is listed");
      if (followsTable) checkPlace(partition, lines, offset);
      jobCount += 1;
    }
    if (followsTable) checkMissingJobs(partition, lines);
    checkQueues(lines);
  }
  for (const key of [...keys.all(), keys.unknown]) {
    const { due = 0, running = 0, upcoming = 0 } = counts.get(key) ?? {};
    assert(key.waiting === due && key.upcoming === upcoming, "a key counts its waiting jobs");
    assert(key.running === running + key.cancelled, "a key counts its running jobs");
    assert(key === keys.unknown || !key.isUnused, "a key without jobs and starts is forgotten");
    assert(
      !key.isLimited || key.isSleeping || key.waiting === 0 || keys.freeSlots(key) === 0,
      "a key at its limit waits for a slot or for a timer",
    );
  }
  const isEmpty = jobCount === 0 && !keys.all().some(() => true);
  assert(!isEmpty || keys.bytes === keys.sharedBytes, "no memory is left over");
  return jobCount;
}

function checkPlace(partition: PartitionJobs, lines: PartitionLines, offset: number): void {
  const place = lines.places.get(offset)!;
  const job = partition.sharePartition.table.at(offset);
  if (place.state === "running") assert(job?.state === "leased", "a slot belongs to a leased job");
  else {
    assert(job?.state === "waiting", "a job in a line is waiting");
    assert((job.dueAtMs <= lines.nowMs) === (place.state === "due"), "lines hold the due jobs");
    assert(place.state !== "due" || place.queue === lines.queueOf(job), "a job is in its queue");
  }
  const message = place.key === lines.keys.unknown ? null : partition.cachedMessage(offset);
  assert(message === null || keyNameOf(message.key) === place.key.name, "a job has its own key");
}

function checkMissingJobs({ sharePartition: { table } }: PartitionJobs, lines: PartitionLines) {
  const pending = lines.reader.pending();
  for (const jobs of table.listIn(["leased", "waiting"])) {
    if (jobs.dueAtMs > lines.nowMs) continue;
    for (let offset = jobs.from; offset < jobs.to; offset += 1) {
      if (lines.places.get(offset) !== undefined) continue;
      assert(jobs.state !== "leased", "a leased job has a slot");
      assert(
        offset >= lines.queueOf(jobs).overflowFrom ||
          pending.some(({ from, to }) => from <= offset && offset < to),
        "a due job is in a line, or will be read",
      );
    }
  }
}

function checkQueues({ queues }: PartitionLines): void {
  for (const { lines: { all }, jobCount } of queues) {
    assert(all.reduce((sum, { size }) => sum + size, 0) === jobCount, "a queue counts its jobs");
    all.forEach((line, at) => {
      assert(line.size > 0 && new Set(line.jobs()).size === line.size, "a line lists its jobs");
      assert(line.index === at && line.key.lines.includes(line), "a line can be found");
      assert(at === 0 || compareLines(all[(at - 1) >> 1], line) <= 0, "the lines form a heap");
    });
  }
}
