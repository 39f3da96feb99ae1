// This module turns numbers, times, bodies and the addresses of views into text.

import { serverNowMs } from "../store.js";
import { printable } from "../jobs/job_text.js";

const PREVIEW_CHARACTERS = 300;

export const DELETED = "(retention or compaction has deleted the message)";
const HIDDEN = "(reading the message needs the consume permission)";

const integerFormat = new Intl.NumberFormat("en");
const compactFormat = new Intl.NumberFormat("en", {
  notation: "compact",
  maximumFractionDigits: 1,
});

export const formatInteger = (value) =>
  value === null || value === undefined ? "–" : integerFormat.format(value);
export const formatCompact = (value) => value === null ? "–" : compactFormat.format(value);

/** Returns a number with its noun, such as `1 job` or `1,200 jobs`. */
export const counted = (count, noun, plural = `${noun}s`) =>
  `${formatInteger(count)} ${count === 1 ? noun : plural}`;

/** Parses a whole number as `formatInteger` writes it. Returns NaN if it is invalid. */
export const parseInteger = (text) =>
  /^(\d+|\d{1,3}(,\d{3})+)$/.test(text.trim()) ? Number(text.replaceAll(",", "")) : NaN;

export function bytes(value) {
  if (value === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let index = 0;
  for (; value >= 1024 && index < units.length - 1; index += 1) value /= 1024;
  return `${value >= 100 || index === 0 ? Math.round(value) : value.toFixed(1)} ${units[index]}`;
}

export function milliseconds(value) {
  if (value === null || value === undefined) return "–";
  const rounded = Number(value.toPrecision(3));
  return rounded >= 1_000 ? `${rounded / 1_000} s` : `${rounded} ms`;
}

/** Formats how long ago a time on the server's clock was. */
export function ago(atMs) {
  if (atMs === null) return "unknown";
  const seconds = (serverNowMs() - atMs) / 1_000;
  if (seconds < 1.5) return "now";
  if (seconds < 90) return `${Math.round(seconds)} s ago`;
  return seconds < 5_400
    ? `${Math.round(seconds / 60)} min ago`
    : `${Math.round(seconds / 3_600)} h ago`;
}

/** Formats a duration in milliseconds with the largest suitable unit. */
export function duration(value) {
  if (value === null || value === undefined) return "–";
  const seconds = Math.round(value / 1_000);
  if (seconds < 90) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 90) return `${minutes} min`;
  const hours = Math.round(minutes / 60);
  return hours < 48 ? `${hours} h` : `${Math.round(hours / 24)} days`;
}

const UNITS_MS = {
  day: 86_400_000,
  hour: 3_600_000,
  minute: 60_000,
  second: 1_000,
  millisecond: 1,
};

/** Formats a setting without rounding it, such as `1 hour 40 minutes`. */
export function exactDuration(durationMs) {
  let restMs = durationMs;
  return Object.entries(UNITS_MS).flatMap(([unit, unitMs]) => {
    const count = Math.floor(restMs / unitMs);
    restMs -= count * unitMs;
    return count === 0 ? [] : [counted(count, unit)];
  }).join(" ");
}

/** Formats the duration since a time on the server's clock. */
export const durationSince = (atMs) => duration(Math.max(0, serverNowMs() - atMs));

/** Returns the URL of a view, for parts such as `"topics", "logs", 0`. */
export const linkTo = (...parts) => `#/${parts.map(encodeURIComponent).join("/")}`;

/** Returns the URL of a view with parameters, which are an object or a list of pairs. */
export const withQuery = (link, fields) => `${link}?${new URLSearchParams(fields)}`;

/**
 * Returns the `text` or the `base64` of a job's or a schedule's body, or the `absence` that
 * explains why there is none.
 */
export function bodyOf({ message, message_base64: base64, message_hidden: isHidden, time }) {
  if (time === null) return { absence: isHidden ? HIDDEN : DELETED };
  return base64 === undefined ? { text: message } : { base64 };
}

export function previewOf({ text, base64, absence = DELETED }) {
  if (typeof text === "string") {
    const rest = text.length > PREVIEW_CHARACTERS ? " …" : "";
    return printable(text.slice(0, PREVIEW_CHARACTERS)) + rest || "(empty)";
  }
  return typeof base64 === "string" ? `(${bytes(atob(base64).length)} of binary data)` : absence;
}

/** Returns the bytes of a `text` or a `base64`. */
export const bytesOf = ({ text, base64 }) =>
  typeof text === "string"
    ? new TextEncoder().encode(text)
    : Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));

export const hexOf = (data) =>
  Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
