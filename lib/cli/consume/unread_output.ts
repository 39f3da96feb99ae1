/**
 * This module decides which messages may be committed when `trilog consume --group` writes to a
 * pipe. The *reader* is the program at the other end of the pipe. Data in a pipe may never be read,
 * because `| head` closes the pipe early or a shell loop is killed. So a message is committed only
 * once the reader must have received it, and messages still in a broken pipe are delivered again.
 */

import type { Clock } from "../../base/time/clock.ts";
import { every } from "../../base/async/periodic.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { RunningTime } from "../../base/time/running_time.ts";
import type { Client } from "../../client/client.ts";
import type { Consumer } from "../../client/consumer/consumer.ts";
import type { Message, MessageBatch } from "../../client/consumer/message.ts";
import { type GroupLoop, workInGroup } from "../shared/group_loop.ts";
import type { MessagePrinter } from "./message_printer.ts";

/**
 * The capacity of a pipe. `MAX_UNREAD_BYTES` is this capacity plus the input buffer of the reading
 * program.
 */
const PIPE_BYTES = 64 * 1024;
export const MAX_UNREAD_BYTES = PIPE_BYTES + 8 * 1024;
/** The interval at which the reader's progress is estimated and committed. */
const CHECK_INTERVAL_MS = 400;
/**
 * The size of one write. The smaller size is used if the pipe is full. A partly written chunk
 * counts as unread.
 */
const CHUNK_BYTES = 32 * 1024;
const SMALL_CHUNK_BYTES = 4 * 1024;

interface WrittenChunk {
  readonly topic: string;
  readonly partition: number;
  /** The offset after the last message of the chunk. */
  readonly next: number;
  /** The total number of bytes written, including the chunk. */
  readonly end: number;
}

/**
 * If the pipe may be full, a write that takes longer than this is assumed to have waited for the
 * reader.
 */
const BLOCKED_WRITE_MS = 50;

/**
 * Estimates how much of the output has been read. A pipe accepts data whether or not anyone reads
 * it, so the estimate is based on timing.
 */
export class UnreadOutput {
  private unreadChunks: WrittenChunk[] = [];
  private sizeBytes = 0;
  /** The total number of bytes written at the last {@link check}. */
  private bytesAtLastCheck = 0;
  /** The number of bytes that count as read. */
  private bytesRead = 0;
  private isWriting = false;
  /**
   * The estimated time at which the reader will have read everything. The estimate is based on how
   * long the last write was blocked.
   */
  private drainedAtMs = 0;
  /**
   * A clock that stops while this process is paused, because such pauses say nothing about the
   * reader's speed.
   */
  private readonly runningTime: RunningTime;

  /** `onRead` is called with the offset up to which a partition's messages count as read. */
  constructor(
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly onRead: (topic: string, partition: number, offset: number) => void,
  ) {
    this.runningTime = new RunningTime(clock);
  }

  /** Whether the pipe is probably full, because the reader is slower than the writer. */
  get isFull(): boolean {
    return this.isWriting || this.clock.monotonicMs() < this.drainedAtMs;
  }

  /** Writes a chunk of messages. `write` resolves with its size once the pipe has accepted it. */
  async add(
    chunkEnd: Pick<WrittenChunk, "topic" | "partition" | "next">,
    write: () => Promise<number>,
  ): Promise<void> {
    const startMs = this.runningTime.nowMs();
    this.isWriting = true;
    const sizeBytes = await write();
    this.isWriting = false;
    const endMs = this.clock.monotonicMs();
    const waitedMs = this.runningTime.nowMs() - startMs;
    this.sizeBytes += sizeBytes;
    const mayBeFull = this.sizeBytes - this.bytesRead > PIPE_BYTES;
    if (mayBeFull && waitedMs > BLOCKED_WRITE_MS) {
      this.drainedAtMs = endMs + waitedMs * MAX_UNREAD_BYTES / sizeBytes;
    }
    this.unreadChunks.push({ ...chunkEnd, end: this.sizeBytes });
    this.markRead(this.sizeBytes - MAX_UNREAD_BYTES);
  }

  /**
   * Called periodically. If the pipe is not full, everything written before the previous call
   * counts as read.
   */
  check(): void {
    this.runningTime.nowMs();
    if (!this.isFull) this.markRead(this.bytesAtLastCheck);
    this.bytesAtLastCheck = this.sizeBytes;
  }

  /** Ends the output. Everything that the pipe has accepted counts as read. */
  endByte(): void {
    if (!this.isWriting) this.markRead(this.sizeBytes);
  }

  private markRead(readBytes: number): void {
    this.bytesRead = Math.max(this.bytesRead, readBytes);
    const count = this.unreadChunks.findIndex(({ end: endByte }) => endByte > readBytes);
    const read = this.unreadChunks.splice(0, count < 0 ? this.unreadChunks.length : count);
    for (const { topic, partition, next: nextOffset } of read) {
      this.onRead(topic, partition, nextOffset);
    }
  }
}

/**
 * Runs {@link workInGroup} with output to a pipe, and commits only the messages that the reader
 * must have received. With `doneBy: "settle"`, the consumer commits an offset only after its
 * `settle` method was called for that offset.
 */
export async function consumeIntoPipe(
  client: Client,
  loop: Omit<GroupLoop, "work">,
  printer: MessagePrinter,
): Promise<void> {
  const { signal } = loop;
  let member: Consumer | null = null;
  const output = new UnreadOutput(systemClock, (...chunkEnd) => member?.settle(...chunkEnd));
  const checkTimer = every(systemClock, CHECK_INTERVAL_MS, () => output.check());
  const work = async ({ topic, partition, messages }: MessageBatch, consumer: Consumer) => {
    member = consumer;
    const maxBytes = () => output.isFull ? SMALL_CHUNK_BYTES : CHUNK_BYTES;
    for (const chunk of chunksOf(messages, maxBytes)) {
      if (signal.aborted) return;
      const nextOffset = chunk[chunk.length - 1].offset + 1;
      await output.add(
        { topic, partition, next: nextOffset },
        () => printer.printAndFlush(partition, chunk),
      );
    }
  };
  // The signal may also have terminated the program that reads the pipe, so the contents of a full
  // pipe are not committed.
  const onEnd = () => void (signal.aborted && output.isFull || output.endByte());
  const options = { ...loop.options, doneBy: "settle", autoCommitMs: CHECK_INTERVAL_MS } as const;
  try {
    await workInGroup(client, { ...loop, options, work, onEnd });
  } finally {
    checkTimer.cancel();
  }
}

/**
 * Splits messages into consecutive chunks. A chunk ends with the message that brings its size to
 * `maxBytes()` bytes.
 */
function* chunksOf(
  messages: readonly Message[],
  maxBytes: () => number,
): Generator<readonly Message[]> {
  let first = 0;
  let sizeBytes = 0;
  for (const [at, { key, value }] of messages.entries()) {
    sizeBytes += (key?.length ?? 0) + (value?.length ?? 0) + 1;
    if (sizeBytes < maxBytes() && at < messages.length - 1) continue;
    yield messages.slice(first, at + 1);
    first = at + 1;
    sizeBytes = 0;
  }
}
