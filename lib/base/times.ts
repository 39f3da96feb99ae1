/**
 * PURE. Points in time as people type them and programs export them: `2026-11-21T08:00:00Z`, or
 * milliseconds since 1970. A time that names no zone is one of this machine's zone, with or without
 * hours.
 */

import { limits } from "./limits.ts";

export type ReadTime =
  | { readonly timeMs: number }
  /** Follows the name of what was read, such as "time". */
  | { readonly fault: string };

const DATE = /^([+-]\d{6}|\d{4})-(\d\d)-(\d\d)/;
const CLOCK = /^(?:[Tt]| +)(\d\d):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?/;
const ZONE = /^ *(?:(Z|z|UTC|GMT)|([+-])(\d\d):?(\d\d)?)$/;

/** Numbers outside of 1973 to 2286 are no milliseconds: seconds and microseconds lie there. */
const LEAST_MS = 1e11;
const MOST_MS = 1e13;

/** Reads a time from text, or from a number of a JSON text. */
export function readTime(given: unknown): ReadTime {
  if (typeof given === "number" || typeof given === "bigint") return fromNumber(Number(given));
  const text = typeof given === "string" ? given.trim() : "";
  if (/^-?\d+$/.test(text)) return fromNumber(Number(text));
  const date = DATE.exec(text);
  const shown = JSON.stringify(given) ?? "nothing";
  const noTime = { fault: `${shown} is not a time such as 2026-11-21T08:00:00Z` };
  if (date === null) return noTime;
  const clock = CLOCK.exec(text.slice(date[0].length));
  const zoneText = text.slice(date[0].length + (clock?.[0].length ?? 0));
  const zone = ZONE.exec(zoneText);
  if (zoneText !== "" && (zone === null || clock === null)) return noTime;
  const [year, month, day] = date.slice(1).map(Number);
  const [hour, minute, second] = (clock ?? []).slice(1, 4).map((part) => Number(part ?? 0));
  const ms = Math.floor(Number(`0.${clock?.[4] ?? 0}`) * 1_000);
  const fields = [year, month - 1, day, hour ?? 0, minute ?? 0, second ?? 0, ms] as const;
  if (!isReal(fields)) return { fault: `${shown} is not on the calendar or the clock` };
  const timeMs = zone === null ? localMs(fields) : utcMs(fields) - offsetMs(zone);
  if (timeMs < 0) return { fault: `${shown} is before 1970` };
  return timeMs <= limits.timestampMs ? { timeMs } : { fault: `${shown} is after all time` };
}

type Fields = readonly [
  year: number,
  month: number,
  day: number,
  hour: number,
  minute: number,
  second: number,
  ms: number,
];

function fromNumber(number: number): ReadTime {
  if (Number.isInteger(number) && number >= LEAST_MS && number < MOST_MS) return { timeMs: number };
  const finer = number < MOST_MS * 1_000 ? "microseconds" : "nanoseconds";
  const unit = number < LEAST_MS ? "seconds" : finer;
  const guess = Number.isInteger(number) && number > 0 ? ` (these look like ${unit})` : "";
  return { fault: `${number} is not a time in milliseconds since 1970${guess}` };
}

/** Whether there is such a day, and such a time on it. */
function isReal([year, month, day, hour, minute, second]: Fields): boolean {
  const date = new Date(utcMs([year, month, day, 0, 0, 0, 0]));
  const isDay = date.getUTCMonth() === month && date.getUTCDate() === day;
  return isDay && hour < 24 && minute < 60 && second < 60;
}

/** `Date.UTC` takes the years 0 to 99 for those from 1900 on. */
function utcMs([year, month, day, ...clock]: Fields): number {
  const date = new Date(0);
  date.setUTCFullYear(year, month, day);
  return date.setUTCHours(...clock);
}

function localMs([year, month, day, ...clock]: Fields): number {
  const date = new Date(0);
  date.setFullYear(year, month, day);
  return date.setHours(...clock);
}

function offsetMs([, , sign, hours = "0", minutes = "0"]: RegExpExecArray): number {
  return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}
