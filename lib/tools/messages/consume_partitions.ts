/** `trilog consume` without a group: prints partitions from a position on. */

import { unlessAborted } from "../../base/abort.ts";
import { Changes } from "../../base/changes.ts";
import type { Clock } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { BatchRecord } from "../../queue/batch/batch_reader.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Loss } from "../../queue/client/consumer_options.ts";
import type { LogPosition } from "../../queue/client/group_offsets.ts";
import type { PartitionReader } from "../../queue/client/partition_reader.ts";
import type { MessagePrinter } from "./message_printer.ts";

/** What it needs of a client; tests put a cluster of their own behind it. */
export type Queue = Pick<Client, "offset" | "reader">;

export interface Consumption {
  readonly topic: string;
  readonly partitions: readonly number[];
  readonly position: LogPosition;
  /** What to do where retention is faster than the reading. */
  readonly onBehind: "earliest" | "latest" | "fail";
  readonly follow: boolean;
  readonly printer: MessagePrinter;
  readonly signal: AbortSignal;
  /** Gets the messages that were lost in a recovery where reading comes to them. */
  readonly onLoss?: (loss: Loss) => void;
  /** With `follow`: partitions that are added to the topic are printed as well. */
  readonly added?: AddedPartitions;
}

/** How to learn of partitions that are added. */
export interface AddedPartitions {
  readonly clock: Clock;
  /** Partitions of the topic, as far as is known; null where it is not known. */
  readonly count: () => number | null;
}

/** How often added partitions are looked for. */
const LOOK_MS = 500;

/**
 * Prints the partitions side by side: each until the end there was at the start, or without an end
 * with `follow`; until enough was printed, or until the signal.
 */
export async function consumePartitions(
  queue: Queue,
  options: Consumption,
  positionIn: (partition: number) => LogPosition = () => options.position,
): Promise<void> {
  const { partitions, follow, added } = options;
  const reading = partitions.map((one) => consumePartition(queue, one, positionIn(one), options));
  if (follow && added) reading.push(consumeAdded(queue, options, added));
  await Promise.all(reading);
}

/** Prints partitions that are added later, each from its first message on. */
async function consumeAdded(
  queue: Queue,
  options: Consumption,
  { clock, count }: AddedPartitions,
): Promise<void> {
  const { partitions, printer, signal } = options;
  let known = partitions.length;
  let failure: unknown = null;
  const reading: Promise<void>[] = [];
  while (!printer.full && !signal.aborted) {
    const present = count() ?? known;
    for (; known < present; known += 1) {
      const position = { kind: "offset", offset: 0 } as const;
      const read = consumePartition(queue, known, position, options);
      reading.push(read.catch((thrown) => void (failure ??= thrown)));
    }
    await new Changes(clock).wait(() => false, LOOK_MS, signal);
    if (failure !== null) throw failure;
  }
  await Promise.all(reading);
}

/**
 * Prints the last `count` messages of all the partitions together, in the order of their times
 * (that of a partition is kept); then what follows, with `follow`. Memory for `count` messages.
 */
export async function consumeLast(
  queue: Queue,
  count: number,
  options: Consumption,
): Promise<void> {
  const { partitions, follow, printer, signal } = options;
  const ends = new Map<number, number>();
  let newest: readonly Placed[] = [];
  for (const partition of partitions) {
    const end = await offsetAt(queue, partition, options, "latest");
    ends.set(partition, end);
    const kept: Placed[] = [];
    const from = await startOffset(queue, partition, { kind: "before_end", count }, end, options);
    for await (const records of recordsBetween(queue, partition, from, end, options)) {
      for (const record of records) kept.push({ partition, record: copied(record) });
    }
    newest = lastOfBoth(newest, kept, count);
  }
  for (const { partition, record } of newest) {
    if (printer.full || signal.aborted) return;
    await printer.print(partition, [record]);
  }
  if (!follow) return;
  await consumePartitions(queue, options, (at) => ({ kind: "offset", offset: ends.get(at)! }));
}

async function consumePartition(
  queue: Queue,
  partition: number,
  position: LogPosition,
  options: Consumption,
): Promise<void> {
  const { follow, printer } = options;
  const end = follow ? Infinity : await offsetAt(queue, partition, options, "latest");
  const from = await startOffset(queue, partition, position, end, options);
  const least = position.kind === "offset" ? position.offset : 0;
  for await (const records of recordsBetween(queue, partition, from, end, options)) {
    await printer.print(partition, records.filter(({ offset }) => offset >= least));
    if (printer.full) return;
  }
}

/** What is stored from one offset up to another, as it comes; ends early with the signal. */
async function* recordsBetween(
  queue: Queue,
  partition: number,
  from: number,
  end: number,
  { topic, onBehind, follow, signal, onLoss }: Consumption,
): AsyncGenerator<readonly BatchRecord[], void, undefined> {
  const reader = queue.reader(topic, partition, {
    from,
    onBehind,
    onLoss: (from, to) => onLoss?.({ topic, partition, from, to }),
  });
  while (reader.offset < end && !signal.aborted) {
    const records = await unlessAborted(nextOf(reader, follow), signal);
    if (records === null) return;
    yield records.filter(({ offset }) => offset < end);
  }
}

/** What comes next; with `follow` nothing while no broker answers, however long that lasts. */
async function nextOf(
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

/** With `follow` it waits for the brokers as reading does; 0 after the signal, when nothing is read. */
async function offsetAt(
  queue: Queue,
  partition: number,
  { topic, follow, signal }: Consumption,
  at: "earliest" | "latest" | "time",
  timeMs = 0,
): Promise<number> {
  for (;;) {
    try {
      return await unlessAborted(queue.offset(topic, partition, at, timeMs), signal) ?? 0;
    } catch (thrown) {
      if (!follow || !toTrilogError(thrown).retryable) throw thrown;
    }
  }
}

/** `end`: where reading stops, which offsets before the end count from; Infinity: it does not. */
async function startOffset(
  queue: Queue,
  partition: number,
  position: LogPosition,
  end: number,
  options: Consumption,
): Promise<number> {
  const lastOffset = () => end === Infinity ? offsetAt(queue, partition, options, "latest") : end;
  if (position.kind === "offset") {
    // One that was just added may have no leader yet.
    if (position.offset === 0) return 0;
    // A partition may not have come to that offset yet.
    return Math.min(position.offset, await lastOffset());
  }
  if (position.kind === "before_end") {
    const last = await lastOffset();
    const start = await offsetAt(queue, partition, options, "earliest");
    return Math.max(start, last - position.count);
  }
  const timeMs = position.kind === "time" ? position.timeMs : 0;
  return await offsetAt(queue, partition, options, position.kind, timeMs);
}

interface Placed {
  readonly partition: number;
  readonly record: BatchRecord;
}

/** Without the batch that the record is a view into. */
function copied(record: BatchRecord): BatchRecord {
  const { key, value, headers } = record;
  return {
    ...record,
    key: key?.slice() ?? null,
    value: value?.slice() ?? null,
    headers: headers.map((header) => ({ ...header, value: header.value?.slice() ?? null })),
  };
}

/** The last `count` of two sequences merged by time; neither is reordered in itself. */
function lastOfBoth(left: readonly Placed[], right: readonly Placed[], count: number): Placed[] {
  const merged: Placed[] = [];
  let [atLeft, atRight] = [left.length - 1, right.length - 1];
  while (merged.length < count && (atLeft >= 0 || atRight >= 0)) {
    const takeRight = atLeft < 0 ||
      (atRight >= 0 && right[atRight].record.timestampMs >= left[atLeft].record.timestampMs);
    merged.push(takeRight ? right[atRight--] : left[atLeft--]);
  }
  return merged.reverse();
}
