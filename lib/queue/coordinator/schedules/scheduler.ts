/**
 * This module sends the ticks of the schedules in one coordinator partition, during one term as its
 * leader. A tick is a time that matches a schedule's cron expression, and sending a tick means
 * appending the schedule's message to its topic. The scheduler appends the message first and
 * records the following tick afterwards. After a crash between the two steps, the next leader sends
 * the tick again, and the topic's partition drops it as a duplicate.
 */

import { BackgroundTasks } from "../../../base/background_tasks.ts";
import { utf8 } from "../../../base/bytes.ts";
import { yieldToEventLoop } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { roundedDuration } from "../../../base/units.ts";
import { BatchBuilder } from "../../batch/batch_writer.ts";
import type { PartitionRequests } from "../../client/access.ts";
import { idHashOf } from "../../client/job_ids.ts";
import {
  appendTickMethod,
  PRIORITY_HEADER,
  SCHEDULE_HEADER,
  TICK_HEADER,
} from "../../protocol/mod.ts";
import { type CoordinatorLeadership, isTopicDeletedError, replicate } from "../leadership.ts";
import { CronTicks } from "./cron.ts";
import { ScheduleClock } from "./schedule_clock.ts";
import { type ScheduleCommand, scheduleResponse, type StoredSchedule } from "./schedule_table.ts";

/** The maximum number of missed ticks that a schedule with `missed: "all"` sends. */
export const MAX_MISSED_TICKS = 1_000;
/** The maximum number of schedules that start sending in one step. The others follow in later ones. */
const MAX_STARTS_PER_STEP = 100;
/**
 * If a schedule's next tick was computed at a time (`plannedAtMs`) that is more than this far in
 * the future, the clock that computed it was wrong.
 */
const MISPLANNED_MS = 3_600_000;
const REQUEST_MS = 5_000;
/** The delay after a failure doubles from the first to the longest value. */
const RETRY_DELAY_MS = { first: 500, longest: 8_000 };

export interface SchedulerOptions extends CoordinatorLeadership {
  readonly queue: Pick<PartitionRequests, "partitionRequest">;
}

interface Failure {
  readonly reason: string;
  readonly delayMs: number;
  readonly retryAtMs: number;
}

export class Scheduler {
  private readonly scheduleClock: ScheduleClock;
  /** The running tasks. A task that sends ticks is identified by the version of its schedule. */
  private readonly tasks: BackgroundTasks;
  /**
   * The last failure of each stored schedule. A success or a change replaces the `StoredSchedule`
   * object, so the failure is then forgotten.
   */
  private readonly failures = new WeakMap<StoredSchedule, Failure>();
  /** How much longer ticks wait because the clock is distrusted. */
  private waitMs = 0;

  constructor(private readonly options: SchedulerOptions) {
    this.scheduleClock = new ScheduleClock(options.clock, options.logTimeMs);
    this.tasks = new BackgroundTasks(options.logger, "cannot advance schedules");
  }

  /** Returns the current time for schedules. Ticks at or before this time are due. */
  nowMs(): number {
    return this.scheduleClock.nowMs();
  }

  /** Starts sending the ticks that are due. Call it several times a second. */
  step(): void {
    const { machine: { schedules }, clock } = this.options;
    if (!this.checkClock()) return;
    const [nowMs, monotonicMs] = [this.nowMs(), clock.monotonicMs()];
    const due = schedules.all().filter((schedule) =>
      ((schedule.nextAtMs ?? Infinity) <= nowMs || isMisplanned(schedule, nowMs)) &&
      !this.tasks.isBusy(schedule.version) &&
      (this.failures.get(schedule)?.retryAtMs ?? -Infinity) <= monotonicMs
    ).toArray();
    due.sort((left, right) =>
      (left.nextAtMs ?? 0) - (right.nextAtMs ?? 0) || left.version - right.version
    );
    for (const schedule of due.slice(0, MAX_STARTS_PER_STEP)) {
      const run = () => this.run(schedule, nowMs).catch((thrown) => this.fail(schedule, thrown));
      this.tasks.start(run, schedule.version);
    }
  }

  /** Returns why a schedule's ticks are not being sent, or null if nothing prevents it. */
  problemOf(schedule: StoredSchedule): string | null {
    this.checkClock();
    if (this.waitMs === 0) return this.failures.get(schedule)?.reason ?? null;
    return "The clock has moved forward by more than an hour, or the cluster was down for that " +
      `long. Ticks resume in ${roundedDuration(this.waitMs)}, or when the clock is corrected`;
  }

  /** Replicates a command, and returns whether it had an effect. */
  async replicate(command: ScheduleCommand): Promise<boolean> {
    const deposed = "Cannot change schedules: another broker is their coordinator now";
    return scheduleResponse.decode(await replicate(this.options, command, deposed));
  }

  /** Returns whether there are schedules and the clock is trusted, and records the result. */
  private checkClock(): boolean {
    const { machine: { schedules }, logger, coordinatorPartition } = this.options;
    const { scheduleClock } = this;
    if (schedules.size === 0) {
      scheduleClock.reset();
      this.waitMs = 0;
      return false;
    }
    const wasTrusted = this.waitMs === 0;
    this.waitMs = scheduleClock.check(schedules.clock);
    if (wasTrusted && this.waitMs > 0) {
      logger.warn("schedules are suspended: the clock is far ahead of the last recorded time", {
        coordinatorPartition,
        resumesIn: roundedDuration(this.waitMs),
      });
    }
    const record = scheduleClock.update(schedules.clock);
    if (record !== null) {
      this.tasks.start(() => this.replicate({ kind: "record_clock", ...record }), scheduleClock);
    }
    return this.waitMs === 0;
  }

  /** Sends the due ticks of one schedule, and records its next tick. */
  private async run(schedule: StoredSchedule, nowMs: number): Promise<void> {
    const { name, target: { topic }, version } = schedule;
    const ticks = new CronTicks(schedule.definition);
    let { lastAtMs } = schedule;
    for (const tickMs of await this.dueTicks(schedule, ticks, nowMs)) {
      // The schedule may be changed or deleted while missed ticks are being sent.
      const current = this.current(schedule);
      if (current === null || this.options.isOver()) return;
      await this.send(current, tickMs);
      lastAtMs = tickMs;
    }
    const plannedAtMs = Math.max(nowMs, lastAtMs ?? 0);
    const progress = { plannedAtMs, nextAtMs: ticks.after(plannedAtMs), lastAtMs };
    await this.replicate({ kind: "advance_schedule", topic, name, version, ...progress });
  }

  /** Returns the ticks to send at `nowMs`, oldest first. */
  private async dueTicks(
    { nextAtMs, definition: { missed } }: StoredSchedule,
    ticks: CronTicks,
    nowMs: number,
  ): Promise<number[]> {
    if (nextAtMs === null || nextAtMs > nowMs) return [];
    const limit = missed === "all" ? MAX_MISSED_TICKS : 1;
    const due: number[] = [];
    for (let untilMs = nowMs; due.length < limit;) {
      const tickMs = ticks.atOrBefore(untilMs);
      // The stored tick counts even if this server's time zone data does not contain it.
      if (tickMs === null || tickMs <= nextAtMs) return [nextAtMs, ...due.reverse()];
      due.push(tickMs);
      untilMs = tickMs - 1;
      await yieldToEventLoop(this.options.clock);
    }
    return due.reverse();
  }

  private async send({ name, target, definition }: StoredSchedule, tickMs: number): Promise<void> {
    const { clock, queue } = this.options;
    const added = Object.entries({
      [SCHEDULE_HEADER]: name,
      [TICK_HEADER]: String(tickMs),
      ...definition.priority === "normal" ? {} : { [PRIORITY_HEADER]: definition.priority },
    }).map(([key, value]) => ({ key, value: utf8(value) }));
    const own = definition.headers.filter((header) => !added.some(({ key }) => key === header.key));
    const builder = new BatchBuilder();
    builder.add(definition.key, definition.value, clock.wallMs(), [...own, ...added]);
    const request = { batch: builder.finish({}), idHash: idHashOf(name), tickMs };
    const bounds = { deadlineMs: REQUEST_MS, pin: { raftGroupId: target.raftGroupId } };
    await queue.partitionRequest(target.topic, target.partition, appendTickMethod, request, bounds);
  }

  private fail(schedule: StoredSchedule, thrown: unknown): void {
    const { clock, logger, isOver } = this.options;
    const current = this.current(schedule);
    if (current === null || isOver()) return;
    const { message: reason } = toTrilogError(thrown);
    const previous = this.failures.get(current);
    // The schedules of a deleted topic are about to be removed, which needs no warning.
    if (previous === undefined && !isTopicDeletedError(thrown)) {
      const fields = { topic: schedule.target.topic, schedule: schedule.name, reason };
      logger.warn("cannot send the tick of a schedule; retrying", fields);
    }
    const { first, longest } = RETRY_DELAY_MS;
    const delayMs = previous === undefined ? first : Math.min(longest, 2 * previous.delayMs);
    this.failures.set(current, { reason, delayMs, retryAtMs: clock.monotonicMs() + delayMs });
  }

  /** Returns the stored state of a schedule, or null if it was deleted or has another version. */
  private current({ target, name, version }: StoredSchedule): StoredSchedule | null {
    const current = this.options.machine.schedules.get(target.topic, name);
    return current?.version === version ? current : null;
  }
}

/** Returns whether the next tick was computed by a clock that has been set back since. */
function isMisplanned({ plannedAtMs, lastAtMs }: StoredSchedule, nowMs: number): boolean {
  return plannedAtMs > Math.max(nowMs, lastAtMs ?? 0) + MISPLANNED_MS;
}
