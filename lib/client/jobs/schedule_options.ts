/** This module declares the types of the schedules that `client.schedules` manages. */

import type { DeadlineOptions } from "./enqueue_options.ts";
import type { RecordHeader } from "../../protocol/batch/batch_writer.ts";
import type { BytesOrText, OutgoingHeader } from "../producer/outgoing.ts";

/**
 * The definition of a schedule with a cron expression. Only `cron` is required. The whole definition may be at most 4 KiB
 * in size.
 */
export interface ScheduleOptions {
  /**
   * A cron expression such as `0 3 * * *`, or a name such as `@hourly`. If the expression has six
   * fields, the first field specifies the seconds, and a seventh specifies the year. Sunday is 0. Each job
   * has the headers `trilog-schedule`, with the schedule's name, and `trilog-tick`, with the time of its tick.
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
   * Which missed ticks are sent after an outage.
   * With `latest`, the default, only the last missed tick is sent. With `all`, up to the last 1,000
   * are sent.
   */
  readonly missed?: "latest" | "all" | undefined;
}

/** The definition of a schedule that has an interval instead of a cron expression. */
export interface IntervalOptions extends Omit<ScheduleOptions, "cron" | "zone"> {
  /**
   * The interval in milliseconds, from a second to 366 days. The ticks are its multiples since the
   * Unix epoch, so an interval of an hour ticks at the start of each hour in UTC.
   */
  readonly everyMs: number;
}

/** A stored schedule. A tick is a time that matches its cron expression or its interval. */
export interface Schedule {
  /** The topic that receives the jobs. */
  readonly topic: string;
  /** The name, which is unique within the topic. */
  readonly name: string;
  /** The cron expression, which is empty if the schedule has an interval. */
  readonly cron: string;
  /** The interval in milliseconds, or null if the schedule has a cron expression. */
  readonly everyMs?: number | null;
  /** Whether the schedule is paused. It then has no `nextAtMs`. */
  readonly isPaused?: boolean;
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
   * application can set its schedules whenever it starts. A paused schedule stays paused.
   */
  set(name: string, options: ScheduleOptions | IntervalOptions): Promise<Required<Schedule>>;
  /** Returns a schedule, or null if there is none of that name. */
  get(name: string): Promise<Required<Schedule> | null>;
  /** Returns all schedules of the topic, sorted by name. */
  list(): Promise<Required<Schedule>[]>;
  /**
   * Adds the schedule's job at once, without changing its ticks. Rejects with `no_such_schedule` if
   * there is none of that name.
   */
  runNow(name: string): Promise<ScheduleRun>;
  /** Like the first form, which can be passed to `map`, but with a deadline or a signal. */
  runNow(name: string, options?: DeadlineOptions): Promise<ScheduleRun>;
  /** Stops the ticks of a schedule until `resume`. Rejects with `no_such_schedule`. */
  pause(name: string): Promise<Required<Schedule>>;
  /** Continues with the first tick after now, and skips those of the pause. */
  resume(name: string): Promise<Required<Schedule>>;
  /** Deletes a schedule, and returns whether it existed. */
  delete(name: string): Promise<boolean>;
}
