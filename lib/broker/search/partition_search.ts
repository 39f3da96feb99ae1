/**
 * This module serves `broker.search`, which scans a partition from its newest messages to its oldest
 * ones without an index.
 */

import { isRestoreJump, reportedLosses } from "../../protocol/topics/epoch_offsets.ts";
import { binarySearch } from "../../base/collections/binary_search.ts";
import { type Clock, yieldToEventLoop } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  readBatchHeader,
} from "../../protocol/batch/batch_header.ts";
import { type BatchRecord, decodedRecordsOf } from "../../protocol/batch/batch_reader.ts";
import { decompress } from "../../protocol/batch/compression.ts";
import { decompressedRecords } from "../../protocol/batch/large_validation.ts";
import type { OffsetRange } from "../../protocol/batch/record_selection.ts";
import { LARGEST_LIMITS } from "../../protocol/batch/size_limits.ts";
import {
  type FoundMessage,
  MAX_FOUND_JOBS,
  MAX_SEARCHED_RANGES,
  type SearchRequest,
  type SearchResponse,
} from "../../protocol/topics/search.ts";
import { earliestFinishMs, requireValidFilter } from "../../protocol/topics/search_matching.ts";
import type { SearchTurns } from "../../partition/replica/search_turns.ts";
import { needsReadBarrier } from "../fetch/fetching.ts";
import type { ServedPartition } from "../served_partition.ts";
import { BackwardReader, type StoredBatch, WINDOW_BYTES } from "./backward_reader.ts";
import { BatchScreen } from "./batch_screen.ts";
import { bytesOfFound, foundMessageOf, type RecordTest, recordTestOf } from "./record_matching.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

/** A request ends after it has searched this much, or sooner if it has something to return. */
const MAX_SEARCHED_BYTES = 32 * 1024 * 1024;
const MAX_SEARCHED_BYTES_WITH_MATCH = 4 * 1024 * 1024;
/** A request that shares the server with many others still responds well before its deadline. */
const MAX_DURATION_MS = 1_000;
/** A response that exceeds this by one message still fits into a frame. */
const RESPONSE_BYTES = 512 * 1024;
/** A search yields to the event loop after this many records, however small they are. */
const RECORDS_PER_TURN = 250;

export async function searchPartition(
  partition: ServedPartition,
  request: SearchRequest,
  turns: SearchTurns,
  signal: AbortSignal,
): Promise<SearchResponse> {
  requireValid(partition, request);
  partition.requireLeader("search");
  partition.requireOpen("search");
  await partition.deferredEntries.beforeRead();
  const { clock } = turns;
  const endMs = clock.monotonicMs() + MAX_DURATION_MS;
  // A deposed leader could lack the entries of results that the search takes as copied.
  await partition.replica.readBarrier();
  const search = new PartitionSearch(partition, request, clock);
  do await turns.run(signal, () => search.step()); while (
    !search.isOver && clock.monotonicMs() < endMs
  );
  return search.response();
}

class PartitionSearch {
  private readonly messages: FoundMessage[] = [];
  private readonly absent: OffsetRange[] = [];
  private readonly reader: BackwardReader;
  private readonly screen: BatchScreen;
  private readonly test: RecordTest;
  private readonly limit: number;
  /** No message before this offset is as recent as the filter demands. */
  private readonly lowest: number;
  /** The offsets from this one on have been searched. */
  private position: number;
  private reachedMs: number | null = null;
  private hasUndecided = false;
  private searchedBytes = 0;
  private foundBytes = 0;
  /** The work since the search has last yielded to the event loop. */
  private turn = { bytes: 0, records: 0, startMs: 0 };

  constructor(
    private readonly partition: ServedPartition,
    private readonly request: SearchRequest,
    private readonly clock: Clock,
  ) {
    const { machine } = partition;
    const { filter, filter: { untilMs }, history } = request;
    const sinceMs = history === null ? filter.sinceMs : earliestFinishMs(filter);
    this.reader = new BackwardReader(partition);
    this.screen = new BatchScreen(request.filter, history !== null);
    this.test = recordTestOf(request);
    this.limit = Math.max(1, Math.min(request.limit, MAX_FOUND_JOBS));
    // The caller must learn which jobs have lost their messages between the compacted batches.
    this.lowest = !sinceMs || !machine.compactedBatches.isEmpty
      ? 0
      : machine.searchFrom(sinceMs)?.baseOffset ?? machine.stableOffset;
    // Only the timestamps of a history ascend. Those of other messages are their producers'.
    const end = history === null || untilMs === null ? Infinity : machine.searchEnd(untilMs);
    this.position = Math.min(machine.stableOffset, end);
  }

  get isOver(): boolean {
    const maxBytes = this.messages.length > 0 ? MAX_SEARCHED_BYTES_WITH_MATCH : MAX_SEARCHED_BYTES;
    return this.position === 0 || this.isFull || this.searchedBytes >= maxBytes;
  }

  private get isFull(): boolean {
    return this.messages.length >= this.limit || this.foundBytes >= RESPONSE_BYTES ||
      this.absent.length >= MAX_SEARCHED_RANGES;
  }

  /** Searches about one window's worth of bytes. */
  async step(): Promise<void> {
    const { partition } = this;
    await this.beginTurn();
    const endBytes = this.searchedBytes + WINDOW_BYTES;
    while (this.searchedBytes < endBytes && !this.isOver) {
      if (needsReadBarrier(partition, 0)) await partition.replica.readBarrier();
      const range = this.nextRange();
      if (range === null) this.finish();
      else await this.searchEndOf(range);
    }
    this.endTurn();
  }

  response(): SearchResponse {
    const { messages, absent, hasUndecided, reachedMs, searchedBytes, request: { ranges } } = this;
    const next = this.position > (ranges[0]?.from ?? Infinity) ? this.position : null;
    return { messages, absent, hasUndecided, next, reachedMs, searchedBytes };
  }

  /** Returns the highest range of retained offsets that remains to be searched. */
  private nextRange(): OffsetRange | null {
    const { ranges } = this.request;
    const count = binarySearch(0, ranges.length, (at) => ranges[at].from >= this.position);
    if (count === 0) return null;
    const from = Math.max(ranges[count - 1].from, this.lowest, this.partition.startOffset);
    const to = Math.min(ranges[count - 1].to, this.position);
    return from < to ? { from, to } : null;
  }

  private finish(): void {
    const { startOffset, gaps } = this.partition;
    // A history that was created after a restore begins at a jump, and has lost nothing before it.
    const isWhole = isRestoreJump({ from: 0, to: startOffset }, gaps.restoredTo);
    const isCutOff = this.request.history === null || (this.lowest <= startOffset && !isWhole);
    if (isCutOff) this.noteAbsent(0, Math.min(startOffset, this.position));
    this.position = 0;
  }

  private async searchEndOf(range: OffsetRange): Promise<void> {
    const { from, batches, readBytes } = this.reader.readEndOf(range);
    this.position = range.to;
    this.count(readBytes);
    for (const batch of batches) {
      const header = readBatchHeader(batch.bytes);
      this.passEmpty(header.baseOffset + header.offsets);
      await this.searchBatch(batch, header, Math.max(from, header.baseOffset));
      if (this.isOver) return;
    }
    this.passEmpty(from);
  }

  /** Searches the records of a batch from the offset `from` up to the position. */
  private async searchBatch(batch: StoredBatch, header: BatchHeader, from: number): Promise<void> {
    const { request: { history, textMatches } } = this;
    const to = this.position;
    const records = await this.recordsOf(batch, header);
    const needsText = !textMatches.some((offset) => offset >= from && offset < to);
    const hasHoles = history === null && header.count < header.offsets;
    // Items are found oldest first, and only the newest ones fit into the response.
    let items: (BatchRecord | OffsetRange)[] = [];
    if (hasHoles || batch.isLarge || this.screen.mayMatch(records, needsText, !this.hasUndecided)) {
      let next = from;
      for (const record of decodedRecordsOf(header, records)) {
        if (this.countRecord(record)) await this.yieldTurn();
        if (record.offset >= to) break;
        if (record.offset < from) continue;
        if (hasHoles && this.isRequested(next, record.offset)) {
          items.push({ from: next, to: record.offset });
        }
        next = record.offset + 1;
        const matches = this.isRequested(record.offset, next) && this.test(record);
        if (matches) items.push(record);
        this.hasUndecided ||= matches === null;
        if (items.length > 2 * MAX_ITEMS) items = items.slice(-MAX_ITEMS);
      }
      if (hasHoles && next < to) items.push({ from: next, to });
    }
    for (const item of items.reverse()) {
      if ("offset" in item) this.add(item);
      else this.noteAbsent(item.from, item.to);
      this.position = "offset" in item ? item.offset : item.from;
      if (this.isFull && this.position > from) return;
    }
    this.position = from;
    if (header.count > 0) this.reachedMs = Math.max(0, header.baseTimestampMs);
  }

  private async recordsOf({ bytes, isLarge }: StoredBatch, header: BatchHeader) {
    if (this.turn.bytes >= 2 * WINDOW_BYTES) await this.yieldTurn();
    const stored = bytes.subarray(BATCH_HEADER_BYTES, header.sizeBytes);
    if (header.compression === "none") return stored;
    const records = isLarge
      ? await decompressedRecords(bytes, header, () => this.yieldTurn())
      : decompress(header.compression, stored, LARGEST_LIMITS.batchBytes);
    this.count(records.length);
    return records;
  }

  private add(record: BatchRecord): void {
    const message = foundMessageOf(record, this.request.history !== null);
    this.messages.push(message);
    this.foundBytes += bytesOfFound(message);
    this.reachedMs = message.timestampMs;
  }

  /** Moves the position down to an offset, across offsets that lie between two batches. */
  private passEmpty(offset: number): void {
    const { position } = this;
    if (offset >= position) return;
    // A history reports a restore with a gap of its own.
    const ranges = this.request.history === null
      ? [{ from: offset, to: position }]
      : reportedLosses(this.partition.gaps, 0).toReversed();
    for (const { from, to } of ranges) {
      this.noteAbsent(Math.max(from, offset), Math.min(to, position));
    }
    this.position = offset;
  }

  private noteAbsent(from: number, to: number): void {
    const { absent, request: { ranges } } = this;
    if (from >= to) return;
    const count = binarySearch(0, ranges.length, (at) => ranges[at].from >= to);
    for (let at = count - 1; at >= 0 && ranges[at].to > from; at -= 1) {
      absent.push({ from: Math.max(from, ranges[at].from), to: Math.min(to, ranges[at].to) });
    }
  }

  private isRequested(from: number, to: number): boolean {
    const { ranges } = this.request;
    const range = ranges[binarySearch(0, ranges.length, (at) => ranges[at].to > from)];
    return from < to && range !== undefined && range.from < to;
  }

  private count(bytes: number): void {
    this.searchedBytes += bytes;
    this.turn.bytes += bytes;
  }

  /** Returns whether the search must yield before it examines the record. */
  private countRecord({ value }: BatchRecord): boolean {
    const { turn } = this;
    turn.records += 1;
    turn.bytes += value?.length ?? 0;
    return turn.records > RECORDS_PER_TURN || turn.bytes >= 4 * WINDOW_BYTES;
  }

  private async beginTurn(): Promise<void> {
    const { budget } = this.partition;
    if (budget.isExhausted) await budget.waitForCapacity();
    this.turn = { bytes: 0, records: 0, startMs: this.clock.monotonicMs() };
  }

  private endTurn(): void {
    this.partition.budget.charge(this.turn.bytes, this.clock.monotonicMs() - this.turn.startMs);
  }

  private async yieldTurn(): Promise<void> {
    this.endTurn();
    await yieldToEventLoop(this.clock);
    await this.beginTurn();
  }
}

/** This many matches and holes of one batch fill any response. */
const MAX_ITEMS = MAX_FOUND_JOBS + MAX_SEARCHED_RANGES;

function requireValid({ label }: ServedPartition, request: SearchRequest): void {
  const { ranges, textMatches } = request;
  requireValidFilter(request.filter);
  const isSorted = ranges.every(({ from, to }, at) =>
    from < to && (at === 0 || from >= ranges[at - 1].to)
  );
  if (isSorted && Math.max(ranges.length, textMatches.length) <= MAX_SEARCHED_RANGES) return;
  const reason = isSorted
    ? `a request may name at most ${MAX_SEARCHED_RANGES} ranges and as many offsets`
    : "the ranges must be sorted, and must be neither empty nor overlap";
  throw new TrilogError(
    "invalid_argument",
    sentence`Cannot search ${partitionNoun(label)}: ${reason}`,
  );
}
