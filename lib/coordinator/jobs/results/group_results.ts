/**
 * MACHINE. This module stores the results of one work group, oldest first, and the ids of its
 * unfinished jobs. Stored records never change, so a snapshot can refer to them while it is written.
 */

import { binarySearch } from "../../../base/collections/binary_search.ts";
import { utf8Length } from "../../../base/encoding/bytes.ts";
import * as t from "../../../base/encoding/codec.ts";
import {
  RESULT_OUTCOMES,
  resultFields,
  successorField,
} from "../../../protocol/jobs/job_results.ts";
import type { GapReason } from "../../../protocol/jobs/job_history.ts";
import {
  type HistoryCursor,
  type StoredGap,
  type UnrecordedJobs,
  withAppendedGap,
  withLoss,
} from "../history/history_cursor.ts";
import { type IdentifiedJob, JobIndex, newestOf, RangeIndex } from "./job_index.ts";
import type { OpenId } from "./result_batch.ts";
import { assert } from "../../../base/assert.ts";
import { imitationField, restartsField } from "../../../protocol/jobs/reruns.ts";

export const storedResult = t.record({
  sequence: t.whole,
  sharePartition: t.whole,
  offset: t.whole,
  /** The number of adjacent jobs. It is above 1 only for jobs without an id, a value or an error. */
  count: t.whole,
  outcome: t.word(...RESULT_OUTCOMES),
  /** The log time of the entry that finished the job. */
  endedAtMs: t.whole,
  ...resultFields,
  successor: successorField,
  isImitation: imitationField,
  restarts: restartsField,
});
export type StoredResult = t.Decoded<typeof storedResult>;

/** A result or an id counts as this many bytes towards its limit, plus the size of its texts. */
export const RECORD_BYTES = 150;

export function bytesOfResult({ id, value, error }: StoredResult): number {
  const errorBytes = error === null
    ? 0
    : RECORD_BYTES + utf8Length(error.worker + error.message + (error.stack ?? ""));
  return RECORD_BYTES + utf8Length(id ?? "") + utf8Length(value ?? "") + errorBytes;
}

export function bytesOfId({ id }: OpenId): number {
  return RECORD_BYTES + utf8Length(id);
}

export class GroupResults {
  nextSequence = 1;
  /** The total of the jobs whose results were evicted because of the size limit or a full disk. */
  evictedCount = 0;
  /** The log time of the last such eviction, or 0. */
  lastEvictionMs = 0;
  /** How far the results have been copied, or null if the group has no history. */
  cursor: HistoryCursor | null = null;
  /** It is null if the group has never had a history, or has had the same one for all its jobs. */
  unrecorded: UnrecordedJobs | null = null;
  jobCount = 0;
  bytes = 0;
  idBytes = 0;
  /** The results in the order of their sequence numbers. Those before `head` have been removed. */
  private results: (StoredResult | null)[] = [];
  private head = 0;
  /**
   * The removed share partitions whose results are still inside the list, but never at one of its
   * ends. Filtering the list for each partition of a deleted topic would take quadratic time.
   */
  private readonly removed = new Set<number>();
  private removedCount = 0;
  private readonly index = new JobIndex<StoredResult>();
  private readonly ranges = new RangeIndex<StoredResult>();
  private readonly ids = new JobIndex<OpenId>();

  get oldest(): StoredResult | null {
    return this.results[this.head] ?? null;
  }

  get newest(): StoredResult | null {
    return this.results.at(-1) ?? null;
  }

  get oldestUncopied(): StoredResult | null {
    return this.cursor && (this.oldestFirst(this.cursor.next).next().value ?? null);
  }

  get isOldestUncopied(): boolean {
    return (this.oldest?.sequence ?? -1) >= (this.cursor?.next ?? Infinity);
  }

  /** Whether entries or a gap wait to be appended to the group's history. */
  get hasUnfinishedHistory(): boolean {
    const { cursor, newest } = this;
    return cursor !== null && (cursor.gap !== null || (newest?.sequence ?? -1) >= cursor.next);
  }

  /** Returns the first `limit` results that the group's history still needs, oldest first. */
  uncopied(limit = Infinity): StoredResult[] {
    if (this.cursor === null) return [];
    if (this.removedCount > 0) return this.oldestFirst(this.cursor.next).take(limit).toArray();
    const from = this.positionOf(this.cursor.next);
    return this.results.slice(from, from + limit) as StoredResult[];
  }

  /** Records that the results before `next`, and a gap, have been appended to the history. */
  advanceCursor(next: number, appended: StoredGap | null): void {
    if (this.cursor === null) return;
    next = Math.max(this.cursor.next, Math.min(next, this.nextSequence));
    this.cursor = { ...(appended ? withAppendedGap(this.cursor, appended) : this.cursor), next };
  }

  /** Moves the cursor to `next` without entries for the results before it. */
  skipTo(next: number, reason: GapReason): void {
    for (const result of this.oldestFirst(this.cursor?.next ?? Infinity)) {
      if (result.sequence >= next) break;
      this.recordGap(result, reason);
    }
    this.advanceCursor(next, null);
  }

  /** Records that jobs get no entry, if the group has a history. */
  recordGap(ending: Pick<StoredResult, "endedAtMs" | "count">, reason: GapReason): void {
    this.cursor &&= withLoss(this.cursor, ending, reason);
  }

  /** Adds a result, whose sequence number must be at least {@link nextSequence}. */
  add(result: StoredResult): void {
    this.nextSequence = result.sequence + 1;
    this.results.push(result);
    if (result.count > 1) this.ranges.add(result);
    else this.index.add(result);
    this.jobCount += result.count;
    this.bytes += bytesOfResult(result);
  }

  /** `reason` is that of the gap which the history gets if it has not copied the result. */
  removeOldest(reason: GapReason): void {
    this.unlist(this.oldest!, reason);
    this.results[this.head++] = null;
    this.compact();
  }

  /** It replaces every single result, so that the order of the index stays that of a snapshot. */
  removeValues(): void {
    for (let at = this.head; at < this.results.length; at += 1) {
      const result = this.results[at]!;
      if (result.count > 1 || this.isRemoved(result)) continue;
      const bare = this.results[at] = { ...result, value: null };
      this.index.remove(result);
      this.index.add(bare);
      this.bytes += bytesOfResult(bare) - bytesOfResult(result);
    }
  }

  countEviction(jobCount: number, timeMs: number): void {
    this.evictedCount = Math.min(this.evictedCount + jobCount, Number.MAX_SAFE_INTEGER);
    this.lastEvictionMs = timeMs;
  }

  resultOf(sharePartition: number, offset: number): StoredResult | null {
    return this.index.get(sharePartition, offset) ?? this.ranges.get(sharePartition, offset) ??
      null;
  }

  /** Returns a copy of the list of results, oldest first. */
  list(): StoredResult[] {
    const results = this.results.slice(this.head) as StoredResult[];
    return this.removedCount === 0 ? results : results.filter((one) => !this.isRemoved(one));
  }

  /** Yields the results with lower sequence numbers than `before`, newest first. */
  *newestFirst(before: number): Generator<StoredResult, void, void> {
    for (let at = this.positionOf(before) - 1; at >= this.head; at -= 1) {
      if (!this.isRemoved(this.results[at])) yield this.results[at]!;
    }
  }

  /** Yields the results from the sequence number `from` on. */
  *oldestFirst(from: number): Generator<StoredResult, void, void> {
    for (let at = this.positionOf(from); at < this.results.length; at += 1) {
      if (!this.isRemoved(this.results[at])) yield this.results[at]!;
    }
  }

  /** Records the id of an unfinished job, unless the job already has one. */
  addId(openId: OpenId): void {
    if (this.ids.get(openId.sharePartition, openId.offset) !== undefined) return;
    this.ids.add(openId);
    this.idBytes += bytesOfId(openId);
  }

  idOf(sharePartition: number, offset: number): OpenId | null {
    return this.ids.get(sharePartition, offset) ?? null;
  }

  unfinishedWith(id: string): Iterable<OpenId> {
    return this.ids.withId(id);
  }

  removeId(openId: OpenId): void {
    this.ids.remove(openId);
    this.idBytes -= bytesOfId(openId);
    assert(this.idBytes >= 0, "only stored ids are removed");
  }

  hasIds(sharePartition: number): boolean {
    return (this.ids.byAddress.get(sharePartition)?.size ?? 0) > 0;
  }

  /** Returns the offsets of the unfinished jobs of a share partition that have ids. */
  offsetsWithIds(sharePartition: number): Iterable<number> {
    return this.ids.byAddress.get(sharePartition)?.keys() ?? [];
  }

  /** Returns a copy of the list of ids. Its order is the same on all replicas. */
  listIds(): OpenId[] {
    const lists = [...this.ids.byAddress].sort(([left], [right]) => left - right);
    return lists.flatMap(([, ids]) => [...ids.values()]);
  }

  /** Returns the newest job with an id, whether it is finished or not. */
  find(id: string, isKept: (result: StoredResult) => boolean = () => true): IdentifiedJob | null {
    const finished = [...this.index.withId(id)].filter(isKept);
    return newestOf<IdentifiedJob>([...this.ids.withId(id), ...finished]);
  }

  /** Returns the reruns whose ids have a stem, whether they are finished or not. */
  rerunsWith(stem: string, isKept: (result: StoredResult) => boolean): IdentifiedJob[] {
    return [...this.ids.rerunsWith(stem), ...[...this.index.rerunsWith(stem)].filter(isKept)];
  }

  stemsOfOpenReruns(): IteratorObject<string> {
    return this.ids.stems();
  }

  /** Removes the results and ids of a share partition. */
  forget(sharePartition: number): void {
    for (const openId of [...this.ids.byAddress.get(sharePartition)?.values() ?? []]) {
      this.removeId(openId);
    }
    const results = [
      ...this.index.byAddress.get(sharePartition)?.values() ?? [],
      ...this.ranges.of(sharePartition).reverse(),
    ];
    if (results.length === 0) return;
    for (const result of results) this.unlist(result, "deleted");
    this.removed.add(sharePartition);
    this.removedCount += results.length;
    for (; this.isRemoved(this.newest); this.removedCount -= 1) this.results.pop();
    this.compact();
  }

  private isRemoved(result: StoredResult | null): boolean {
    return result !== null && this.removed.has(result.sharePartition);
  }

  private compact(): void {
    for (; this.isRemoved(this.oldest); this.removedCount -= 1) this.results[this.head++] = null;
    if (2 * (this.head + this.removedCount) < this.results.length) return;
    [this.results, this.head, this.removedCount] = [this.list(), 0, 0];
    this.removed.clear();
  }

  private positionOf(sequence: number): number {
    const { results, head } = this;
    return binarySearch(head, results.length, (at) => results[at]!.sequence >= sequence);
  }

  private unlist(result: StoredResult, reason: GapReason): void {
    if (result.sequence >= (this.cursor?.next ?? Infinity)) this.recordGap(result, reason);
    if (result.count > 1) this.ranges.remove(result);
    else this.index.remove(result);
    this.jobCount -= result.count;
    this.bytes -= bytesOfResult(result);
  }
}
