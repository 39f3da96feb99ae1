/** MACHINE. This module stores the job records of one coordinator partition. It never evicts any. */

import { batched } from "../../base/collections/batched.ts";
import * as t from "../../base/encoding/codec.ts";
import { mixOf } from "../../base/encoding/mix.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { StateReader } from "../../consensus/multiraft/snapshots/state_stream.ts";
import {
  awaitsCancellation,
  bytesOfLargeValues,
  hasLibraryEntries,
  hasStoredFailure,
  isOpen,
  isVersioned,
  type JobRecord,
  jobRecord,
  lifetimeOf,
  startingVersionOf,
} from "./job_record.ts";
import { assert } from "../../base/assert.ts";

const FRAME_BYTES = 64 * 1024;
/** The table remembers this many of the requests that have stored signals for finished jobs. */
export const MAX_FINISHED_SIGNALS = 10_000;
/** One job adds this many of its signal ids to them. */
const FINISHED_SIGNAL_IDS = 32;
const storedRecords = t.list(jobRecord);
const storedRequests = t.list(t.text);

/** The records of one share partition. Everything but `records` is derived from them. */
export class PartitionRecords {
  readonly records = new Map<number, JobRecord>();
  /** The offsets of the jobs that have children without an ending. */
  readonly parents = new Set<number>();
  /** The offsets of the jobs whose cancellation is pending. */
  readonly cancelled = new Set<number>();
  /** The offsets of the jobs whose ids singleton jobs have taken, and that are not cancelled. */
  readonly succeeded = new Set<number>();
  /** The offsets of the children that have neither stored a step nor begun a wait. */
  readonly newChildren = new Set<number>();
  /** The offsets of the jobs that their last handlers did not match. */
  readonly mismatched = new Set<number>();
  /** The offsets of the jobs that have large values, and the size of those values. */
  readonly largeValueJobs = new Set<number>();
  largeValueBytes = 0;
  /** The number of begun jobs by their starting version. */
  readonly versions = new Map<number, number>();
  bytes = 0;
  /** The size of the records that hold only signals, which have arrived before the first step. */
  earlyBytes = 0;
  /** The number of jobs that have steps, waits, signals or a version. */
  begunCount = 0;
  /** The number of jobs that have a parent. */
  childCount = 0;
  /** The number of jobs that have a stored failure. */
  failedCount = 0;
  /** The number of jobs that have entries which only newer workers know. */
  libraryEntryCount = 0;
  /** The number of messages that the ends of the jobs will send. */
  endMessageCount = 0;
  /** The number of jobs that have restarted. */
  restartedCount = 0;
  /** The sum of a checksum of the fields that do not count towards `bytes`. */
  flagSum = 0;

  /** Adds a record to the derived values if `sign` is 1, and takes it out of them if it is -1. */
  count(record: JobRecord, sign: 1 | -1): void {
    const { offset, bytes, steps, signals, link, interruptedAfter } = record;
    const hasRun = steps.length > 0 || isVersioned(record);
    this.bytes += sign * bytes;
    if (hasRun || signals.length > 0) this.begunCount += sign;
    if (link !== null) this.childCount += sign;
    if (hasStoredFailure(record)) this.failedCount += sign;
    if (hasLibraryEntries(record)) this.libraryEntryCount += sign;
    this.flagSum += sign * (2 * ((interruptedAfter ?? -1) + 1) + Number(record.hasReportedDeath));
    for (const { refuseLate } of steps) if (refuseLate) this.flagSum += sign;
    // A restore marks every record as interrupted, even if no worker has received its job.
    const isEarly = !hasRun && link === null && (interruptedAfter === null || signals.length > 0);
    if (isEarly) this.earlyBytes += sign * bytes;
    const operation = sign === 1 ? "add" : "delete";
    if (!hasRun && link !== null) this.newChildren[operation](offset);
    const largeValueBytes = bytesOfLargeValues(record);
    this.largeValueBytes += sign * largeValueBytes;
    if (largeValueBytes > 0) this.largeValueJobs[operation](offset);
    if (awaitsCancellation(record)) this.cancelled[operation](offset);
    if (steps.some((step) => step.children !== null && isOpen(step))) {
      this.parents[operation](offset);
    }
    const version = startingVersionOf(record);
    if (version !== null) this.countVersion(version, sign);
    if (!record.lifetime) return;
    const { highestVersion, restarts, isCleanedUp, isCancelling, mismatch, endMessages } =
      record.lifetime;
    const flags = 4 * restarts + 2 * Number(isCleanedUp) + Number(isCancelling);
    this.flagSum += sign * mixOf(version ?? 0, highestVersion, flags);
    const { hasCancelledChildren, succession } = record.lifetime;
    this.flagSum += sign * (Number(hasCancelledChildren) + 2 * (succession?.length ?? 0));
    if (succession !== null && !isCancelling) this.succeeded[operation](offset);
    if (restarts > 0) this.restartedCount += sign;
    this.endMessageCount += sign * endMessages.length;
    if (mismatch !== null) this.mismatched[operation](offset);
  }

  private countVersion(version: number, sign: 1 | -1): void {
    const count = (this.versions.get(version) ?? 0) + sign;
    if (count === 0) this.versions.delete(version);
    else this.versions.set(version, count);
  }
}

export class RecordTable {
  /** The records by share partition. None of the entries is empty. */
  private readonly partitions = new Map<number, PartitionRecords>();
  /** The keys of the latest signal requests of finished jobs, oldest first. */
  private readonly finishedSignals = new Set<string>();
  bytes = 0;

  get isEmpty(): boolean {
    return this.partitions.size === 0;
  }

  /** Whether a snapshot can omit the table. */
  get isUnused(): boolean {
    return this.isEmpty && this.finishedSignals.size === 0;
  }

  of(sharePartition: number): PartitionRecords | undefined {
    return this.partitions.get(sharePartition);
  }

  get(sharePartition: number, offset: number): JobRecord | undefined {
    return this.partitions.get(sharePartition)?.records.get(offset);
  }

  sharePartitions(): Iterable<number> {
    return this.partitions.keys();
  }

  *withLargeValues(): Generator<JobRecord, void, void> {
    for (const { records, largeValueJobs } of this.partitions.values()) {
      for (const offset of largeValueJobs) yield records.get(offset)!;
    }
  }

  set(record: JobRecord): void {
    const { sharePartition, offset } = record;
    const partition = this.partitions.getOrInsertComputed(
      sharePartition,
      () => new PartitionRecords(),
    );
    const replaced = partition.records.get(offset);
    if (replaced !== undefined) partition.count(replaced, -1);
    partition.records.set(offset, record);
    partition.count(record, 1);
    this.bytes += record.bytes - (replaced?.bytes ?? 0);
  }

  delete(sharePartition: number, offset: number): void {
    const partition = this.partitions.get(sharePartition);
    const record = partition?.records.get(offset);
    if (partition === undefined || record === undefined) return;
    partition.records.delete(offset);
    partition.count(record, -1);
    this.bytes -= record.bytes;
    if (partition.records.size > 0) return;
    assert(partition.begunCount === 0, "a share partition without records has no begun jobs");
    this.partitions.delete(sharePartition);
  }

  /** Deletes the record of a finished job. The senders of its signals may still repeat them. */
  finish({ sharePartition, offset, signalRequests, lifetime }: JobRecord): void {
    const { finishedSignals } = this;
    this.delete(sharePartition, offset);
    const ids = lifetime?.signalIds.slice(-FINISHED_SIGNAL_IDS).concat(signalRequests);
    for (const id of ids ?? signalRequests) {
      finishedSignals.add(requestKey(sharePartition, offset, id));
    }
    while (finishedSignals.size > MAX_FINISHED_SIGNALS) {
      finishedSignals.delete(finishedSignals.values().next().value!);
    }
  }

  /**
   * Returns whether a request has stored a signal for a job, as far as that is remembered. The
   * digest of a signal with an id is also the id of its request.
   */
  hasSignalRequest(sharePartition: number, offset: number, requestId: string): boolean {
    const record = this.get(sharePartition, offset);
    if (!record) return this.finishedSignals.has(requestKey(sharePartition, offset, requestId));
    return record.signalRequests.includes(requestId) ||
      lifetimeOf(record).signalIds.includes(requestId);
  }

  deleteAll(sharePartition: number): void {
    this.bytes -= this.partitions.get(sharePartition)?.bytes ?? 0;
    this.partitions.delete(sharePartition);
  }

  /** Returns the records of the jobs in [from, to), ordered by offset. */
  within(sharePartition: number, from: number, to: number): JobRecord[] {
    const records = this.partitions.get(sharePartition)?.records;
    if (records === undefined) return [];
    if (to - from <= records.size) {
      return Array.from({ length: to - from }, (_, at) => records.get(from + at))
        .filter((record) => record !== undefined);
    }
    return records.values().filter(({ offset }) => offset >= from && offset < to).toArray()
      .sort((left, right) => left.offset - right.offset);
  }

  /** Returns a checksum, which is 0 for an unused table. */
  checksum(): number {
    return this.partitions.entries().reduce(
      (sum, [number, { records, bytes, largeValueBytes, flagSum }]) =>
        (sum + mixOf(number, records.size, bytes) + largeValueBytes + flagSum) >>> 0,
      this.finishedSignals.size,
    );
  }

  /** Returns the frames of a snapshot. They are encoded lazily, but show the table as it is now. */
  freeze(): Iterable<Packable> {
    const lists = [...this.partitions].sort(([left], [right]) => left - right)
      .map(([, { records }]) => [...records.values()]);
    const requests = [...this.finishedSignals];
    return (function* () {
      for (const records of lists) {
        for (const batch of batched(records, ({ bytes }) => bytes, FRAME_BYTES)) {
          yield storedRecords.encode(batch);
        }
      }
      yield null;
      for (const batch of batched(requests, ({ length }) => length, FRAME_BYTES)) {
        yield storedRequests.encode(batch);
      }
      yield null;
    })();
  }

  /** Reads the frames of {@link freeze}, one in each step. Throws `malformed`. */
  static *load(reader: StateReader): Generator<void, RecordTable, void> {
    const table = new RecordTable();
    for (const frame of reader.list()) {
      for (const record of storedRecords.decode(frame, "records of jobs")) table.set(record);
      yield;
    }
    for (const frame of reader.list()) {
      for (const key of storedRequests.decode(frame, "signals")) table.finishedSignals.add(key);
      yield;
    }
    return table;
  }
}

function requestKey(sharePartition: number, offset: number, requestId: string): string {
  return `${sharePartition}/${offset}/${requestId}`;
}
