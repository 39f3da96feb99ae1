/**
 * This module serves fetch requests. It returns committed batches as they are stored in the log,
 * and fills in only their base offset and leader epoch. A fetch that finds fewer bytes than it
 * requires waits for more messages, and uses no CPU time while it waits. A fetch from a Kafka
 * client can cover several partitions.
 */

import { ByteReservations } from "../../base/load/byte_reservations.ts";
import { type Clock, TIME_SLICE_MS, yieldToEventLoop } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { TURN_BYTES, TurnBudget } from "../../base/load/turn_budget.ts";
import {
  type BatchHeader,
  clearTransactional,
  emptyBatch,
  isTransactional,
  patchBaseOffset,
  readBatchHeader,
} from "../../protocol/batch/batch_header.ts";
import type { PartitionMachine } from "../../partition/machine.ts";
import type { Location } from "../../partition/offset_index.ts";
import { largeHeaderIn } from "../../partition/pieces.ts";
import type { FetchRequest, FetchResponse } from "../../protocol/mod.ts";
import type { Entry } from "../../consensus/raft/types.ts";
import { FetchWaits, type WatchedPartition } from "./fetch_waits.ts";
import type { ServedPartition } from "../served_partition.ts";
import { storedBatch } from "./stored_batches.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

/** The maximum number of fetches that may wait in one broker. Further ones are refused. */
const MAX_WAITING = 16_384;
/** The maximum time for which one fetch waits. */
const MAX_WAIT_MS = 60_000;
/**
 * The maximum size of the batches in one response. The response still fits into a frame if it
 * exceeds this by one batch.
 */
const MAX_RESPONSE_BYTES = limits.peerFrameBytes / 2;
/**
 * A fetch ends once it has read this many bytes of aborted batches. They take no room in the
 * response, so it could otherwise read gigabytes in one turn of the event loop.
 */
const MAX_OMITTED_BYTES = MAX_RESPONSE_BYTES;
/** The total size of the responses that exceed `MAX_RESPONSE_BYTES` and are being sent. */
const LARGE_RESPONSES_BYTES = 2 * limits.largeBatchBytes;

/** The connection on which a response is sent. */
export interface ResponsePath {
  /** Resolves when the connection has room for a large response. */
  ready(): Promise<void>;
  /** Returns null, or a promise that resolves when the client has read its earlier responses. */
  congestion?(): Promise<void> | null;
  /** Resolves when the response of the running request has been sent, or the connection has ended. */
  sent(): Promise<void>;
}

/** The partitions of a fetch that get a reader only when they change, which `hasMore` reports. */
export interface UnopenedPartitions extends WatchedPartition {
  /** Whether a partition could not be opened, which ends the wait. */
  readonly hasErrors: boolean;
  /** Adds the readers of the changed partitions to those of the fetch. */
  openChanged(): Promise<void> | null;
}

interface FetchLimits extends Pick<FetchRequest, "minBytes" | "maxBytes" | "maxWaitMs"> {
  /** Returns the signal that cancels the wait. It is called only if a wait takes long. */
  readonly signal: () => AbortSignal;
  /**
   * Runs after each wait, and may wait for a read barrier. If it is omitted, the fetch skips any
   * partition whose leader is not yet allowed to serve reads.
   */
  readonly afterWait?: () => Promise<unknown> | null;
  /** If this is given, large responses wait for each other, which bounds their memory. */
  readonly path?: ResponsePath | undefined;
  readonly unopened?: UnopenedPartitions | undefined;
}

export class FetchService {
  /** The number of fetches that are waiting for messages. */
  waiting = 0;
  private readonly budget: TurnBudget;
  private readonly largeResponses: ByteReservations;
  private readonly waits: FetchWaits;

  /** `turnBytes` can only lower the size of the responses that one turn of the event loop builds. */
  constructor(
    private readonly clock: Clock,
    private readonly maxWaiting: number = MAX_WAITING,
    turnBytes = Infinity,
  ) {
    this.budget = new TurnBudget(clock, Math.min(TURN_BYTES, turnBytes));
    this.largeResponses = new ByteReservations(clock, LARGE_RESPONSES_BYTES);
    this.waits = new FetchWaits(clock);
  }

  async fetch(
    partition: ServedPartition,
    request: FetchRequest,
    signal: () => AbortSignal,
    path?: ResponsePath,
  ): Promise<FetchResponse & { readonly isLarge: boolean }> {
    const { replica } = partition;
    const flushing = partition.deferredEntries.beforeRead();
    if (flushing !== null) await flushing;
    const needsBarrier = needsReadBarrier(partition, request.offset);
    if (needsBarrier || request.isolation === "linearizable") {
      await replica.readBarrier();
    }
    const reader = new BatchReader(partition, request.offset, request.maxBytes);
    // The replica may have lost and regained the leadership during a wait.
    const afterWait = () =>
      needsReadBarrier(partition, request.offset) ? replica.readBarrier() : null;
    const { minBytes, maxWaitMs } = request;
    const fetchLimits = { minBytes, maxBytes: reader.maxBytes, maxWaitMs, signal, afterWait, path };
    await this.readUntilEnough([reader], fetchLimits);
    if (reader.failure !== null) throw reader.failure;
    // More messages may have arrived since the last read. They must be included, because a client
    // takes an empty response to mean that the partition has no further messages.
    if (reader.bytes === 0) {
      reader.requireInRange();
      reader.readAvailable();
      this.budget.charge(reader.bytes + reader.omittedBytes);
      if (reader.deferredBytes > 0) await this.readDeferred(reader, fetchLimits);
      if (reader.failure !== null) throw reader.failure;
    }
    if (reader.bytes === 0 && reader.nextLocation !== null) {
      throw notOnDiskError(partition, "fetch from", request.offset);
    }
    const { startOffset } = partition;
    // The end offset in the response is never below the requested offset. The requested offset can
    // be beyond the last stable offset if the client reads uncommitted messages, or looked up the
    // end offset before a transaction began.
    const endOffset = Math.max(reader.end, request.offset);
    // The transactional flag is cleared, because the outcome has been applied here.
    const batches = reader.batches.map(clearTransactional);
    return { batches, startOffset, endOffset, isLarge: reader.hasLargeBatch };
  }

  /**
   * Reads until the partitions have `minBytes` in total, one of them fails, or the wait times out.
   */
  async readUntilEnough(readers: readonly BatchReader[], fetchLimits: FetchLimits): Promise<void> {
    const { clock, budget } = this;
    const { minBytes, maxBytes, maxWaitMs, signal, afterWait, path, unopened } = fetchLimits;
    const endMs = clock.monotonicMs() + Math.min(maxWaitMs, MAX_WAIT_MS);
    let isWaiting = false;
    let isCancelled = false;
    let prepared = 0;
    try {
      for (;;) {
        // One new message may wake thousands of fetches, so the work per event-loop turn is
        // limited.
        for (let congestion; (congestion = path?.congestion?.()) || budget.isExhausted;) {
          if (congestion) await congestion;
          await this.waitForBudget(fetchLimits);
        }
        while (unopened?.hasMore) {
          const opening = unopened.openChanged();
          if (opening !== null) await opening;
        }
        for (; prepared < readers.length; prepared += 1) {
          if (path !== undefined) readers[prepared].deferLargeBatch();
        }
        const isEnough = this.readAvailable(readers, maxBytes) >= Math.min(minBytes, maxBytes);
        if (isEnough || isCancelled || unopened?.hasErrors || readers.some(endsWaiting)) break;
        const leftMs = endMs - clock.monotonicMs();
        if (leftMs <= 0) break;
        if (!isWaiting) this.registerWaiter(readers);
        isWaiting = true;
        for (const reader of readers) {
          reader.discardBatches();
          // A fetch that waits for more bytes is still a reader after the appends that it has seen.
          void reader.partition.deferredEntries.beforeRead();
        }
        const watched = unopened === undefined ? readers : [...readers, unopened];
        isCancelled = await this.waits.wait(watched, leftMs, endMs, signal) === "cancelled";
        const barrier = afterWait?.();
        if (barrier) await barrier;
      }
    } finally {
      if (isWaiting) this.waiting -= 1;
    }
    if (readers.some(hasDiscardedBatches)) {
      for (const reader of readers.filter(hasDiscardedBatches)) reader.attempt(restart);
      this.readAvailable(readers, maxBytes);
    }
    const first = readers.find(({ bytes, deferredBytes }) => bytes + deferredBytes > 0);
    if (first?.deferredBytes) await this.readDeferred(first, fetchLimits);
  }

  /** Reads a batch that exceeds the size of a response, once there is memory for it. */
  private async readDeferred(reader: BatchReader, fetchLimits: FetchLimits): Promise<void> {
    const path = fetchLimits.path!;
    await path.ready();
    const release = await this.largeResponses.reserve(reader.deferredBytes, fetchLimits.signal());
    try {
      do {
        await yieldToEventLoop(this.clock);
        await path.ready();
        await this.waitForBudget(fetchLimits);
      } while (this.budget.isExhausted);
      reader.attempt(() => reader.readDeferred());
      // Reading and encoding the batch use up this turn of the event loop.
      this.budget.charge(reader.bytes, TIME_SLICE_MS);
    } finally {
      void path.sent().then(release);
    }
  }

  /**
   * Reads the batches that are available now. Returns the total bytes found in all partitions. Only
   * the first batch of a response may exceed a size limit (KIP-74).
   */
  private readAvailable(readers: readonly BatchReader[], maxBytes: number): number {
    let bytes = 0;
    for (const reader of readers) bytes += reader.bytes;
    let omittedBytes = 0;
    let isFull = false;
    for (const reader of readers) {
      if (reader.failure !== null) continue;
      try {
        reader.partition.requireLeader("fetch from");
        // A deletion during a wait can move the last stable offset past an open transaction's batch.
        reader.requireInRange();
        if (isFull || !reader.partition.replica.divergence.mayExposeState) continue;
        const otherBytes = bytes - reader.bytes;
        reader.readAvailable(otherBytes === 0 ? null : maxBytes - otherBytes);
        bytes = otherBytes + reader.bytes;
        const isCutOff: boolean = reader.isComplete && maxBytes - otherBytes <= reader.maxBytes;
        omittedBytes += reader.omittedBytes;
        if (omittedBytes >= MAX_OMITTED_BYTES) reader.complete();
        isFull = isCutOff || reader.deferredBytes > 0 || (bytes > 0 && bytes >= maxBytes) ||
          omittedBytes >= MAX_OMITTED_BYTES;
      } catch (thrown) {
        reader.fail(thrown);
      }
    }
    this.budget.charge(bytes + omittedBytes);
    return bytes;
  }

  private async waitForBudget({ signal, afterWait }: FetchLimits): Promise<void> {
    await this.budget.waitForCapacity();
    if (signal().aborted) {
      throw new TrilogError("cancelled", "Cannot fetch: the caller has cancelled the request");
    }
    await afterWait?.();
  }

  private registerWaiter([first]: readonly BatchReader[]): void {
    if (this.waiting >= this.maxWaiting) {
      const reason = "too many other fetches are waiting for messages";
      throw new TrilogError(
        "overloaded",
        sentence`Cannot fetch from ${partitionNoun(first.partition.label)}: ${reason}`,
      );
    }
    this.waiting += 1;
  }
}

/**
 * Returns whether a fetch needs a read barrier first. Throws `not_leader` on a follower. The commit
 * index of a new leader may still be lower than that of the previous leader. Without the barrier, a
 * client could get an end offset that is too low, or reset its position because its offset appears
 * to be out of range.
 */
export function needsReadBarrier(partition: ServedPartition, offset: number): boolean {
  partition.requireLeader("fetch from");
  partition.requireOpen("fetch from");
  return offset > partition.machine.endOffset || !partition.replica.divergence.mayExposeState;
}

const restart = (reader: BatchReader) => reader.restart();
const hasDiscardedBatches = (reader: BatchReader) => reader.hasDiscardedBatches;
const endsWaiting = ({ isComplete, failure }: BatchReader) => isComplete || failure !== null;

/**
 * The isolation level of a read. `committed` stops at the first open transaction and omits aborted
 * messages.
 */
export type Isolation = "committed" | "all";

/** Returns the end offset of a partition for the given isolation level. */
export function endOffsetFor(
  { machine }: Pick<ServedPartition, "machine">,
  isolation: Isolation,
): number {
  return isolation === "all" ? machine.endOffset : machine.stableOffset;
}

/** What a reader has found since it started or restarted. */
class ReadProgress {
  /** The total size of the batches, including those that were discarded before a wait. */
  bytes = 0;
  /** The bytes that were read for aborted batches, which empty ones have replaced. */
  omittedBytes = 0;
  hasDiscardedBatches = false;
  hasLargeBatch = false;
  /** The size of the first batch if the reader has stopped at it, and 0 otherwise. */
  deferredBytes = 0;
  /** Whether the reader may add no further batch, so that waiting is of no use. */
  isComplete = false;

  constructor(public nextOffset: number) {}
}

/** Reads and collects the batches of one partition, starting at an offset. */
export class BatchReader {
  readonly batches: Uint8Array[] = [];
  readonly maxBytes: number;
  private progress: ReadProgress;
  private error: unknown = null;
  private deferredAboveBytes = Infinity;
  /** The bytes that other partitions have left of the response, or null if they have no batches. */
  private allowedBytes: number | null = null;

  /**
   * With `isolatesLargeBatch`, a large batch is returned without other batches. That bounds the
   * memory of callers that decompress all of them.
   */
  constructor(
    readonly partition: ServedPartition,
    readonly offset: number,
    maxBytes: number,
    private readonly isolation: Isolation = "committed",
    private readonly isolatesLargeBatch = true,
  ) {
    this.progress = new ReadProgress(offset);
    this.maxBytes = Math.min(maxBytes, MAX_RESPONSE_BYTES);
  }

  /** The error that ended the fetch from this partition, or null if there was none. */
  get failure(): unknown {
    return this.error;
  }

  get bytes(): number {
    return this.progress.bytes;
  }

  get omittedBytes(): number {
    return this.progress.omittedBytes;
  }

  get nextOffset(): number {
    return this.progress.nextOffset;
  }

  get hasDiscardedBatches(): boolean {
    return this.progress.hasDiscardedBatches;
  }

  get hasLargeBatch(): boolean {
    return this.progress.hasLargeBatch;
  }

  get deferredBytes(): number {
    return this.progress.deferredBytes;
  }

  get isComplete(): boolean {
    return this.progress.isComplete;
  }

  get end(): number {
    return endOffsetFor(this.partition, this.isolation);
  }

  private get limitBytes(): number {
    return Math.min(this.maxBytes, this.allowedBytes ?? Infinity);
  }

  /** Whether the next batch is the first of the response, which may have any size. */
  private get isAtFirstBatch(): boolean {
    return this.bytes === 0 && this.allowedBytes === null;
  }

  get hasMore(): boolean {
    return this.nextOffset < this.end;
  }

  /** The location of the next batch, or null if all offsets up to the end lack a message. */
  get nextLocation(): Location | null {
    const location = this.hasMore ? this.partition.machine.locate(this.nextOffset) : null;
    return location !== null && this.mayRead(location) ? location : null;
  }

  /** The batch behind a gap may belong to an open transaction, although the gap is before the end. */
  private mayRead({ baseOffset }: Location): boolean {
    return Math.max(baseOffset, this.nextOffset) < this.end;
  }

  /**
   * Discards the collected batches before a wait. Thousands of fetches may be waiting, and each
   * could otherwise hold several megabytes.
   */
  discardBatches(): void {
    if (this.bytes === 0) return;
    this.batches.length = 0;
    this.progress.hasDiscardedBatches = true;
  }

  /** Leaves the batches from `index` on for the next fetch. They still count in {@link bytes}. */
  dropBatchesFrom(index: number): void {
    this.progress.nextOffset = readBatchHeader(this.batches[index]).baseOffset;
    this.batches.length = index;
  }

  /**
   * Resets the reader so that it reads the discarded batches again. Throws if retention has deleted
   * them.
   */
  restart(): void {
    this.requireInRange();
    this.batches.length = 0;
    this.progress = new ReadProgress(this.offset);
  }

  /**
   * Throws `offset_out_of_range` if the requested offset is before the start offset or after the
   * end offset.
   */
  requireInRange(): void {
    const { offset, partition } = this;
    const { startOffset, machine: { endOffset } } = partition;
    if (offset >= startOffset && offset <= endOffset) return;
    throw new TrilogError(
      "offset_out_of_range",
      `Cannot fetch from ${partition.label} at offset ${offset}: the valid offsets are ` +
        `${startOffset} to ${endOffset}`,
    );
  }

  /**
   * Runs `action` and records its error, so that a failure in one partition does not affect the other
   * partitions of the fetch.
   */
  attempt(action: (reader: BatchReader) => void): void {
    try {
      if (this.failure === null) action(this);
    } catch (thrown) {
      this.fail(thrown);
    }
  }

  fail(error: unknown): void {
    this.error = error;
  }

  complete(): void {
    this.progress.isComplete = true;
  }

  /** Makes the reader stop at a large batch that exceeds `aboveBytes`, instead of reading it. */
  deferLargeBatch(aboveBytes: number = MAX_RESPONSE_BYTES): void {
    this.deferredAboveBytes = aboveBytes;
  }

  /** Starts again and reads the batch that was deferred. */
  readDeferred(): void {
    this.deferredAboveBytes = Infinity;
    this.partition.requireLeader("fetch from");
    this.restart();
    if (this.partition.replica.divergence.mayExposeState) this.readAvailable();
  }

  /**
   * Reads the available batches up to `maxBytes`, but always at least one batch of any size. Other
   * replicas may have committed entries while this broker's disk was full. Such entries cannot be
   * read until this broker has stored them.
   *
   * `allowedBytes` is given if other partitions have already contributed to the response. No batch
   * may then exceed a limit.
   */
  readAvailable(allowedBytes: number | null = null): void {
    this.allowedBytes = allowedBytes;
    while (!this.isComplete && (this.bytes < this.maxBytes || this.bytes === 0)) {
      const location = this.nextLocation;
      if (location === null) return;
      const remainingBytes = Math.max(0, this.limitBytes - this.bytes);
      const entries = this.read(location.index, remainingBytes);
      if (entries.length === 0 || !this.addBatches(entries)) return;
      if (this.omittedBytes >= MAX_OMITTED_BYTES) this.complete();
    }
  }

  /**
   * Reads log entries. A corrupt entry does not fail the fetch if batches before it have already
   * been read.
   */
  private read(index: number, maxBytes: number): readonly Entry[] {
    const { replica } = this.partition;
    const isStrict = !this.isAtFirstBatch;
    try {
      const entries = replica.readCommitted(index, maxBytes, isStrict);
      // The next batch does not fit, so waiting for later ones would gain nothing.
      if (isStrict && entries.length === 0 && index <= replica.store.lastIndex()) this.complete();
      return entries;
    } catch (thrown) {
      if (this.bytes === 0 || !(thrown instanceof TrilogError)) throw thrown;
      return [];
    }
  }

  /**
   * Adds the batches in `entries`. Returns false if the size limit or the end offset has been
   * reached.
   */
  private addBatches(entries: readonly Entry[]): boolean {
    const located = entriesFromOffset(this.partition, entries, this.nextOffset);
    let locatedBytes = 0;
    for (const { entry } of located) locatedBytes += entry.data.length;
    for (const { entry, location } of located) {
      if (!this.mayRead(location)) return false;
      const { baseOffset, count } = location;
      const largeHeader = largeHeaderIn(entry.data);
      if (largeHeader !== null) return this.addLarge(entry, location, largeHeader);
      const full = !this.isAtFirstBatch && this.bytes + entry.data.length > this.limitBytes;
      if (full && this.allowedBytes !== null) this.progress.isComplete = true;
      if (full) return false;
      const view = batchWithOffset(this.partition, entry, baseOffset);
      // A view keeps the whole read buffer in memory. In a compacted log most of that buffer may be
      // obsolete, so the batch is copied then.
      const batch = view.buffer.byteLength > 2 * locatedBytes ? view.slice() : view;
      const read = this.isolation === "all" ? batch : withoutAborted(this.partition, batch);
      if (read !== batch) this.progress.omittedBytes += batch.length;
      this.add(read, baseOffset + count);
    }
    return true;
  }

  /** Adds the batch whose first piece is in `entry`. Returns false if no further batch fits. */
  private addLarge(entry: Entry, { baseOffset, count }: Location, header: BatchHeader): boolean {
    const { partition } = this;
    const isOmitted = this.isolation === "committed" && header.isTransactional &&
      partition.machine.transactions.isAborted({ ...header, baseOffset });
    if (isOmitted) {
      this.add(emptyBatch(baseOffset, baseOffset + count, entry.term), baseOffset + count);
      this.progress.omittedBytes += entry.data.length;
      // The piece has used up the size limit of this read, although the result is small.
      return false;
    }
    const fits = !this.isolatesLargeBatch && this.bytes + header.sizeBytes <= this.limitBytes;
    this.progress.isComplete = !fits;
    if (!this.isAtFirstBatch && !fits) return false;
    if (header.sizeBytes > this.deferredAboveBytes) {
      this.progress.deferredBytes = header.sizeBytes;
      return false;
    }
    // Callers that decode the batch may have to decompress this many bytes.
    partition.budget.charge(limits.largeBatchBytes);
    this.add(batchWithOffset(partition, entry, baseOffset), baseOffset + count);
    this.progress.hasLargeBatch = true;
    return fits;
  }

  private add(batch: Uint8Array, nextOffset: number): void {
    this.batches.push(batch);
    this.progress.bytes += batch.length;
    this.progress.nextOffset = nextOffset;
  }
}

/**
 * Returns the batch that contains `offset`, or else the next batch. Returns undefined if neither is
 * on this broker's disk.
 */
export function batchAt(
  partition: ServedPartition,
  offset: number,
  isolation?: Isolation,
): Uint8Array | undefined {
  const reader = new BatchReader(partition, offset, 1, isolation);
  reader.readAvailable();
  return reader.batches[0];
}

/**
 * Returns the entries that contain the offsets from `offset` on, in offset order, with their
 * locations. Other entries are skipped, because compaction copies old batches to the end of the
 * log, so that the log is not in offset order.
 */
function entriesFromOffset(
  { machine }: Pick<ServedPartition, "machine">,
  entries: readonly Entry[],
  offset: number,
): { readonly entry: Entry; readonly location: Location }[] {
  const located = [];
  let location = machine.locate(offset);
  for (const entry of entries) {
    if (location?.index !== entry.index) continue;
    located.push({ entry, location });
    location = machine.locate(location.baseOffset + location.count);
  }
  return located;
}

/**
 * Returns an entry's batch with its base offset and leader epoch filled in. This modifies the
 * entry, so the caller must own its buffer.
 */
export function batchWithOffset(
  partition: ServedPartition,
  entry: Entry,
  baseOffset: number,
): Uint8Array {
  const batch = storedBatch(partition, entry);
  patchBaseOffset(batch, baseOffset, entry.term);
  return batch;
}

/** Returns the batch, or an empty batch with the same offsets if its transaction was aborted. */
function withoutAborted({ machine }: ServedPartition, batch: Uint8Array): Uint8Array {
  if (!isAborted(machine, batch)) return batch;
  const { baseOffset, offsets, leaderEpoch } = readBatchHeader(batch);
  return emptyBatch(baseOffset, baseOffset + offsets, leaderEpoch);
}

/** Returns whether a batch belongs to an aborted transaction. Its base offset must be filled in. */
export function isAborted({ transactions }: PartitionMachine, batch: Uint8Array): boolean {
  return isTransactional(batch) && transactions.isAborted(readBatchHeader(batch));
}

/**
 * Returns the error for messages that other replicas have committed, but that this broker could not
 * store yet because its disk was full.
 */
export function notOnDiskError(
  { label }: ServedPartition,
  action: string,
  offset: number,
): TrilogError {
  const reason = `the messages from offset ${offset} on are not on this disk yet`;
  return new TrilogError(
    "unavailable",
    sentence`Cannot ${action} ${partitionNoun(label)}: ${reason}`,
  );
}
