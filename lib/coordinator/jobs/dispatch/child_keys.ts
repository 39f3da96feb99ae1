/**
 * This module finds the fresh jobs that an ordered group must start although it withholds the
 * others: its due children with keys, and the jobs that precede them with the same keys.
 *
 * It searches the backlog for those keys only, because locks for all of its keys would take memory
 * without a bound. One search serves all children that have become due since the previous one.
 */

import { hexOf } from "../../../base/encoding/bytes.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { classesOfQueues, type JobRange } from "../table/job_states.ts";
import { type PartitionScanOptions, READ_RETRY_DELAY_MS } from "./partition_scan.ts";

export interface ChildKeysOptions extends
  Pick<
    PartitionScanOptions,
    "clock" | "messages" | "sharePartition" | "onRead" | "onFailed"
  > {
  /** Returns the job that has the lock of a key, which is given in hexadecimal. */
  readonly holderOf: (key: string) => number | null;
}

interface ChildKey {
  readonly name: string;
  /** The jobs with the key that were fresh during the search, with the earliest one last. */
  readonly offsets: number[];
}

const FRESH = { classes: classesOfQueues("fresh") };
const READ_BYTES = 1024 * 1024;
const READ_RANGES = 1_024;

export class ChildKeys {
  /** The key of each child that a search has covered, or null if it has no key or no message. */
  private keys = new Map<number, ChildKey | null>();
  private isSearching = false;
  private failedAtMs = -Infinity;

  constructor(private readonly options: ChildKeysOptions) {}

  /** Returns the fresh jobs that must start next so that some children can, in offset order. */
  neededFor(children: Iterable<number>, nowMs: number): OffsetRange[] {
    const { table } = this.options.sharePartition;
    const isReady = (offset: number) => {
      const job = table.at(offset);
      return job?.state === "waiting" && isUndelivered(job) && job.dueAtMs <= nowMs;
    };
    const [needed, unknown] = [new Set<number>(), [] as number[]];
    const known = this.keys;
    this.keys = new Map();
    for (const child of children) {
      const job = table.at(child);
      if (!isUndelivered(job) || job!.dueAtMs > nowMs) continue;
      const key = known.get(child);
      if (key === undefined) {
        unknown.push(child);
        continue;
      }
      this.keys.set(child, key);
      const next = key === null ? child : this.nextWith(key, isReady) ?? child;
      if (isReady(next)) needed.add(next);
    }
    if (unknown.length > 0) void this.startSearch(unknown.sort(ascending));
    return [...needed].sort(ascending).map((offset) => ({ from: offset, to: offset + 1 }));
  }

  clear(): void {
    if (this.keys.size > 0) this.keys.clear();
  }

  /** Returns the job that has the lock of a key, or else the one that must get it next. */
  private nextWith({ name, offsets }: ChildKey, isReady: (offset: number) => boolean) {
    const { holderOf, sharePartition: { table } } = this.options;
    while (offsets.length > 0 && !isUndelivered(table.at(offsets.at(-1)!))) offsets.pop();
    return holderOf(name) ?? offsets.findLast(isReady);
  }

  private async startSearch(children: readonly number[]): Promise<void> {
    const { clock, onRead, onFailed } = this.options;
    if (this.isSearching || clock.monotonicMs() < this.failedAtMs + READ_RETRY_DELAY_MS) return;
    this.isSearching = true;
    try {
      await this.search(children);
    } catch (thrown) {
      this.failedAtMs = clock.monotonicMs();
      return onFailed(thrown);
    } finally {
      this.isSearching = false;
    }
    onRead();
  }

  private async search(children: readonly number[]): Promise<void> {
    const { table } = this.options.sharePartition;
    const found = new Map<number, ChildKey | null>(children.map((child) => [child, null]));
    const byName = new Map<string, ChildKey>();
    for await (const { offset, key } of messagesAt(this.options, children)) {
      if (key === null || !found.has(offset)) continue;
      const named = (name: string) => ({ name, offsets: [] });
      found.set(offset, byName.getOrInsertComputed(hexOf(key), named));
    }
    const end = children.at(-1)! + 1;
    const freshFrom = function* (from: number) {
      for (let jobs = table.find(FRESH, from, end); jobs; jobs = table.find(FRESH, jobs.to, end)) {
        yield { from: jobs.from, to: jobs.to };
      }
    };
    for await (const { offset, key } of messagesIn(this.options, freshFrom)) {
      if (key !== null) byName.get(hexOf(key))?.offsets.push(offset);
    }
    for (const { offsets } of byName.values()) offsets.reverse();
    for (const [child, key] of found) this.keys.set(child, key);
  }
}

type Source = Pick<ChildKeysOptions, "messages" | "sharePartition">;

/** Yields the messages at some ascending offsets. It may also yield those between them. */
export function messagesAt(
  source: Source,
  offsets: readonly number[],
): AsyncGenerator<BatchRecord> {
  return messagesIn(
    source,
    (from) =>
      offsets.values().filter((one) => one >= from).map((one) => ({ from: one, to: one + 1 })),
  );
}

/** Yields the messages of the ranges that `rangesFrom` lists from an offset on. */
async function* messagesIn(
  { messages, sharePartition }: Source,
  rangesFrom: (offset: number) => IteratorObject<OffsetRange>,
): AsyncGenerator<BatchRecord, void, void> {
  for (let from = 0;;) {
    const ranges = rangesFrom(from).take(READ_RANGES).toArray();
    if (ranges.length === 0) return;
    const { records, readTo } = await messages.readRanges(sharePartition, ranges, READ_BYTES);
    const to = Math.min(readTo, ranges.at(-1)!.to);
    yield* records.filter(({ offset }) => offset >= from && offset < to);
    from = to;
  }
}

function isUndelivered(job: JobRange | null): boolean {
  return (job?.state === "waiting" || job?.state === "blocked") && !job.wasDelivered;
}

function ascending(left: number, right: number): number {
  return left - right;
}
