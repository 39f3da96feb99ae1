/** This module defines the job, which is a message that a work group has delivered to a worker. */

import { textOf } from "../../base/bytes.ts";
import type { RecordHeader } from "../batch/batch_writer.ts";
import type { Message } from "./message.ts";
import { durationOption } from "./options.ts";

/** Options that control when a job is delivered again. */
export interface PauseOptions {
  /** The delay in milliseconds. If it is omitted, the group's settings apply. */
  readonly in?: number;
}

/**
 * The outcome of a job. It is declared again here so that the package's type declarations do not
 * refer to the protocol.
 */
type JobOutcome = "done" | "retry" | "release" | "reject";

/** A job in the form in which its group delivers it. */
type DeliveredJob = Omit<Message, "compression"> & { readonly attempt: number };

/**
 * A message to process. Unless you report another outcome, the job is marked as done when you
 * request the next one.
 */
export class Job {
  /** The name of the topic. */
  readonly topic: string;
  /** The partition number, starting at 0. */
  readonly partition: number;
  /** The offset of the message in its partition, starting at 0. */
  readonly offset: number;
  /** The producer's timestamp, in milliseconds since the Unix epoch. */
  readonly timestampMs: number;
  /** The key of the message, or null if it has none. */
  readonly key: Uint8Array | null;
  /** The value of the message. */
  readonly value: Uint8Array | null;
  /** The headers of the message, in the order in which they were sent. */
  readonly headers: readonly RecordHeader[];
  /** The number of this delivery attempt, starting at 1. */
  readonly attempt: number;
  private reported: Promise<void> | null = null;

  /** @internal */
  constructor(
    job: DeliveredJob,
    private readonly report: (outcome: JobOutcome, delayMs: number | null) => Promise<void>,
  ) {
    this.topic = job.topic;
    this.partition = job.partition;
    this.offset = job.offset;
    this.timestampMs = job.timestampMs;
    this.key = job.key;
    this.value = job.value;
    this.headers = job.headers;
    this.attempt = job.attempt;
  }

  /** Returns the value as text. Throws if it is not valid UTF-8. */
  text(): string {
    return this.value === null ? "" : textOf(this.value);
  }

  /**
   * Marks the job as done, and resolves when that is durable. Only the first outcome that you
   * report for a job takes effect.
   */
  done(): Promise<void> {
    return this.end("done", {});
  }

  /** Marks this attempt as failed, so that the job is retried after a delay. */
  retry(options: PauseOptions = {}): Promise<void> {
    return this.end("retry", options);
  }

  /** Returns the job to its group without counting this attempt. */
  release(options: PauseOptions = {}): Promise<void> {
    return this.end("release", options);
  }

  /**
   * Rejects the job permanently. It becomes a dead job and is sent to the group's dead-letter
   * topic.
   */
  reject(): Promise<void> {
    return this.end("reject", {});
  }

  /** Reports the outcome of the job, unless one was reported already. */
  private end(outcome: JobOutcome, { in: delayMs }: PauseOptions): Promise<void> {
    const validatedDelayMs = delayMs === undefined ? null : durationOption("in", delayMs, 0);
    return this.reported ??= this.report(outcome, validatedDelayMs);
  }
}
