/**
 * This module implements `trilog consume` without a group. It prints partitions from a given start
 * position.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import { ChangeNotifier } from "../../base/async/change_notifier.ts";
import type { Clock } from "../../base/time/clock.ts";
import { toTrilogError, type TrilogError } from "../../base/errors.ts";
import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import type { Client } from "../../client/client.ts";
import type { Loss } from "../../client/consumer/consumer_options.ts";
import { type LogPosition, moveWithin } from "../../client/consumer/group_offsets.ts";
import type { PartitionReader } from "../../client/consumer/partition_reader.ts";
import type { LostRange } from "../../protocol/mod.ts";
import type { MessagePrinter } from "./message_printer.ts";

/** The client methods that this module uses. Tests supply a fake. */
export type ReadingClient = Pick<Client, "offset" | "reader" | "partitionRequest">;

export interface ConsumeOptions {
  readonly topic: string;
  readonly partitions: readonly number[];
  readonly position: LogPosition;
  /** Only messages with an earlier timestamp are printed. */
  readonly untilMs?: number | undefined;
  /** What to do if retention deletes messages before they are read. */
  readonly onBehind: "earliest" | "latest" | "fail";
  readonly follow: boolean;
  readonly printer: MessagePrinter;
  readonly signal: AbortSignal;
  /** Called when the reader reaches a range of offsets that was lost in an unclean recovery. */
  readonly onLoss?: (loss: Loss) => void;
  /** Looks up a partition's lost ranges, so that those before its first message are reported too. */
  readonly lostRanges?: (partition: number) => Promise<readonly LostRange[]>;
  /** Called if `lostRanges` fails. */
  readonly onLookupFailure?: (error: TrilogError) => void;
  /**
   * With `follow`, this detects partitions that are added to the topic, so that they are printed
   * too.
   */
  readonly added?: AddedPartitions;
}

/**
 * The clock and the partition count with which a reader detects that partitions were added to the
 * topic.
 */
export interface AddedPartitions {
  readonly clock: Clock;
  /** Returns the topic's last known partition count, or null if it is unknown. */
  readonly count: () => number | null;
}

/** The interval between checks for added partitions. */
const PARTITION_CHECK_INTERVAL_MS = 500;

/**
 * Prints the partitions concurrently. Each partition is read up to the end offset that it had when
 * reading began, or indefinitely with `follow`. Reading stops early when the printer's limit is
 * reached or the signal aborts.
 */
export async function consumePartitions(
  client: ReadingClient,
  options: ConsumeOptions,
  positionIn: (partition: number) => LogPosition = () => options.position,
): Promise<void> {
  const { partitions, follow, added } = options;
  const readTasks = partitions.map((partition) =>
    consumePartition(client, partition, positionIn(partition), options)
  );
  if (follow && added) readTasks.push(consumeAdded(client, options, added));
  await Promise.all(readTasks);
}

/** Prints partitions that are added later, each from its first message. */
async function consumeAdded(
  client: ReadingClient,
  options: ConsumeOptions,
  { clock, count }: AddedPartitions,
): Promise<void> {
  const { partitions, printer, signal } = options;
  let startedCount = partitions.length;
  let failure: unknown = null;
  const readTasks: Promise<void>[] = [];
  while (!printer.isFull && !signal.aborted) {
    const currentCount = count() ?? startedCount;
    for (; startedCount < currentCount; startedCount += 1) {
      const position = { kind: "offset", offset: 0 } as const;
      const read = consumePartition(client, startedCount, position, options);
      readTasks.push(read.catch((thrown) => void (failure ??= thrown)));
    }
    await new ChangeNotifier(clock).wait(() => false, PARTITION_CHECK_INTERVAL_MS, signal);
    if (failure !== null) throw failure;
  }
  await Promise.all(readTasks);
}

/**
 * Prints the last `count` messages across all partitions in timestamp order, preserving the order
 * within each partition. With `follow`, it then prints new messages. It holds `count` messages in
 * memory.
 */
export async function consumeLast(
  client: ReadingClient,
  count: number,
  options: ConsumeOptions,
): Promise<void> {
  const { partitions, follow, printer, signal } = options;
  const endOffsets = new Map<number, number>();
  let newest: readonly PartitionRecord[] = [];
  for (const partition of partitions) {
    const end = await offsetAt(client, partition, options, "latest");
    endOffsets.set(partition, end);
    const partitionRecords: PartitionRecord[] = [];
    const from = await startOffset(client, partition, { kind: "before_end", count }, end, options);
    for await (const records of recordsBetween(client, partition, from, end, options)) {
      for (const record of records) {
        partitionRecords.push({ partition, record: copyRecord(record) });
      }
    }
    newest = mergeNewest(newest, partitionRecords, count);
  }
  for (const { partition, record } of newest) {
    if (printer.isFull || signal.aborted) return;
    await printer.print(partition, [record]);
  }
  if (!follow) return;
  await consumePartitions(
    client,
    options,
    (at) => ({ kind: "offset", offset: endOffsets.get(at)! }),
  );
}

async function consumePartition(
  client: ReadingClient,
  partition: number,
  position: LogPosition,
  options: ConsumeOptions,
): Promise<void> {
  const { follow, printer, untilMs } = options;
  const end = follow ? Infinity : await offsetAt(client, partition, options, "latest");
  const from = await startOffset(client, partition, position, end, options);
  if (position.kind === "earliest" && from > 0) await reportLossesBefore(partition, from, options);
  const minOffset = position.kind === "offset" ? position.offset : 0;
  const fromMs = position.kind === "time" ? position.timeMs : -Infinity;
  // Producers set the timestamps, so a message of the period may follow any number of later ones.
  const isInPeriod = ({ timestampMs }: BatchRecord) =>
    untilMs === undefined || (timestampMs >= fromMs && timestampMs < untilMs);
  for await (const records of recordsBetween(client, partition, from, end, options)) {
    const selected = records.filter((record) => record.offset >= minOffset && isInPeriod(record));
    await printer.print(partition, selected);
    if (printer.isFull) return;
  }
}

/** Reports the lost ranges that a reader never reaches, because the partition starts behind them. */
async function reportLossesBefore(
  partition: number,
  start: number,
  { topic, signal, lostRanges, onLoss, onLookupFailure }: ConsumeOptions,
): Promise<void> {
  if (lostRanges === undefined) return;
  // The messages matter more than the warning, so a failed lookup does not end the command.
  const ranges = await unlessAborted(lostRanges(partition), signal).catch((thrown) =>
    onLookupFailure?.(toTrilogError(thrown))
  );
  for (const { from, to } of ranges ?? []) {
    if (to <= start) onLoss?.({ topic, partition, from, to });
  }
}

/**
 * Yields the records from offset `from` up to `end`, as they arrive. It stops early if the signal
 * aborts.
 */
async function* recordsBetween(
  client: ReadingClient,
  partition: number,
  from: number,
  end: number,
  { topic, onBehind, follow, signal, onLoss }: ConsumeOptions,
): AsyncGenerator<readonly BatchRecord[], void, undefined> {
  const reader = client.reader(topic, partition, {
    from,
    onBehind,
    onLoss: (from, to) => onLoss?.({ topic, partition, from, to }),
  });
  while (reader.offset < end && !signal.aborted) {
    const records = await unlessAborted(nextRecords(reader, follow), signal);
    if (records === null) return;
    yield records.filter(({ offset }) => offset < end);
  }
}

/**
 * Returns the next records. With `follow`, a retryable error yields an empty list, so that the
 * caller retries indefinitely.
 */
async function nextRecords(
  reader: Pick<PartitionReader, "next">,
  follow: boolean,
): Promise<readonly BatchRecord[]> {
  try {
    return (await reader.next()).records;
  } catch (thrown) {
    if (!follow || !toTrilogError(thrown).retryable) throw thrown;
    return [];
  }
}

/**
 * Looks up an offset. With `follow`, it retries indefinitely. Returns 0 if the signal aborts,
 * because nothing is read after that.
 */
async function offsetAt(
  client: ReadingClient,
  partition: number,
  { topic, follow, signal }: ConsumeOptions,
  at: "earliest" | "latest" | "time",
  timeMs = 0,
): Promise<number> {
  for (;;) {
    try {
      return await unlessAborted(client.offset(topic, partition, at, timeMs), signal) ?? 0;
    } catch (thrown) {
      if (!follow || !toTrilogError(thrown).retryable) throw thrown;
    }
  }
}

/**
 * Resolves a start position to an offset. `end` is the offset at which reading stops, or Infinity
 * with `follow`. Relative positions count back from the end.
 */
async function startOffset(
  client: ReadingClient,
  partition: number,
  position: LogPosition,
  end: number,
  options: ConsumeOptions,
): Promise<number> {
  const lastOffset = () => end === Infinity ? offsetAt(client, partition, options, "latest") : end;
  if (position.kind === "offset") {
    // Offset 0 needs no lookup. A lookup could fail, because a newly added partition may have no
    // leader yet.
    if (position.offset === 0) return 0;
    // The partition may not have reached that offset yet.
    return Math.min(position.offset, await lastOffset());
  }
  if (position.kind === "before_end") {
    const last = await lastOffset();
    const start = await offsetAt(client, partition, options, "earliest");
    const range = { topic: options.topic, partition, start, end: last };
    return await moveWithin(client, range, last, -position.count);
  }
  const timeMs = position.kind === "time" ? position.timeMs : 0;
  return await offsetAt(client, partition, options, position.kind, timeMs);
}

interface PartitionRecord {
  readonly partition: number;
  readonly record: BatchRecord;
}

/** Copies a record, so that it no longer keeps its whole batch in memory. */
function copyRecord(record: BatchRecord): BatchRecord {
  const { key, value, headers } = record;
  return {
    ...record,
    key: key?.slice() ?? null,
    value: value?.slice() ?? null,
    headers: headers.map((header) => ({ ...header, value: header.value?.slice() ?? null })),
  };
}

/**
 * Merges two sequences by timestamp and returns the last `count` records. Each sequence keeps its
 * own order.
 */
function mergeNewest(
  left: readonly PartitionRecord[],
  right: readonly PartitionRecord[],
  count: number,
): PartitionRecord[] {
  const merged: PartitionRecord[] = [];
  let [atLeft, atRight] = [left.length - 1, right.length - 1];
  while (merged.length < count && (atLeft >= 0 || atRight >= 0)) {
    const takeRight = atLeft < 0 ||
      (atRight >= 0 && right[atRight].record.timestampMs >= left[atLeft].record.timestampMs);
    merged.push(takeRight ? right[atRight--] : left[atLeft--]);
  }
  return merged.reverse();
}
