/**
 * This module converts a line of stdin into a message, in each input format of `trilog produce`.
 */

import { textOf, utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { describeInvalidJson, parseJson } from "../../base/encoding/json.ts";
import { nearestWord } from "../../base/text/suggest.ts";
import { readTime } from "../../base/time/times.ts";
import { visible } from "../../base/text/visible.ts";
import { type JobProperties, withJobHeaders } from "../../client/jobs/job_message.ts";
import { OPEN_LINE } from "../../client/producer/lines.ts";
import type { OutgoingHeader, OutgoingMessage } from "../../client/producer/outgoing.ts";
import { hasNewline, lineContent } from "../../terminal/lines.ts";

/**
 * Converts a line to a message, or returns null to skip a blank line. Throws `invalid_argument` if
 * the line is not a valid message.
 */
export type MessageReader = (line: Uint8Array) => OutgoingMessage | null;

/** The partition and headers that flags set for every message. */
export interface CommonFields {
  readonly partition?: number;
  readonly headers: readonly OutgoingHeader[];
}

/**
 * The job properties that flags set for every message: the job id, the priority, the due time and
 * the time to live.
 */
export interface Schedule extends Pick<JobProperties, "id" | "priority"> {
  readonly delayMs: number | undefined;
  readonly atMs: number | undefined;
  readonly ttlMs: number | undefined;
}

/**
 * Wraps a reader to add the headers of a job. The due time and the expiry are based on the time at
 * which each line is read.
 */
export function withSchedule(
  read: MessageReader,
  { delayMs, atMs, ttlMs, id, priority }: Schedule,
  nowMs: () => number,
): MessageReader {
  if ([delayMs, atMs, ttlMs, id, priority].every((flag) => flag === undefined)) return read;
  return (line) => {
    const message = read(line);
    if (message === null) return null;
    const dueAtMs = atMs ?? (delayMs === undefined ? undefined : nowMs() + delayMs);
    const expiresAtMs = ttlMs === undefined ? undefined : (dueAtMs ?? nowMs()) + ttlMs;
    const properties = { id, priority, dueAtMs, expiresAtMs };
    return { ...message, headers: withJobHeaders(message.headers ?? [], properties) };
  };
}

/**
 * Returns a reader that uses each line as a value. If the line contains `separator`, the text
 * before it is the key.
 */
export function lineReader(separator: string | undefined, common: CommonFields): MessageReader {
  const separatorBytes = separator === undefined ? null : utf8(separator);
  const withoutNewline = { ...common, headers: [...common.headers, OPEN_LINE] };
  return (line) => {
    const content = lineContent(line);
    const commonFields = hasNewline(line) ? common : withoutNewline;
    const at = separatorBytes === null ? -1 : indexOf(content, separatorBytes);
    if (separatorBytes === null || at < 0) return { value: content, ...commonFields };
    return {
      key: content.subarray(0, at),
      value: content.subarray(at + separatorBytes.length),
      ...commonFields,
    };
  };
}

/** Returns the index of `part` in `bytes`, or -1. */
function indexOf(bytes: Uint8Array, part: Uint8Array): number {
  for (let at = bytes.indexOf(part[0]); at >= 0; at = bytes.indexOf(part[0], at + 1)) {
    if (part.every((byte, offset) => bytes[at + offset] === byte)) return at;
  }
  return -1;
}

/** Expands the escapes `\\t` (a tab) and `\\0` (a zero byte) in a separator. */
export function separatorOf(flagValue: string): string {
  return flagValue.replaceAll("\\t", "\t").replaceAll("\\0", "\0");
}

/**
 * The fields of a JSON message, as `trilog consume --json` prints them. Only `value` is required.
 */
const FIELDS = ["value", "key", "headers", "partition", "time", "encoding"];
/** The fields that `trilog consume --json` prints but that do not apply to a new message. */
const IGNORED_FIELDS = ["topic", "offset", "compression"];

/**
 * Returns a reader that parses each line as an object with the {@link FIELDS}. A null field counts
 * as absent.
 */
export function jsonReader(common: CommonFields): MessageReader {
  return (line) => {
    const text = decodeLine(line).trim();
    if (text === "") return null;
    const { value, ...fields } = objectOf(text);
    const [unknown] = unknownFields(fields);
    if (unknown !== undefined) throw unreadableMessageError(describeUnknownField(unknown));
    const nonNullFields = Object.entries(fields).filter(([, field]) => field !== null);
    const { key = null, headers = [], partition, time, encoding } = Object.fromEntries(
      nonNullFields,
    );
    if (encoding !== undefined && encoding !== "base64") throw invalid("encoding", '"base64"');
    const bytes = (part: unknown, name: string) => bytesOf(part, encoding === "base64", name);
    if (!Array.isArray(headers)) throw invalid("headers", "a list");
    const messageHeaders = headers.map((header): OutgoingHeader => {
      if (typeof header?.key !== "string") throw invalid("headers", "a list of keys and values");
      return { key: header.key, value: bytes(header.value ?? null, "value of a header") };
    });
    if (partition !== undefined && !(Number.isSafeInteger(partition) && Number(partition) >= 0)) {
      throw invalid("partition", "a whole number");
    }
    return {
      ...(partition === undefined ? {} : { partition: Number(partition) }),
      ...(time === undefined ? {} : { timestampMs: parseTimestamp(time) }),
      ...common,
      key: bytes(key, "key"),
      value: bytes(value, "value"),
      headers: [...messageHeaders, ...common.headers],
    };
  };
}

export function decodeLine(line: Uint8Array): string {
  try {
    return textOf(lineContent(line));
  } catch (thrown) {
    throw unreadableMessageError("it is not UTF-8", thrown);
  }
}

/** Returns the fields of a line, which must include one of `bodies`. */
export function objectOf(text: string, bodies = ["value"]): Record<string, unknown> {
  let parsed: unknown;
  try {
    parsed = parseJson(text);
  } catch (thrown) {
    throw unreadableMessageError(`it is ${describeInvalidJson(text)}`, thrown);
  }
  if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) {
    const hint = Array.isArray(parsed) ? "; use jq -c '.[]' to convert a list into lines" : "";
    throw unreadableMessageError(`it is not an object with a value field${hint}`);
  }
  if (bodies.some((name) => name in parsed)) return { ...parsed };
  const misspelt = unknownFields(parsed).find((name) => intendedField(name) === "value");
  const hint = misspelt === undefined
    ? ""
    : `; did you mean value instead of ${visible(misspelt)}?`;
  throw unreadableMessageError(`it is not an object with a value field${hint}`);
}

function unknownFields(message: object): string[] {
  return Object.keys(message).filter((name) =>
    !FIELDS.includes(name) && !IGNORED_FIELDS.includes(name)
  );
}

function intendedField(name: string): string | null {
  // Other tools call the `time` field `timestamp` or `time_ms`.
  if (/^time/i.test(name)) return "time";
  // `nearestWord` counts two swapped letters as too many edits for a short name, so a field with
  // the same letters is looked for first.
  const letters = (word: string) => [...word].sort().join("");
  return FIELDS.find((field) => letters(field) === letters(name)) ?? nearestWord(name, FIELDS);
}

function describeUnknownField(name: string): string {
  const intended = intendedField(name);
  const advice = name === "id"
    ? "Only a job has an id, so use --input jobs"
    : intended === null
    ? `A message may have ${FIELDS.join(", ")}`
    : `Did you mean ${intended}?`;
  return `the field ${visible(name)} is unknown. ${advice}`;
}

function parseTimestamp(field: unknown): number {
  const time = readTime(field);
  if ("timeMs" in time) return time.timeMs;
  throw unreadableMessageError(`its time ${time.fault}`);
}

function bytesOf(part: unknown, base64: boolean, name: string): Uint8Array | null {
  if (part === null) return null;
  if (typeof part !== "string") throw invalid(name, "text or null");
  if (!base64) return utf8(part);
  try {
    return Uint8Array.fromBase64(part);
  } catch {
    throw invalid(name, "base64");
  }
}

function invalid(name: string, expected: string): TrilogError {
  return unreadableMessageError(`its ${name} is not ${expected}`);
}

function unreadableMessageError(reason: string, cause?: unknown): TrilogError {
  return new TrilogError("invalid_argument", `Cannot read message: ${reason}`, { cause });
}

/** Parses `name=value`. The value may itself contain `=`. */
export function parseHeader(text: string): OutgoingHeader {
  const at = text.indexOf("=");
  if (at > 0) return { key: text.slice(0, at), value: utf8(text.slice(at + 1)) };
  const reason = `${JSON.stringify(text)} is not NAME=VALUE`;
  throw new TrilogError("usage", `Cannot use --header: ${reason}`);
}
