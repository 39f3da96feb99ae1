/** The ticks of a schedule come from its cron expression or from its interval. */

import { TrilogError } from "../../base/errors.ts";
import { SCHEDULE_INTERVAL_MS, type ScheduleDefinition } from "../../protocol/mod.ts";
import { CronTicks } from "./cron.ts";

export type Ticks = Pick<CronTicks, "after" | "atOrBefore">;

/**
 * The ticks of an interval are its multiples since the Unix epoch, so that neither a deployment, a
 * pause nor a restore shifts them. Throws `invalid_argument`.
 */
export function ticksOf(definition: ScheduleDefinition): Ticks {
  const { everyMs } = definition;
  if (everyMs === null) return new CronTicks(definition);
  if (everyMs < SCHEDULE_INTERVAL_MS.min || everyMs > SCHEDULE_INTERVAL_MS.max) {
    const message = `Cannot use an interval of ${everyMs} ms: it must be from 1 second to 366 days`;
    throw new TrilogError("invalid_argument", message);
  }
  const atOrBefore = (timeMs: number) => Math.floor(timeMs / everyMs) * everyMs;
  return { atOrBefore, after: (timeMs) => atOrBefore(timeMs) + everyMs };
}
