/**
 * Hands out committed batches as they lie in the log, with offset and epoch patched in.
 * A fetch that finds too little waits for more without costing anything until it arrives. That of a
 * Kafka client names several partitions.
 */

import { type Clock, sleep } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { TurnBudget } from "../../base/turn_budget.ts";
import {
  emptyBatch,
  isTransactional,
  makePlain,
  patchBaseOffset,
  readBatchHeader,
} from "../batch/batch_header.ts";
import { endOffsetOf, mostRecordBytes, recordsAsStored } from "../batch/batch_reader.ts";
import { batchIn } from "../partition/commands.ts";
import type { PartitionMachine } from "../partition/machine.ts";
import type { Location } from "../partition/offset_index.ts";
import type { FetchAnswer, FetchRequest } from "../protocol/mod.ts";
import type { Entry } from "../../consensus/raft/types.ts";
import type { ServedPartition } from "./served_partition.ts";

/** Fetches that wait at the same time in one broker; more are refused. */
const MOST_WAITING = 16_384;
/** Longest wait for one request. */
const LONGEST_WAIT_MS = 60_000;
/** Most bytes of batches in one answer: with one more batch it still fits a frame. */
const MOST_BYTES = limits.peerFrameBytes / 2;

interface Wish extends Pick<FetchRequest, "minBytes" | "maxBytes" | "maxWaitMs"> {
  /** Asked for only if the fetch has to wait; it ends the wait. */
  readonly signal: () => AbortSignal;
  /** Without it a partition is passed over while its leader may not show what it has. */
  readonly afterWait?: () => Promise<unknown> | null;
}

export class Fetching {
  /** Fetches that wait for messages. */
  waiting = 0;
  private readonly budget: TurnBudget;

  constructor(private readonly clock: Clock, private readonly mostWaiting: number = MOST_WAITING) {
    this.budget = new TurnBudget(clock);
  }

  async fetch(
    partition: ServedPartition,
    request: FetchRequest,
    signal: () => AbortSignal,
  ): Promise<FetchAnswer> {
    const { replica, machine } = partition;
    const isNew = mayLag(partition, request.offset);
    if (isNew || request.isolation === "linearizable") {
      await replica.readBarrier();
    }
    const gathering = new Gathering(partition, request.offset, request.maxBytes);
    // It may have been elected again during a wait.
    const afterWait = () => mayLag(partition, request.offset) ? replica.readBarrier() : null;
    await this.gather([gathering], { ...request, maxBytes: gathering.maxBytes, signal, afterWait });
    if (gathering.failure !== null) throw gathering.failure;
    // More may have come since the last look. Nothing in the answer means that there is nothing.
    if (gathering.bytes === 0) {
      gathering.readOn();
      this.budget.take(gathering.bytes);
    }
    if (gathering.bytes === 0 && gathering.hasMore && machine.locate(request.offset) !== null) {
      throw unwritten(partition, "fetch from", request.offset);
    }
    const { startOffset } = partition;
    // A reader may be beyond: one of all messages, or one who found the end before a transaction began.
    const endOffset = Math.max(gathering.end, request.offset);
    // Clients of the first releases know no transactions, and no other one needs to hear of them.
    return { batches: gathering.batches.map(makePlain), startOffset, endOffset };
  }

  /** Reads until there are `minBytes` in all, a partition has failed, or the time is over. */
  async gather(all: readonly Gathering[], wish: Wish): Promise<void> {
    const { clock, budget } = this;
    const endMs = clock.monotonicMs() + Math.min(wish.maxWaitMs, LONGEST_WAIT_MS);
    let waits = false;
    try {
      for (;;) {
        // A message may wake thousands.
        if (budget.isSpent) await this.waitForRoom(wish);
        if (!waits) all.forEach((one) => one.attempt(() => one.requireInRange()));
        const isEnough = this.readOn(all, wish) >= Math.min(wish.minBytes, wish.maxBytes);
        const hasFailed = all.some(({ failure }) => failure !== null);
        const leftMs = endMs - clock.monotonicMs();
        if (isEnough || hasFailed || leftMs <= 0 || wish.signal().aborted) break;
        if (!waits) this.takePlace(all);
        waits = true;
        await waitForMore(clock, all, leftMs, wish.signal());
        await wish.afterWait?.();
      }
    } finally {
      if (waits) this.waiting -= 1;
    }
    const released = all.filter(({ isReleased }) => isReleased);
    for (const one of released) one.attempt(() => one.restart());
    if (released.length > 0) this.readOn(all, wish);
  }

  /** Takes in what there is now; returns the bytes of all partitions. */
  private readOn(all: readonly Gathering[], { maxBytes }: Wish): number {
    let bytes = 0;
    for (const one of all) {
      one.attempt(() => {
        one.partition.requireLeader("fetch from");
        if (bytes < maxBytes && one.partition.replica.divergence.mayShow) one.readOn();
        bytes += one.bytes;
      });
    }
    this.budget.take(bytes);
    return bytes;
  }

  private async waitForRoom({ signal, afterWait }: Wish): Promise<void> {
    await this.budget.room();
    if (signal().aborted) throw new TrilogError("cancelled", "Cannot fetch: the caller has gone");
    await afterWait?.();
  }

  private takePlace([first]: readonly Gathering[]): void {
    if (this.waiting >= this.mostWaiting) {
      const state = "too many others wait for messages";
      throw new TrilogError("overloaded", `Cannot fetch from ${first.partition.label}: ${state}`);
    }
    this.waiting += 1;
  }
}

/**
 * Whether a fetch needs a read barrier first; throws `not_leader`. The commit index of a new leader may
 * still be below that of its predecessor: a client would get too low an end, or start again because its
 * offset is beyond it.
 */
export function mayLag(partition: ServedPartition, offset: number): boolean {
  partition.requireLeader("fetch from");
  partition.requireOpen("fetch from");
  return offset > partition.machine.endOffset || !partition.replica.divergence.mayShow;
}

/** Resolves when one of the partitions has grown or changed its leader, or the time is over. */
async function waitForMore(
  clock: Clock,
  all: readonly Gathering[],
  longestMs: number,
  signal: AbortSignal,
): Promise<void> {
  if (all.length === 0) return await sleep(clock, longestMs);
  const woken = all.length === 1 ? null : new AbortController();
  const end = woken === null ? signal : AbortSignal.any([signal, woken.signal]);
  for (const one of all) one.release();
  await Promise.race(all.map((one) => one.partition.waitUntil(() => one.hasMore, longestMs, end)));
  woken?.abort();
}

/** `committed`: up to the first open transaction, without aborted messages. */
export type Reads = "committed" | "all";

/** Where a partition ends for readers of a kind. */
export function endFor({ machine }: Pick<ServedPartition, "machine">, reads: Reads): number {
  return reads === "all" ? machine.endOffset : machine.stableOffset;
}

/** Batches from an offset on. */
export class Gathering {
  readonly batches: Uint8Array[] = [];
  /** Of all batches that were found, those that are released included. */
  bytes = 0;
  /** Where reading goes on. */
  nextOffset: number;
  readonly maxBytes: number;
  isReleased = false;
  /** Why a fetch cannot go on here; null: it can. */
  failure: unknown = null;

  constructor(
    readonly partition: ServedPartition,
    private readonly offset: number,
    maxBytes: number,
    private readonly reads: Reads = "committed",
  ) {
    this.nextOffset = offset;
    this.maxBytes = Math.min(maxBytes, MOST_BYTES);
  }

  get end(): number {
    return endFor(this.partition, this.reads);
  }

  get hasMore(): boolean {
    return this.nextOffset < this.end;
  }

  /** Forgets the batches: thousands of fetches may wait for more, each with some megabytes. */
  release(): void {
    if (this.bytes === 0) return;
    this.batches.length = 0;
    this.isReleased = true;
  }

  /** Released batches are to be read again; throws where they are not kept any more. */
  restart(): void {
    this.requireInRange();
    this.isReleased = false;
    this.batches.length = this.bytes = 0;
    this.nextOffset = this.offset;
  }

  /** Throws `offset_out_of_range` for what lies before the first message or beyond the end. */
  requireInRange(): void {
    const { offset, partition: { label, startOffset, machine: { endOffset } } } = this;
    if (offset >= startOffset && offset <= endOffset) return;
    throw new TrilogError(
      "offset_out_of_range",
      `Cannot fetch from ${label} at offset ${offset}: it goes from ${startOffset} to ${endOffset}`,
    );
  }

  /** A failure of one partition leaves the others of a fetch alone. */
  attempt(act: () => void): void {
    try {
      if (this.failure === null) act();
    } catch (thrown) {
      this.failure = thrown;
    }
  }

  /**
   * Takes in what there is, at least one batch, however large, then up to `maxBytes`. Entries that
   * were committed by others while this disk had no room for them are not there to be read yet.
   */
  readOn(): void {
    const { machine } = this.partition;
    while (this.hasMore && (this.bytes < this.maxBytes || this.bytes === 0)) {
      const place = machine.locate(this.nextOffset);
      if (place === null) return;
      const room = Math.max(0, this.maxBytes - this.bytes);
      const entries = this.read(place.index, room);
      if (entries.length === 0 || !this.take(entries)) return;
    }
  }

  /** Entries that have rotted keep no reader from those before them. */
  private read(index: number, maxBytes: number): readonly Entry[] {
    try {
      return this.partition.replica.readCommitted(index, maxBytes);
    } catch (thrown) {
      if (this.bytes === 0 || !(thrown instanceof TrilogError)) throw thrown;
      return [];
    }
  }

  /** False when there is no room for more. */
  private take(entries: readonly Entry[]): boolean {
    const held = [...holding(this.partition, entries, this.nextOffset)];
    const heldBytes = held.reduce((sum, [{ data }]) => sum + data.length, 0);
    for (const [entry, { baseOffset, count }] of held) {
      const full = this.bytes > 0 && this.bytes + entry.data.length > this.maxBytes;
      if (full || !this.hasMore) return false;
      const view = stored(entry, baseOffset);
      // A view keeps all that was read with it, of which a compacted log may need little.
      const batch = view.buffer.byteLength > 2 * heldBytes ? view.slice() : view;
      const read = this.reads === "all" ? batch : withoutAborted(this.partition, batch);
      this.batches.push(read);
      this.bytes += read.length;
      this.nextOffset = baseOffset + count;
    }
    return true;
  }
}

/** The batch that holds `offset`, or the first behind it; undefined where this disk has none. */
export function batchAt(
  partition: ServedPartition,
  offset: number,
  reads?: Reads,
): Uint8Array | undefined {
  const gathering = new Gathering(partition, offset, 1, reads);
  gathering.readOn();
  return gathering.batches[0];
}

/**
 * Those of `entries` that hold the offsets from `offset` on, in order, with their places. A compaction has
 * appended batches again between newer ones.
 */
export function* holding(
  { machine }: Pick<ServedPartition, "machine">,
  entries: readonly Entry[],
  offset: number,
): Generator<readonly [Entry, Location], void, undefined> {
  let place = machine.locate(offset);
  for (const entry of entries) {
    if (place?.index !== entry.index) continue;
    yield [entry, place];
    place = machine.locate(place.baseOffset + place.count);
  }
}

/** A batch as consumers see it. Changes the entry, which was read for this caller alone. */
export function stored(entry: Entry, baseOffset: number): Uint8Array {
  const batch = batchIn(entry.data);
  patchBaseOffset(batch, baseOffset, entry.term);
  return batch;
}

/** A batch with its offset, or an empty one in its place where its transaction was aborted. */
function withoutAborted({ machine }: ServedPartition, batch: Uint8Array): Uint8Array {
  if (!isAborted(machine, batch)) return batch;
  const { baseOffset, offsets, leaderEpoch } = readBatchHeader(batch);
  return emptyBatch(baseOffset, baseOffset + offsets, leaderEpoch);
}

/** Whether a batch, with its offset, belongs to an aborted transaction. */
export function isAborted({ transactions }: PartitionMachine, batch: Uint8Array): boolean {
  return isTransactional(batch) && transactions.isAborted(readBatchHeader(batch));
}

/**
 * The offset of the first committed message from `offset` on, or the end of these: compactions and aborted
 * transactions leave offsets out.
 */
export function firstMessageFrom(partition: ServedPartition, offset: number): number {
  const { machine } = partition;
  for (let next = offset; next < machine.stableOffset;) {
    const batch = batchAt(partition, next);
    if (batch === undefined) throw unwritten(partition, "read", next);
    partition.budget.take(mostRecordBytes(batch));
    for (const record of recordsAsStored(batch)) if (record.offset >= next) return record.offset;
    next = endOffsetOf(batch);
  }
  return Math.max(offset, machine.stableOffset);
}

/** Others have committed messages for which this disk has no room yet. */
export function unwritten({ label }: ServedPartition, act: string, offset: number): TrilogError {
  const state = `the messages from offset ${offset} on are not on this disk yet`;
  return new TrilogError("unavailable", `Cannot ${act} ${label}: ${state}`);
}
