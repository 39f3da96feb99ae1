// Every time on a page is formatted here, and names its zone, because people in several zones look at
// one incident. The zone is the browser's, unless a schedule has its own.

import { serverNowMs } from "../store.js";

const twoDigits = (number) => String(number).padStart(2, "0");

/** Returns the browser's zone at a time, such as `UTC` or `UTC+5:30`. */
export function zoneAt(atMs) {
  const minutes = -Math.round(new Date(atMs).getTimezoneOffset());
  if (minutes === 0) return "UTC";
  const [hours, rest] = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60];
  return `UTC${minutes > 0 ? "+" : "-"}${hours}${rest === 0 ? "" : `:${twoDigits(rest)}`}`;
}

/**
 * Returns the `date`, the `clock` and the milliseconds (`fraction`) in the browser's zone, for a
 * field or an axis whose label names the zone. Returns null for a number that is not a time.
 */
export function localParts(atMs) {
  const local = new Date(atMs - new Date(atMs).getTimezoneOffset() * 60_000);
  if (Number.isNaN(local.getTime())) return null;
  const [date, clock, fraction] = local.toISOString().split(/[T.Z]/);
  return { date, clock, fraction };
}

/** Formats a time to the second. It has a date unless it is today. */
export function time(atMs) {
  const { date, clock } = localParts(atMs);
  return `${date === localParts(serverNowMs()).date ? "" : `${date} `}${clock} ${zoneAt(atMs)}`;
}

/** Formats a time with its date and milliseconds. A message's timestamp can be any number. */
export function formatTimestamp(atMs) {
  const parts = localParts(atMs);
  if (parts === null) return String(atMs);
  return `${parts.date} ${parts.clock}.${parts.fraction} ${zoneAt(atMs)}`;
}

/** Formats a time in a named zone, such as `2030-01-31 03:00:00 Europe/Berlin`. */
export function timeInZone(atMs, timeZone) {
  try {
    // Swedish dates have the form of ISO 8601.
    return `${new Date(atMs).toLocaleString("sv-SE", { timeZone })} ${timeZone}`;
  } catch {
    // The browser's list of zones may be older than the server's.
    return time(atMs);
  }
}

/**
 * Parses a time such as `2030-01-31 12:00`, in the browser's zone unless it ends in one. It accepts
 * what `formatTimestamp` writes. Returns NaN if it is invalid.
 */
export function parseTime(text) {
  const form = /^(\d{4}-\d\d-\d\d)(?:[ T]([\d:.]+))? ?(Z|(?:UTC)?(?:([+-])(\d\d?)(?::(\d\d))?)?)$/;
  const [, date, clock = "00:00", zone, sign = "+", hours = 0, minutes = 0] =
    form.exec(text.trim()) ?? [];
  const offset = zone === "" ? "" : `${sign}${twoDigits(hours)}:${twoDigits(minutes)}`;
  return date === undefined ? NaN : Date.parse(`${date}T${clock}${offset}`);
}
