/**
 * This module computes the ticks of a cron expression, which are the times that match the
 * expression in a given time zone.
 */

import { Cron } from "croner";
import { TrilogError } from "../../../base/errors.ts";
import { printable, visible } from "../../../base/visible.ts";
import type { ScheduleDefinition } from "../../protocol/mod.ts";

const MAX_CRON_CHARACTERS = 256;
const MAX_ZONE_CHARACTERS = 64;

export class CronTicks {
  private readonly cron: Cron;

  /** Throws `invalid_argument` if the expression or the zone is invalid. */
  constructor({ cron, zone }: Pick<ScheduleDefinition, "cron" | "zone">) {
    requireZone(zone);
    const refusal = (reason: string) =>
      new TrilogError(
        "invalid_argument",
        `Cannot use cron expression ${visible(cron)}: ${reason}. ` +
          'Write minute, hour, day, month and weekday, such as "0 3 * * *"',
      );
    if (cron.length > MAX_CRON_CHARACTERS) {
      throw refusal(`it is longer than ${MAX_CRON_CHARACTERS} characters`);
    }
    // The library would read such a text as a single date.
    if (cron.includes(":")) throw refusal("it contains a colon");
    try {
      // With this rule, only expressions with a wildcard or a step in the time of day tick twice in
      // the hour that repeats when daylight saving time ends, as in Vixie cron.
      this.cron = new Cron(cron, { timezone: zone, fixedTimeRule: "no-wildcard" });
    } catch (thrown) {
      const text = thrown instanceof Error ? thrown.message : String(thrown);
      throw refusal(printable(text.replace(/^Cron\w*: /, "").replace(/\.$/, "")));
    }
  }

  /** Returns the first tick after a time, or null if there is none. */
  after(timeMs: number): number | null {
    return this.cron.nextRun(new Date(timeMs))?.getTime() ?? null;
  }

  /** Returns the last tick at or before a time, or null if there is none. */
  atOrBefore(timeMs: number): number | null {
    const nextSecond = new Date((Math.floor(timeMs / 1_000) + 1) * 1_000);
    return this.cron.previousRuns(1, nextSecond)[0]?.getTime() ?? null;
  }
}

function requireZone(zone: string): void {
  try {
    if (zone.length <= MAX_ZONE_CHARACTERS) {
      return void new Intl.DateTimeFormat("en", { timeZone: zone });
    }
  } catch {
    // The refusal below covers this case too.
  }
  const reason = "it is unknown. Use a name such as UTC or Europe/Berlin";
  throw new TrilogError("invalid_argument", `Cannot use time zone ${visible(zone)}: ${reason}`);
}
