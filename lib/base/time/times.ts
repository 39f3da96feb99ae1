/**
 * PURE. This module parses timestamps as people type them and programs export them, such as
 * `2026-11-21T08:00:00Z`, `Sat, 21 Nov 2026 08:00:00 GMT`, or milliseconds since 1970. A date or
 * time without a time zone is interpreted in this machine's zone.
 *
 * `Date.parse` is not used because it guesses. It reads 31 February as 3 March, `04.03.2026` as 3
 * April and `job 1` as a day in 2001.
 */

import { limits } from "../limits.ts";

export type ParsedTime =
  | { readonly timeMs: number }
  /** An error text that is meant to follow the name of the field, such as "time". */
  | { readonly fault: string };

/** Matches the weekday before a date, and the zone name that JavaScript appends in parentheses. */
const DECORATION = /^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? +| *\([^()]*\)$/gi;
const CLOCK = /(?:T|,? +)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: *([AP])M\b)?/i;
/**
 * Matches a zone name, an offset, or both, such as `PST`, `+01:00`, `GMT+0100`, and Go's `+0100
 * CET`.
 */
const ZONE =
  /^ *(Z|UTC?|GMT|[ECMP][SD]T)?(?: *([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?(?: [A-Z]{2,5})?)?(?= |$)/i;
const ZONE_AFTER_DATE = /(?<=\d) *(?:Z|UTC?|GMT)$/i;
/** The North American zones that RFC 5322 defines, in hours east of UTC. */
const ZONE_HOURS: Readonly<Record<string, number>> = {
  EST: -5,
  CST: -6,
  MST: -7,
  PST: -8,
  EDT: -4,
  CDT: -5,
  MDT: -6,
  PDT: -7,
};

/** The unambiguous date formats, in which the year comes first or the month is given by name. */
const DATES = [
  /^(?<year>[+-]\d{6}|\d{4})[-/.](?<month>\d\d?|[a-z]+)(?:[-/.](?<day>\d\d?))?$/i,
  /^(?:(?<day>\d\d?)[- ]+)?(?<month>[a-z]+)[-., ]+(?<year>\d{4})$/i,
  /^(?<day>\d\d?)[- ]+(?<month>[a-z]+)[- ]+(?<year>\d\d)$/i,
  /^(?<month>[a-z]+)[-. ]+(?<day>\d\d?)[-, ]+(?<year>\d{4})$/i,
];
const MONTHS = [
  ...["january", "february", "march", "april", "may", "june"],
  ...["july", "august", "september", "october", "november", "december"],
];

/**
 * Only numbers for the years 1973 to 2286 are accepted as milliseconds. Others are probably seconds
 * or microseconds.
 */
const MIN_MS = 1e11;
const MAX_MS = 1e13;

/** Parses a time from a string or a JSON number. */
export function readTime(input: unknown): ParsedTime {
  if (typeof input === "number" || typeof input === "bigint") return fromNumber(Number(input));
  const text = typeof input === "string" ? input.trim() : "";
  if (/^-?\d+$/.test(text)) return fromNumber(Number(text));
  const inputText = JSON.stringify(input) ?? "nothing";
  const parsed = parse(text.replace(DECORATION, ""));
  if (parsed === null) return { fault: `${inputText} is not a time such as 2026-11-21T08:00:00Z` };
  const { fields, zoneMs } = parsed;
  if (!isValidDateTime(fields)) return { fault: `${inputText} is not a valid date or time of day` };
  const timeMs = zoneMs === null ? localMs(fields) : utcMs(fields) - zoneMs;
  if (timeMs < 0) return { fault: `${inputText} is before 1970` };
  return timeMs <= limits.timestampMs
    ? { timeMs }
    : { fault: `${inputText} is too far in the future` };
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

/**
 * `zoneMs` is null if the text has no time zone. The year may follow the time, as `date` prints it.
 */
function parse(text: string): { readonly fields: Fields; readonly zoneMs: number | null } | null {
  const clock = CLOCK.exec(text);
  if (clock === null) {
    const date = parseDate(text.replace(ZONE_AFTER_DATE, ""));
    return date && { fields: [...date, 0, 0, 0, 0], zoneMs: ZONE_AFTER_DATE.test(text) ? 0 : null };
  }
  const afterClock = text.slice(clock.index + clock[0].length);
  const zone = ZONE.exec(afterClock);
  const date = zone && parseDate(text.slice(0, clock.index) + afterClock.slice(zone[0].length));
  if (zone === null || date === null) return null;
  const [, hours, minutes, seconds = "0", fraction = "0", meridiem] = clock;
  const ms = Number(fraction.padEnd(3, "0").slice(0, 3));
  const fields = [
    ...date,
    hourOf(Number(hours), meridiem),
    Number(minutes),
    Number(seconds),
    ms,
  ] as const;
  return { fields, zoneMs: offsetMs(zone) };
}

function parseDate(text: string): readonly [year: number, month: number, day: number] | null {
  const groups = DATES.map((form) => form.exec(text)?.groups).find((found) => found !== undefined);
  if (groups === undefined) return null;
  const { year, month, day = "1" } = groups;
  const named = MONTHS.findIndex((name) =>
    month.length >= 3 && name.startsWith(month.toLowerCase())
  );
  const number = named >= 0 ? named : Number(month) - 1;
  // RFC 5322 reads a year of two digits as one from 1950 to 2049.
  const century = year.length > 2 ? 0 : Number(year) < 50 ? 2000 : 1900;
  return Number.isNaN(number) ? null : [century + Number(year), number, Number(day)];
}

/**
 * `meridiem` is the A or P of a twelve-hour clock. Returns NaN if the hour is invalid on that clock.
 */
function hourOf(hours: number, meridiem: string | undefined): number {
  if (meridiem === undefined) return hours;
  return hours > 12 ? NaN : hours % 12 + (meridiem.toUpperCase() === "P" ? 12 : 0);
}

function fromNumber(number: number): ParsedTime {
  // Zero is the same time in every unit.
  if (number === 0) return { timeMs: 0 };
  if (Number.isInteger(number) && number >= MIN_MS && number < MAX_MS) return { timeMs: number };
  const finer = number < MAX_MS * 1_000 ? "microseconds" : "nanoseconds";
  const unit = number < MIN_MS ? "seconds" : finer;
  const guess = Number.isInteger(number) && number > 0 ? ` (these look like ${unit})` : "";
  return { fault: `${number} is not a time in milliseconds since 1970${guess}` };
}

/** Whether the date and the time of day exist. */
function isValidDateTime([year, month, day, hour, minute, second, ms]: Fields): boolean {
  const date = new Date(utcMs([year, month, day, 0, 0, 0, 0]));
  const isDay = date.getUTCMonth() === month && date.getUTCDate() === day;
  const isEndOfDay = hour === 24 && minute + second + ms === 0;
  return isDay && (isEndOfDay || hour < 24 && minute < 60 && second < 60);
}

/** `Date.UTC` is not used because it maps the years 0 to 99 to 1900 to 1999. */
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

function offsetMs([, name, sign, hours, minutes = "0"]: RegExpExecArray): number | null {
  if (sign !== undefined) {
    return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
  }
  return name === undefined ? null : (ZONE_HOURS[name.toUpperCase()] ?? 0) * 3_600_000;
}
