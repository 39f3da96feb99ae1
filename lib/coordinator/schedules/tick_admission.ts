/**
 * A broker limits the ticks in flight for all of its schedulers together. Each tick is a request with
 * a deadline, so thousands at once would take the broker's memory and then all time out.
 */

import type { Scheduler } from "./scheduler.ts";

/** Ticks that start together share their writes, syncs and deliveries. */
export const MAX_TICKS_IN_FLIGHT = 500;
/** Each distinct expression is parsed and searched, which holds the event loop. */
const MAX_EXPRESSIONS_PER_STEP = 100;

/** Starts sending the ticks that are due, oldest first. Call it several times a second. */
export function startDueTicks(schedulers: readonly Scheduler[]): void {
  const room = schedulers.reduce((left, one) => left - one.ticksInFlight, MAX_TICKS_IN_FLIGHT);
  if (room <= 0) return;
  const due = schedulers.flatMap((scheduler) =>
    scheduler.due().map((schedule) => ({ scheduler, schedule }))
  );
  due.sort(({ schedule: left }, { schedule: right }) =>
    (left.nextAtMs ?? 0) - (right.nextAtMs ?? 0) || left.version - right.version
  );
  const expressions = new Set<string>();
  let started = 0;
  for (const { scheduler, schedule } of due) {
    if (!scheduler.mayStart(schedule)) continue;
    expressions.add(`${schedule.definition.zone} ${schedule.definition.cron}`);
    if (expressions.size > MAX_EXPRESSIONS_PER_STEP) return;
    scheduler.start(schedule);
    if (++started === room) return;
  }
}
