/**
 * This module computes the ticks of a cron expression, which are the times that match the
 * expression in a given time zone.
 */

import { Cron } from "croner";
import { TrilogError } from "../../base/errors.ts";
import { RecentMap } from "../../base/collections/lru.ts";
import { printable, visible } from "../../base/text/visible.ts";
import type { ScheduleDefinition } from "../../protocol/mod.ts";

const MAX_CRON_CHARACTERS = 256;
const MAX_ZONE_CHARACTERS = 64;

/** The limit on each cache below. An entry takes about a hundred bytes, plus its expression. */
const MAX_CACHED = 2_000;

type Expression = Pick<ScheduleDefinition, "cron" | "zone">;

/**
 * Schedules that tick together mostly share their expression, and ask about the same seconds. Parsing
 * and each search cost more than sending a tick, so the results are cached. Parsed expressions are
 * not, because each takes tens of kilobytes.
 */
const validZones = new RecentMap<string, true>(MAX_CACHED);
const validExpressions = new RecentMap<string, true>(MAX_CACHED);
const foundTicks = new RecentMap<string, number | null>(MAX_CACHED);

export class CronTicks {
  private readonly key: string;
  private parsed: Cron | null = null;

  /** Throws `invalid_argument` if the expression or the zone is invalid. */
  constructor(private readonly expression: Expression) {
    const { cron, zone } = expression;
    if (validZones.get(zone) === undefined) requireZone(zone);
    validZones.set(zone, true);
    // A valid zone contains no space, so the key is unambiguous.
    this.key = `${zone} ${cron}`;
    if (validExpressions.get(this.key) === undefined) this.parsed = parse(expression);
    validExpressions.set(this.key, true);
  }

  /** Returns the first tick after a time, or null if there is none. */
  after(timeMs: number): number | null {
    const second = Math.floor(timeMs / 1_000);
    return this.find(`after ${second}`, (cron) => cron.nextRun(new Date(second * 1_000)));
  }

  /** Returns the last tick at or before a time, or null if there is none. */
  atOrBefore(timeMs: number): number | null {
    const next = Math.floor(timeMs / 1_000) + 1;
    return this.find(`before ${next}`, (cron) => cron.previousRuns(1, new Date(next * 1_000))[0]);
  }

  private find(question: string, search: (cron: Cron) => Date | null | undefined): number | null {
    const key = `${question} ${this.key}`;
    let tickMs = foundTicks.get(key);
    if (tickMs === undefined) {
      tickMs = search(this.parsed ??= parse(this.expression))?.getTime() ?? null;
      foundTicks.set(key, tickMs);
    }
    return tickMs;
  }
}

function parse({ cron, zone }: Expression): Cron {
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
    return new Cron(cron, { timezone: zone, fixedTimeRule: "no-wildcard" });
  } catch (thrown) {
    const text = thrown instanceof Error ? thrown.message : String(thrown);
    throw refusal(printable(text.replace(/^Cron\w*: /, "").replace(/\.$/, "")));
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
