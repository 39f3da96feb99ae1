/**
 * This module sends the log lines of all workers of one client in the background. It drops the lines
 * that it cannot store or has no room for, and warns about them.
 */

import { sleep, type Timer } from "../../base/time/clock.ts";
import { isCausedByClosedClient, toTrilogError } from "../../base/errors.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import { counted } from "../../base/text/units.ts";
import { LOG_MESSAGE_BYTES, type LogLine, sizeOfLine } from "../../protocol/jobs/job_logs.ts";
import type { LogOutput } from "./attempt_log.ts";
import { appendLogMessages, type KeyedLogMessage, type LogAccess } from "./log_append.ts";
import { LogLimit } from "./log_limit.ts";
import { isOutage } from "../connection/outage_errors.ts";

/** The size of the unacknowledged lines, with an estimate of the objects that hold them. */
export const MAX_UNSENT_BYTES = 8 * 1024 * 1024;
const LINE_OBJECT_BYTES = 64;
const MESSAGE_OBJECT_BYTES = 256;
const LINGER_MS = 250;
/** So many bytes are sent without lingering, so that a busy worker does not fill the buffer. */
const PROMPT_BYTES = 512 * 1024;
const DELIVERY_MS = 30_000;
const RETRY_DELAY_MS = 500;
/** How long a worker that stops, or a client that closes, waits for its last lines. */
const FLUSH_MS = 3_000;
const WARNING_INTERVAL_MS = 60_000;

/** A message that takes further lines until it is sent. */
interface OpenMessage extends KeyedLogMessage {
  readonly lines: LogLine[];
  bytes: number;
  isSent: boolean;
}

/** Each topic is sent separately, so that one that is unavailable delays no other. */
interface TopicBuffer {
  waiting: OpenMessage[];
  inFlight: readonly OpenMessage[];
  timer: Timer | null;
  sending: Promise<void> | null;
}

export class LogWriter {
  private readonly buffers = new Map<string, TopicBuffer>();
  /** The attempts that have not ended, whose tails a closing client must not lose. */
  private readonly running = new Set<LogOutput>();
  private readonly warnedMs = new Map<string, number>();
  private unsentBytes = 0;
  private isClosed = false;

  constructor(
    private readonly access: LogAccess & { newRequestId(): string },
    private readonly warn: (line: string) => void,
  ) {}

  /** Returns the output for one attempt of the job with a key. */
  open(topic: string, key: string): LogOutput {
    const attemptId = this.access.newRequestId();
    let message: OpenMessage | null = null;
    let messageCount = 0;
    let dropped: { readonly line: LogLine; readonly count: number } | null = null;
    const append = (line: LogLine) => {
      if (message === null || message.isSent || message.bytes >= LOG_MESSAGE_BYTES) {
        message = { key, id: `${attemptId}.${messageCount++}`, lines: [], bytes: 0, isSent: false };
      }
      this.append(topic, message, line);
    };
    const noteDropped = () => {
      if (dropped === null || !this.hasRoom) return;
      append({ ...dropped.line, text: `[${counted(dropped.count, "line")} could not be stored.]` });
      dropped = null;
    };
    const limit = new LogLimit((line) => {
      noteDropped();
      if (this.hasRoom) return append(line);
      dropped = { line, count: (dropped?.count ?? 0) + 1 };
      if (!this.isClosed) {
        this.warnAbout(
          topic,
          "jobs write log lines faster than the cluster " +
            "can store them. Log less",
        );
      }
    });
    const output: LogOutput = {
      add: (line) => limit.add(line),
      end: () => {
        this.running.delete(output);
        limit.end();
        noteDropped();
      },
    };
    this.running.add(output);
    return output;
  }

  /** Resolves when the present lines are stored or dropped, or after a few seconds. */
  async flush(): Promise<void> {
    if (this.buffers.size === 0) return;
    const flushed = [...this.buffers].map(async ([topic, buffer]) => {
      await buffer.sending;
      await this.send(topic, buffer);
    });
    await resolvesWithin(this.access.clock, FLUSH_MS, Promise.all(flushed));
  }

  /**
   * Takes no more lines. The connections of a client close at once, so any unacknowledged lines are
   * sent through a client from `connect`, which is closed within a few seconds.
   */
  close(connect: () => LogAccess & { close(): void }): void {
    if (this.isClosed) return;
    for (const output of [...this.running]) output.end();
    this.isClosed = true;
    const unsent = [...this.buffers].map(([topic, buffer]) => {
      buffer.timer?.cancel();
      return { topic, messages: [...buffer.inFlight, ...buffer.waiting.splice(0)] };
    });
    if (unsent.length === 0) return;
    const last = connect();
    const sent = unsent.map(({ topic, messages }) =>
      appendLogMessages(last, topic, messages, FLUSH_MS).catch((thrown) => {
        const error = toTrilogError(thrown);
        const isLate = isCausedByClosedClient(error);
        this.warnAbout(topic, isLate ? "the cluster has not responded in time" : error.message);
      })
    );
    void resolvesWithin(last.clock, FLUSH_MS, Promise.all(sent)).then(() => last.close());
  }

  private get hasRoom(): boolean {
    return !this.isClosed && this.unsentBytes < MAX_UNSENT_BYTES;
  }

  private append(topic: string, message: OpenMessage, line: LogLine): void {
    let buffer = this.buffers.get(topic);
    if (buffer === undefined) {
      this.buffers.set(topic, buffer = { waiting: [], inFlight: [], timer: null, sending: null });
    }
    let bytes = sizeOfLine(line) + LINE_OBJECT_BYTES;
    if (message.lines.push(line) === 1) {
      buffer.waiting.push(message);
      bytes += MESSAGE_OBJECT_BYTES;
    }
    message.bytes += bytes;
    this.unsentBytes += bytes;
    if (this.unsentBytes >= PROMPT_BYTES) void this.send(topic, buffer);
    else this.schedule(topic, buffer);
  }

  private schedule(topic: string, buffer: TopicBuffer): void {
    if (buffer.sending !== null) return;
    const delayMs = this.unsentBytes >= PROMPT_BYTES ? 0 : LINGER_MS;
    buffer.timer ??= this.access.clock.after(delayMs, () => void this.send(topic, buffer));
  }

  /** Returns the request in flight, if there is one. It never rejects. */
  private send(topic: string, buffer: TopicBuffer): Promise<void> | null {
    if (buffer.sending !== null || buffer.waiting.length === 0) return buffer.sending;
    buffer.timer?.cancel();
    buffer.timer = null;
    const messages = buffer.inFlight = buffer.waiting.splice(0);
    for (const message of messages) message.isSent = true;
    return buffer.sending = this.deliver(topic, messages).then(() => {
      for (const { bytes } of messages) this.unsentBytes -= bytes;
      buffer.inFlight = [];
      buffer.sending = null;
      if (buffer.waiting.length > 0) this.schedule(topic, buffer);
      else this.buffers.delete(topic);
    });
  }

  private async deliver(topic: string, messages: readonly OpenMessage[]): Promise<void> {
    const { clock } = this.access;
    const endMs = clock.monotonicMs() + DELIVERY_MS;
    while (!this.isClosed) {
      try {
        return await appendLogMessages(this.access, topic, messages, DELIVERY_MS);
      } catch (thrown) {
        const error = toTrilogError(thrown);
        if (isCausedByClosedClient(error)) return;
        // The lookup of the topic gives up sooner than a request to its partition.
        if (!isOutage(error) || clock.monotonicMs() >= endMs) {
          return this.warnAbout(topic, error.message);
        }
        await sleep(clock, RETRY_DELAY_MS);
      }
    }
  }

  private warnAbout(topic: string, reason: string): void {
    const nowMs = this.access.clock.monotonicMs();
    if (nowMs - (this.warnedMs.get(topic) ?? -Infinity) < WARNING_INTERVAL_MS) return;
    this.warnedMs.set(topic, nowMs);
    this.warn(`Cannot store log lines in topic ${topic}, so they are dropped: ${reason}`);
  }
}
