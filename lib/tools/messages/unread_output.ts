/**
 * What went into a pipe may never be read: `| head` closes it early, a loop of the shell may be
 * killed. So messages are done only when their reader must have had them, and what lay in a pipe
 * that broke comes again.
 */

import type { Clock } from "../../base/clock.ts";
import { every } from "../../base/periodic.ts";
import { systemClock } from "../../base/system_clock.ts";
import { RunningTime } from "../../base/running_time.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Consumer } from "../../queue/client/consumer.ts";
import type { Message, MessageBatch } from "../../queue/client/message.ts";
import { type GroupLoop, workInGroup } from "../operations/group_loop.ts";
import type { MessagePrinter } from "./message_printer.ts";

/** What a pipe holds; and with it the buffer of the program that reads it. */
const PIPE_BYTES = 64 * 1024;
export const HELD_BYTES = PIPE_BYTES + 8 * 1024;
/** How often it is looked what the reader of a pipe has had, and what it had is committed. */
const LOOK_MS = 400;
/** So much goes into a pipe at once, and into a full one: what it has not taken whole is unread. */
const PIECE_BYTES = 32 * 1024;
const SMALL_PIECE_BYTES = 4 * 1024;

interface Place {
  readonly topic: string;
  readonly partition: number;
  /** Offset after the last message. */
  readonly next: number;
  /** Bytes of output up to there. */
  readonly end: number;
}

/** A write into a pipe that may be full and takes longer had to wait for the reader. */
const PROMPT_MS = 50;

/** A pipe takes what fits without saying whether anyone reads it: then time has to tell. */
export class UnreadOutput {
  private places: Place[] = [];
  private sizeBytes = 0;
  /** Where the output had come to at the last {@link look}. */
  private seenBytes = 0;
  /** Up to where all counts as read. */
  private settledBytes = 0;
  private isWriting = false;
  /** When the reader has had all, at the pace at which it made the last write wait. */
  private readMs = 0;
  /** A pause of this process during a write says nothing about the pace of the reader. */
  private readonly running: RunningTime;

  /** `done`: gets each partition's offset up to which all was read. */
  constructor(
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly done: (topic: string, partition: number, offset: number) => void,
  ) {
    this.running = new RunningTime(clock);
  }

  /** Whether the reader is slower than the topic. */
  get isFull(): boolean {
    return this.isWriting || this.clock.monotonicMs() < this.readMs;
  }

  /** Writes messages; `write` resolves with their bytes when the pipe has taken them. */
  async add(
    place: Pick<Place, "topic" | "partition" | "next">,
    write: () => Promise<number>,
  ): Promise<void> {
    const startMs = this.running.nowMs();
    this.isWriting = true;
    const sizeBytes = await write();
    this.isWriting = false;
    const endMs = this.clock.monotonicMs();
    const waitedMs = this.running.nowMs() - startMs;
    this.sizeBytes += sizeBytes;
    const mayBeFull = this.sizeBytes - this.settledBytes > PIPE_BYTES;
    if (mayBeFull && waitedMs > PROMPT_MS) {
      this.readMs = endMs + waitedMs * HELD_BYTES / sizeBytes;
    }
    this.places.push({ ...place, end: this.sizeBytes });
    this.settle(this.sizeBytes - HELD_BYTES);
  }

  /** At an interval: what a pipe that is not full took before the last call was read. */
  look(): void {
    this.running.nowMs();
    if (!this.isFull) this.settle(this.seenBytes);
    this.seenBytes = this.sizeBytes;
  }

  /** No more will come: all that the pipe has taken counts as read. */
  end(): void {
    if (!this.isWriting) this.settle(this.sizeBytes);
  }

  private settle(readBytes: number): void {
    this.settledBytes = Math.max(this.settledBytes, readBytes);
    const count = this.places.findIndex(({ end }) => end > readBytes);
    const read = this.places.splice(0, count < 0 ? this.places.length : count);
    for (const { topic, partition, next } of read) this.done(topic, partition, next);
  }
}

/** Prints as {@link workInGroup} says, into a pipe; commits what its reader must have had. */
export async function consumeIntoPipe(
  client: Client,
  loop: Omit<GroupLoop, "work">,
  printer: MessagePrinter,
): Promise<void> {
  const { signal } = loop;
  let member: Consumer | null = null;
  const output = new UnreadOutput(systemClock, (...place) => member?.settle(...place));
  const looks = every(systemClock, LOOK_MS, () => output.look());
  const work = async ({ topic, partition, messages }: MessageBatch, consumer: Consumer) => {
    member = consumer;
    const most = () => output.isFull ? SMALL_PIECE_BYTES : PIECE_BYTES;
    for (const piece of piecesOf(messages, most)) {
      if (signal.aborted) return;
      const next = piece[piece.length - 1].offset + 1;
      await output.add({ topic, partition, next }, () => printer.printOut(partition, piece));
    }
  };
  // With a signal the reader may end as well: what a full pipe holds is lost then.
  const onEnd = () => void (signal.aborted && output.isFull || output.end());
  const options = { ...loop.options, doneBy: "settle", autoCommitMs: LOOK_MS } as const;
  try {
    await workInGroup(client, { ...loop, options, work, onEnd });
  } finally {
    looks.cancel();
  }
}

/** Parts that follow each other; `most`: bytes that the next one may have, unless it is one message. */
function* piecesOf(
  messages: readonly Message[],
  most: () => number,
): Generator<readonly Message[]> {
  let first = 0;
  let sizeBytes = 0;
  for (const [at, { key, value }] of messages.entries()) {
    sizeBytes += (key?.length ?? 0) + (value?.length ?? 0) + 1;
    if (sizeBytes < most() && at < messages.length - 1) continue;
    yield messages.slice(first, at + 1);
    first = at + 1;
    sizeBytes = 0;
  }
}
