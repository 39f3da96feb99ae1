/** A message that a worker has to work on. */

import { textOf } from "../../base/bytes.ts";
import type { RecordHeader } from "../batch/batch_writer.ts";
import type { Message } from "./message.ts";
import { durationOption } from "./options.ts";

/** When a job is tried again. */
export interface PauseOptions {
  /** Pause in milliseconds; where it is left out, the group's. */
  readonly in?: number;
}

/** What becomes of a job; written out, since the package's declarations name nothing of the protocol. */
type JobOutcome = "done" | "retry" | "release" | "reject";

/** A job as its group hands it out. */
type HandedOut = Omit<Message, "compression"> & { readonly attempt: number };

/** A message to work on. Without another outcome it is done when the next one is asked for. */
export class Job {
  /** Name of its topic. */
  readonly topic: string;
  /** Number of its partition, from 0. */
  readonly partition: number;
  /** Its place in the partition, counted from 0. */
  readonly offset: number;
  /** Milliseconds since 1970, the producer's. */
  readonly timestampMs: number;
  /** Null where it has none. */
  readonly key: Uint8Array | null;
  /** What was sent. */
  readonly value: Uint8Array | null;
  /** In the order in which they were sent. */
  readonly headers: readonly RecordHeader[];
  /** 1 for the first. */
  readonly attempt: number;
  private said: Promise<void> | null = null;

  /** @internal */
  constructor(
    job: HandedOut,
    private readonly say: (outcome: JobOutcome, pauseMs: number | null) => Promise<void>,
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

  /** The value as text; throws where it is not UTF-8. */
  text(): string {
    return this.value === null ? "" : textOf(this.value);
  }

  /** The work is done; resolves when that is durable. Of several outcomes the first counts. */
  done(): Promise<void> {
    return this.end("done", {});
  }

  /** The work failed: it is tried again after a pause. */
  retry(options: PauseOptions = {}): Promise<void> {
    return this.end("retry", options);
  }

  /** Gives the job back as if it had never been handed out. */
  release(options: PauseOptions = {}): Promise<void> {
    return this.end("release", options);
  }

  /** The job is given up: it is dead, and goes to the group's dead letters. */
  reject(): Promise<void> {
    return this.end("reject", {});
  }

  /** Says what became of it. */
  private end(outcome: JobOutcome, { in: pauseMs }: PauseOptions): Promise<void> {
    const pause = pauseMs === undefined ? null : durationOption("in", pauseMs, 0);
    return this.said ??= this.say(outcome, pause);
  }
}
