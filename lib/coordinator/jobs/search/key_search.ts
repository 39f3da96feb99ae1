/**
 * This module finds the jobs of a group that have a key. The table stores no keys, so it reads the
 * messages of the jobs that meet the other conditions. One request reads a bounded amount, in small
 * parts between which the coordinator serves its workers. A search without a key reads nothing, and
 * only follows the scan.
 */

import { equalBytes } from "../../../base/encoding/bytes.ts";
import { type Clock, sleep } from "../../../base/time/clock.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { offsetsWithoutJumps } from "../../../protocol/topics/epoch_offsets.ts";
import type { ExpectedJobs, ListedJob } from "../../../protocol/jobs/jobs.ts";
import type { KeyCursor, KeyPage, KeyQuery } from "../../../protocol/jobs/jobs_by_key.ts";
import { MAX_FETCHED_RANGES } from "../../../protocol/topics/partitions.ts";
import { isTopicDeletedError } from "../../leadership.ts";
import type { SharePartition } from "../table/work_group.ts";
import {
  candidatesIn,
  comparePartitions,
  currentSharePartitions,
  listMatches,
  type Match,
  matchesNewJobs,
  type SearchContext,
  selectionOf,
  separatingAwaiting,
  visibleStateOf,
} from "./job_search.ts";
import type { MessageSource } from "../message_source.ts";

export interface KeySearchOptions {
  readonly clock: Clock;
  readonly messages: Pick<MessageSource, "offset" | "readRanges">;
  /** Returns the group as it is now. It throws if the caller may no longer read its messages. */
  readonly current: () => SearchContext;
  /** Waits a short time for the scan of a partition to reach an offset. */
  readonly awaitScan: (sharePartition: SharePartition, offset: number) => Promise<unknown>;
}

const READ_BYTES = 512 * 1024;
const READ_OFFSETS = 10_000;
/** The bounds of one request. A step is one read, or one wait for the scan. */
const MAX_STEPS = 16;
const MAX_REQUEST_MS = 1_000;
/** A partition that does not report its end within this time counts as unavailable. */
const END_TIMEOUT_MS = 2_000;

/** Returns a page of at most `query.limit` jobs. */
export async function listJobsByKey(
  options: KeySearchOptions,
  query: KeyQuery,
): Promise<KeyPage<ListedJob>> {
  const search = new KeySearch(options, query);
  await search.run();
  const { jobs, hasMore } = listMatches(options.current(), search.matches(), query.limit);
  const last = jobs.at(-1)!;
  return { jobs, ...search.progress(hasMore ? last.offset : null) };
}

/** Returns the next jobs for a bulk action. */
export async function selectJobsByKey(
  options: KeySearchOptions,
  query: KeyQuery,
): Promise<KeyPage<ExpectedJobs>> {
  const search = new KeySearch(options, query);
  await search.run();
  const { jobs } = selectionOf(search.matches(), query, Infinity);
  return { jobs, ...search.progress(null) };
}

/** The search of one request. It covers only one partition, so that its cursor has one `end`. */
class KeySearch {
  private readonly sharePartition: SharePartition | undefined;
  private readonly following: SharePartition | undefined;
  private from = 0;
  private end: number | null = null;
  private isFinished = false;
  private isUnavailable = false;
  /** Whether the table is full, so that the scan may continue once the caller has changed jobs. */
  private needsRoom = false;
  /** The offsets of the messages with the key, and of the jobs without a message, in order. */
  private readonly found: number[] = [];
  private readonly missing: number[] = [];
  private unscanned = 0;

  constructor(private readonly options: KeySearchOptions, private readonly query: KeyQuery) {
    const { topic, cursor } = query;
    [this.sharePartition, this.following] = currentSharePartitions(options.current().group)
      .filter((one) => topic === null || one.topic === topic)
      .filter((one) => cursor === null || comparePartitions(one, cursor) >= 0);
    if (cursor && this.sharePartition && comparePartitions(this.sharePartition, cursor) === 0) {
      ({ from: this.from, end: this.end } = cursor);
    }
  }

  async run(): Promise<void> {
    const { sharePartition, options: { clock } } = this;
    if (sharePartition === undefined) return;
    const endMs = clock.monotonicMs() + MAX_REQUEST_MS;
    try {
      const end = this.end ??= await this.endOf(sharePartition);
      for (let steps = 0; steps < MAX_STEPS; steps += 1) {
        await this.step(sharePartition, end);
        const isFull = this.needsRoom || this.found.length >= this.query.limit;
        if (this.isFinished || isFull || clock.monotonicMs() >= endMs) return;
      }
    } catch (thrown) {
      // A group keeps its state in a deleted topic for a while.
      if (!isTopicDeletedError(thrown)) throw thrown;
      this.isFinished = true;
    }
  }

  /** Returns the jobs that were found and that still meet the other conditions. */
  *matches(): Generator<Match, void, void> {
    const { sharePartition, query } = this;
    if (sharePartition === undefined) return;
    const context = this.options.current();
    const awaiting = context.awaitingIn?.(sharePartition);
    for (const { from, to } of rangesOf(this.found)) {
      // The errors were checked before the read, and a job keeps them.
      for (const jobs of separatingAwaiting(awaiting, sharePartition.table.list(from, to))) {
        const state = visibleStateOf(jobs, context.nowMs);
        if (state !== null && state === (query.state ?? state)) yield { sharePartition, jobs };
      }
    }
  }

  /** `lastOffset` is the offset of the last job of a page that had no room for all, or null. */
  progress(lastOffset: number | null): Omit<KeyPage<never>, "jobs"> {
    const { sharePartition, following, end } = this;
    // Later pages do not look the end up again, so this one must report an unavailable partition.
    const unscanned = Number(this.isUnavailable) + (lastOffset === null ? this.unscanned : 0);
    if (sharePartition === undefined) return { next: null, unscanned, unreadable: 0 };
    const { topic, partition, table } = sharePartition;
    // A job that has finished in the meantime may have lost its message for that reason.
    const unreadable =
      this.missing.filter((offset) =>
        offset < (lastOffset ?? Infinity) && (table.at(offset)?.state ?? "finished") !== "finished"
      ).length;
    if (lastOffset !== null) {
      return { next: { topic, partition, from: lastOffset + 1, end }, unscanned, unreadable };
    }
    const next: KeyCursor | null = this.isFinished
      ? following
        ? { topic: following.topic, partition: following.partition, from: 0, end: null }
        : null
      : { topic, partition, from: this.from, end };
    return { next, unscanned, unreadable };
  }

  /** Without a key, the scanned jobs of an unavailable partition can still be found. */
  private async endOf(sharePartition: SharePartition): Promise<number> {
    const { clock, messages } = this.options;
    const lookup = messages.offset(sharePartition, "latest");
    if (this.query.key !== null) return await lookup;
    const end = await Promise.race([
      lookup.catch((thrown) => isTopicDeletedError(thrown) ? Promise.reject(thrown) : undefined),
      sleep(clock, END_TIMEOUT_MS),
    ]);
    this.isUnavailable = end === undefined;
    return end ?? sharePartition.table.next;
  }

  private async step(sharePartition: SharePartition, end: number): Promise<void> {
    const { key } = this.query;
    const ranges = this.nextRanges(sharePartition, end);
    if (ranges.length > 0) {
      return key === null ? this.take(ranges) : await this.read(sharePartition, ranges, key);
    }
    const { table } = sharePartition;
    const scannedTo = table.next;
    this.isFinished = scannedTo >= end || !matchesNewJobs(this.query);
    if (this.isFinished) return;
    this.from = Math.max(this.from, scannedTo);
    this.needsRoom = table.isFull && this.found.length > 0;
    if (this.needsRoom) return;
    // A second wait outlasts a change of the partition's leader.
    for (let waits = 0; waits < 2; waits += 1) {
      await this.options.awaitScan(sharePartition, end - 1);
      if (table.next > scannedTo) return;
    }
    this.unscanned = end > this.from ? Math.max(1, offsetsWithoutJumps(this.from, end)) : 0;
    this.isFinished = true;
  }

  private take(ranges: readonly OffsetRange[]): void {
    for (const { from, to } of ranges) {
      for (let offset = from; offset < to && this.found.length < this.query.limit; offset += 1) {
        this.found.push(offset);
        this.from = offset + 1;
      }
    }
  }

  /** Returns the next offsets of the jobs that meet the other conditions. */
  private nextRanges(sharePartition: SharePartition, end: number): OffsetRange[] {
    const ranges: { from: number; to: number }[] = [];
    let room = READ_OFFSETS;
    for (
      const jobs of candidatesIn(this.options.current(), sharePartition, this.query, this.from)
    ) {
      if (jobs.from >= end || room === 0 || ranges.length === MAX_FETCHED_RANGES) break;
      const to = Math.min(jobs.to, end, jobs.from + room);
      const last = ranges.at(-1);
      if (last?.to === jobs.from) last.to = to;
      else ranges.push({ from: jobs.from, to });
      room -= to - jobs.from;
    }
    return ranges;
  }

  private async read(
    sharePartition: SharePartition,
    ranges: OffsetRange[],
    key: Uint8Array,
  ): Promise<void> {
    const { found, missing, query: { limit } } = this;
    const { records, readTo } = await this.options.messages
      .readRanges(sharePartition, ranges, READ_BYTES);
    let at = 0;
    for (const { from, to } of ranges) {
      for (let offset = from; offset < Math.min(to, readTo); offset += 1) {
        while (at < records.length && records[at].offset < offset) at += 1;
        const record = records.at(at);
        if (record?.offset !== offset) missing.push(offset);
        else if (record.key !== null && equalBytes(record.key, key)) found.push(offset);
        this.from = offset + 1;
        if (found.length >= limit) return;
      }
    }
  }
}

function rangesOf(offsets: readonly number[]): OffsetRange[] {
  const ranges: { from: number; to: number }[] = [];
  for (const offset of offsets) {
    const last = ranges.at(-1);
    if (last?.to === offset) last.to += 1;
    else ranges.push({ from: offset, to: offset + 1 });
  }
  return ranges;
}
