// This module turns numbers, times, bodies and the addresses of views into text.

import { store } from "../store.js";
import { printable } from "../jobs/job_text.js";

const PREVIEW_CHARACTERS = 300;
const MAX_HEX_BYTES = 1_024;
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

export function bytes(value) {
  if (value === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let index = 0;
  for (; value >= 1024 && index < units.length - 1; index += 1) value /= 1024;
  return `${value >= 100 || index === 0 ? Math.round(value) : value.toFixed(1)} ${units[index]}`;
}

export function milliseconds(value) {
  if (value === null || value === undefined) return "–";
  return value >= 1_000 ? `${value / 1_000} s` : `${Number(value.toPrecision(3))} ms`;
}

export const time = (atMs) => new Date(atMs).toLocaleTimeString("en-GB");

/**
 * Formats a time in the browser's time zone, with milliseconds, in a form that the search form
 * accepts.
 */
export function formatTimestamp(atMs) {
  const local = new Date(atMs - new Date(atMs).getTimezoneOffset() * 60_000);
  // A message's timestamp can be any number.
  if (Number.isNaN(local.getTime())) return String(atMs);
  return local.toISOString().replace("T", " ").replace("Z", "");
}

/**
 * Parses a time such as `2030-01-31 12:00` in the browser's time zone. Returns NaN if it is
 * invalid.
 */
export function parseTime(text) {
  // A date without a time would be parsed as UTC.
  return new Date(/^\d+-\d+-\d+$/.test(text.trim()) ? `${text} 00:00` : text).getTime();
}

/** Formats how long ago a time on the server's clock was. */
export function ago(atMs) {
  if (atMs === null) return "unknown";
  const seconds = (Date.now() + store.offsetMs - atMs) / 1_000;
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

/** Formats the duration since a time on the server's clock. */
export const durationSince = (atMs) => duration(Math.max(0, Date.now() + store.offsetMs - atMs));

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
  if (typeof text === "string") return printable(text.slice(0, PREVIEW_CHARACTERS)) || "(empty)";
  return typeof base64 === "string" ? `(${bytes(atob(base64).length)} of binary data)` : absence;
}

export function hexOf(base64) {
  const raw = atob(base64);
  const hex = [...raw.slice(0, MAX_HEX_BYTES)]
    .map((character) => character.charCodeAt(0).toString(16).padStart(2, "0"));
  return hex.join(" ") + (raw.length > MAX_HEX_BYTES ? ` … (${bytes(raw.length)})` : "");
}
