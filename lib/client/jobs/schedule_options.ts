/** This module declares the types of the schedules that `client.schedules` manages. */

import type { DeadlineOptions } from "./enqueue_options.ts";
import type { RecordHeader } from "../../protocol/batch/batch_writer.ts";
import type { BytesOrText, OutgoingHeader } from "../producer/outgoing.ts";

/**
 * The definition of a schedule. Only `cron` is required. The whole definition may be at most 4 KiB
 * in size.
 */
export interface ScheduleOptions {
  /**
   * A cron expression such as `0 3 * * *`, or a name such as `@hourly`. If the expression has six
   * fields, the first field specifies the seconds.
   */
  readonly cron: string;
  /** The time zone of the expression, such as `Europe/Berlin`. Defaults to `UTC`. */
  readonly zone?: string | undefined;
  /** The value of each job. Text and bytes are sent as they are, and anything else as JSON. */
  readonly value?: unknown;
  /** The key of each job. */
  readonly key?: BytesOrText | null | undefined;
  /** The headers of each job, as a list or as an object of names and values. */
  readonly headers?:
    | readonly OutgoingHeader[]
    | Readonly<Record<string, BytesOrText | null>>
    | undefined;
  /** The priority of each job. Defaults to `normal`. */
  readonly priority?: "high" | "normal" | "low" | undefined;
  /**
   * Which missed ticks are sent after an outage. A tick is a time that matches the cron expression.
   * With `latest`, the default, only the last missed tick is sent. With `all`, up to the last 1,000
   * are sent.
   */
  readonly missed?: "latest" | "all" | undefined;
}

/** A stored schedule. A tick is a time that matches its cron expression. */
export interface Schedule {
  /** The topic that receives the jobs. */
  readonly topic: string;
  /** The name, which is unique within the topic. */
  readonly name: string;
  /** The cron expression. */
  readonly cron: string;
  /** The time zone of the cron expression. */
  readonly zone: string;
  /** The key of each job, or null if they have none. */
  readonly key: Uint8Array | null;
  /** The value of each job. */
  readonly value: Uint8Array;
  /** The headers of each job. */
  readonly headers: readonly RecordHeader[];
  /** The priority of each job. */
  readonly priority: "high" | "normal" | "low";
  /** Which ticks are sent after an outage. */
  readonly missed: "latest" | "all";
  /** The partition that receives the jobs. */
  readonly partition: number;
  /** The next tick in milliseconds since the Unix epoch, or null if there will be none. */
  readonly nextAtMs: number | null;
  /** The last tick that was sent, or null if there was none. */
  readonly lastAtMs: number | null;
  /** Why ticks are not being sent at the moment, or null if nothing prevents it. */
  readonly problem: string | null;
  /** How other schedulers would read the cron expression differently, or null if they would not. */
  readonly warning: string | null;
}

/** The result of running a schedule outside of its ticks. */
export interface ScheduleRun {
  /** The job's address, in the form `TOPIC/PARTITION/OFFSET`. */
  readonly address: string;
}

/** The schedules of one topic. Every method needs the permission to produce to the topic. */
export interface Schedules {
  /**
   * Creates or changes a schedule. Setting the same definition again has no effect, so an
   * application can set its schedules whenever it starts.
   */
  set(name: string, options: ScheduleOptions): Promise<Schedule>;
  /** Returns a schedule, or null if there is none of that name. */
  get(name: string): Promise<Schedule | null>;
  /** Returns all schedules of the topic, sorted by name. */
  list(): Promise<Schedule[]>;
  /**
   * Adds the schedule's job at once, without changing its ticks. Rejects with `no_such_schedule` if
   * there is none of that name.
   */
  runNow(name: string): Promise<ScheduleRun>;
  /** Like the first form, which can be passed to `map`, but with a deadline or a signal. */
  runNow(name: string, options?: DeadlineOptions): Promise<ScheduleRun>;
  /** Deletes a schedule, and returns whether it existed. */
  delete(name: string): Promise<boolean>;
}
