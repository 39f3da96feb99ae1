/**
 * This module lists the keys of a group with their waiting and running jobs. A group without the
 * setting `perKey` keeps no counts, so it reads the messages of a bounded number of jobs instead.
 */

import { BinaryHeap } from "@std/data-structures/binary-heap";
import { limits } from "../../../base/limits.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { type ListedKeys, MAX_SAMPLED_JOBS } from "../../../protocol/jobs/job_keys.ts";
import { NOT_BEFORE_HEADER } from "../../../protocol/jobs/work.ts";
import type { SharePartition, WorkGroup } from "../table/work_group.ts";
import { timeIn } from "../dispatch/job_headers.ts";
import type { MessageSource } from "../message_source.ts";
import { latestQuietEndMs } from "../quiet_times.ts";
import { classesOfQueues, type JobRange } from "../table/job_states.ts";
import type { WorkTable } from "../table/work_table.ts";
import { type KeyName, keyNameOf, keyOfName } from "./key_names.ts";

export interface CountedKey {
  readonly name: KeyName;
  waiting: number;
  running: number;
}

export interface CountedKeys {
  readonly keys: Iterable<CountedKey>;
  readonly isComplete: boolean;
}

const MAX_SAMPLED_BYTES = 8 * 1024 * 1024;
/** Each range may cost the broker a whole batch. */
const MAX_SAMPLED_RANGES = 4_096;

/** Returns the first `limit` keys, or fewer if they are so long that they would not fit a response. */
export function busiestKeys({ keys, isComplete }: CountedKeys, limit: number): ListedKeys {
  const kept = new BinaryHeap<CountedKey>((left, right) => byJobs(right, left));
  let keyCount = 0;
  for (const key of keys) {
    keyCount += 1;
    if (kept.length === limit && byJobs(key, kept.peek()!) > 0) continue;
    kept.push(key);
    if (kept.length > limit) kept.pop();
  }
  let bytes = 0;
  const listed = Array.from({ length: kept.length }, () => kept.pop()!).reverse()
    .filter(({ name }, at) => (bytes += name?.length ?? 0) <= limits.recordBytes || at === 0)
    .map(({ name, waiting, running }) => ({ key: keyOfName(name), waiting, running }));
  return { keys: listed, keyCount, isComplete };
}

function byJobs(left: CountedKey, right: CountedKey): number {
  return right.waiting - left.waiting || right.running - left.running ||
    (left.name === null || (right.name !== null && left.name < right.name) ? -1 : 1);
}

/**
 * Counts the keys of the running jobs, and of the waiting jobs with the lowest offsets. Jobs in their
 * quiet time are waiting too, and only their messages tell them from jobs with a delay of their own.
 */
export async function sampleKeys(
  messages: MessageSource,
  group: WorkGroup,
  nowMs: number,
): Promise<CountedKeys> {
  const busy = [...group.sharePartitions.values()]
    .filter(({ table }) => table.oldestOpen < table.next);
  const quietEndMs = group.settings.debounce ? latestQuietEndMs(group, nowMs) : nowMs;
  const keys = new Map<KeyName, CountedKey>();
  let isComplete = true;
  await Promise.all(busy.map(async (sharePartition) => {
    const { running, undue, ranges, isCut } = sampleOf(
      sharePartition,
      nowMs,
      quietEndMs,
      busy.length,
    );
    if (ranges.length === 0) return;
    const maxBytes = Math.ceil(MAX_SAMPLED_BYTES / busy.length);
    const { records, readTo } = await messages.readRanges(sharePartition, ranges, maxBytes);
    if (isCut || readTo < ranges.at(-1)!.to) isComplete = false;
    for (const record of records) {
      const { key, offset } = record;
      if (undue.has(offset) && timeIn(record, NOT_BEFORE_HEADER)) continue;
      const name = keyNameOf(key);
      const counts = keys.getOrInsert(name, { name, waiting: 0, running: 0 });
      counts[running.has(offset) ? "running" : "waiting"] += 1;
    }
  }));
  return { keys: keys.values(), isComplete };
}

/** Selects the jobs of one partition, which gets one of `parts` equal parts of the sample. */
function sampleOf({ table }: SharePartition, nowMs: number, quietEndMs: number, parts: number) {
  const ranges: OffsetRange[] = [];
  const running = new Set<number>();
  const undue = new Set<number>();
  let room = Math.ceil(MAX_SAMPLED_JOBS / parts);
  const sample = (isCut: boolean) => {
    return { running, undue, ranges: ranges.sort((left, right) => left.from - right.from), isCut };
  };
  const dueJobs = table.listIn(["waiting", "blocked"], 0, Infinity, nowMs);
  const laterJobs = freshJobsDueIn(table, nowMs, quietEndMs);
  for (const list of [table.listIn(["leased", "invisible"]), dueJobs, laterJobs]) {
    for (const { from, to, state, dueAtMs } of list) {
      if (room === 0 || ranges.length >= MAX_SAMPLED_RANGES / parts) return sample(true);
      const end = Math.min(to, from + room);
      ranges.push({ from, to: end });
      room -= end - from;
      const isRunning = state === "leased" || (state === "invisible" && dueAtMs > nowMs);
      const marked = isRunning ? running : list === laterJobs ? undue : null;
      for (let offset = from; marked !== null && offset < end; offset += 1) marked.add(offset);
      if (end < to) return sample(true);
    }
  }
  return sample(false);
}

function* freshJobsDueIn(
  table: WorkTable,
  dueAfterMs: number,
  dueByMs: number,
): Generator<JobRange> {
  if (dueByMs <= dueAfterMs) return;
  const filter = { classes: classesOfQueues("fresh"), dueAfterMs, dueByMs };
  for (let jobs = table.find(filter); jobs !== null; jobs = table.find(filter, jobs.to)) yield jobs;
}
