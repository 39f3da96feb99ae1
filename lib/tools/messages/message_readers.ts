/** From a line of stdin to a message, in the forms that `trilog produce` reads. */

import { textOf, utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { notJson, parseJson } from "../../base/json.ts";
import { nearestWord } from "../../base/suggest.ts";
import { readTime } from "../../base/times.ts";
import { visible } from "../../base/visible.ts";
import { OPEN_LINE } from "../../queue/client/lines.ts";
import type { OutgoingHeader, OutgoingMessage } from "../../queue/client/outgoing.ts";
import { EXPIRES_HEADER, NOT_BEFORE_HEADER } from "../../queue/protocol/work.ts";
import { hasNewline, lineContent } from "../cli/lines.ts";

/** Null for a line that has nothing. Throws `invalid_argument` for one that is no message. */
export type MessageReader = (line: Uint8Array) => OutgoingMessage | null;

/** What flags say about every message. */
export interface Common {
  readonly partition?: number;
  readonly headers: readonly OutgoingHeader[];
}

/** When work groups may hand a message out, as flags say. */
export interface Due {
  readonly delayMs: number | undefined;
  readonly atMs: number | undefined;
  readonly ttlMs: number | undefined;
}

/** Adds to each message when it is due and when it expires, by the clock of the moment. */
export function dueReader(
  read: MessageReader,
  { delayMs, atMs, ttlMs }: Due,
  nowMs: () => number,
): MessageReader {
  const header = (key: string, timeMs: number) => ({ key, value: utf8(String(timeMs)) });
  return (line) => {
    const message = read(line);
    if (message === null) return null;
    const notBeforeMs = atMs ?? (delayMs === undefined ? undefined : nowMs() + delayMs);
    const due = [
      ...(notBeforeMs === undefined ? [] : [header(NOT_BEFORE_HEADER, notBeforeMs)]),
      ...(ttlMs === undefined ? [] : [header(EXPIRES_HEADER, (notBeforeMs ?? nowMs()) + ttlMs)]),
    ];
    return { ...message, headers: [...message.headers ?? [], ...due] };
  };
}

/** A line is a value, with its key before `separator` where there is one. */
export function lineReader(separator: string | undefined, common: Common): MessageReader {
  const divider = separator === undefined ? null : utf8(separator);
  const open = { ...common, headers: [...common.headers, OPEN_LINE] };
  return (line) => {
    const content = lineContent(line);
    const rest = hasNewline(line) ? common : open;
    const at = divider === null ? -1 : indexOf(content, divider);
    if (divider === null || at < 0) return { value: content, ...rest };
    return { key: content.subarray(0, at), value: content.subarray(at + divider.length), ...rest };
  };
}

/** Position of `part` in `bytes`, or -1. */
function indexOf(bytes: Uint8Array, part: Uint8Array): number {
  for (let at = bytes.indexOf(part[0]); at >= 0; at = bytes.indexOf(part[0], at + 1)) {
    if (part.every((byte, offset) => bytes[at + offset] === byte)) return at;
  }
  return -1;
}

/** The text that a separator means: a tab or a zero byte can be typed as `\\t` or `\\0`. */
export function separatorOf(typed: string): string {
  return typed.replaceAll("\\t", "\t").replaceAll("\\0", "\0");
}

/** What `trilog consume --json` prints of a message; only its value must be there. */
const FIELDS = ["value", "key", "headers", "partition", "time", "encoding"];
/** Of these only the message that was consumed can tell. */
const PASSED_OVER = ["topic", "offset", "compression"];

/** Input whose field names are data would otherwise cause a warning for each line. */
const MOST_UNKNOWN_FIELDS = 10;

/**
 * A line is an object with the {@link FIELDS}; what is null is absent. Other fields are ignored, and
 * `warn` hears of each once.
 */
export function jsonReader(
  common: Common,
  warn: (warning: string) => void = () => {},
): MessageReader {
  const reported = new Set<string>();
  return (line) => {
    const text = textIn(line).trim();
    if (text === "") return null;
    const { value, ...fields } = objectOf(text);
    const unknown = unknownFields(fields).filter((name) => !reported.has(name))
      .slice(0, MOST_UNKNOWN_FIELDS - reported.size);
    for (const name of unknown) reported.add(name);
    if (unknown.length > 0) warn(unknownFieldsWarning(unknown));
    const given = Object.entries(fields).filter(([, field]) => field !== null);
    const { key = null, headers = [], partition, time, encoding } = Object.fromEntries(given);
    if (encoding !== undefined && encoding !== "base64") throw invalid("encoding", '"base64"');
    const bytes = (part: unknown, name: string) => bytesOf(part, encoding === "base64", name);
    if (!Array.isArray(headers)) throw invalid("headers", "a list");
    const own = headers.map((header): OutgoingHeader => {
      if (typeof header?.key !== "string") throw invalid("headers", "a list of keys and values");
      return { key: header.key, value: bytes(header.value ?? null, "value of a header") };
    });
    if (partition !== undefined && !(Number.isSafeInteger(partition) && Number(partition) >= 0)) {
      throw invalid("partition", "a whole number");
    }
    return {
      ...(partition === undefined ? {} : { partition: Number(partition) }),
      ...(time === undefined ? {} : { timestampMs: timeIn(time) }),
      ...common,
      key: bytes(key, "key"),
      value: bytes(value, "value"),
      headers: [...own, ...common.headers],
    };
  };
}

function textIn(line: Uint8Array): string {
  try {
    return textOf(lineContent(line));
  } catch (thrown) {
    throw refused("it is not UTF-8", thrown);
  }
}

function objectOf(text: string): Record<string, unknown> {
  let parsed: unknown;
  try {
    parsed = parseJson(text);
  } catch (thrown) {
    throw refused(`it is ${notJson(text)}`, thrown);
  }
  if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) {
    const hint = Array.isArray(parsed) ? "; jq -c '.[]' makes lines of a list" : "";
    throw refused(`it is no object with a value${hint}`);
  }
  if ("value" in parsed) return { ...parsed };
  const misspelt = unknownFields(parsed).find((name) => intendedField(name) === "value");
  const hint = misspelt === undefined
    ? ""
    : `; did you mean value instead of ${visible(misspelt)}?`;
  throw refused(`it is no object with a value${hint}`);
}

function unknownFields(message: object): string[] {
  return Object.keys(message).filter((name) =>
    !FIELDS.includes(name) && !PASSED_OVER.includes(name)
  );
}

function intendedField(name: string): string | null {
  // Other tools call it `timestamp` or `time_ms`.
  if (/^time/i.test(name)) return "time";
  // In a short name, two swapped letters are too many edits for `nearestWord`.
  const letters = (word: string) => [...word].sort().join("");
  return FIELDS.find((field) => letters(field) === letters(name)) ?? nearestWord(name, FIELDS);
}

function unknownFieldsWarning(names: readonly string[]): string {
  const described = names.map((name) => {
    const meant = intendedField(name);
    return meant === null ? visible(name) : `${visible(name)} (did you mean ${meant}?)`;
  });
  const ignored = `ignoring the unknown field${names.length > 1 ? "s" : ""} ${
    described.join(", ")
  }`;
  return `${ignored}; a message may have ${FIELDS.join(", ")}`;
}

function timeIn(given: unknown): number {
  const time = readTime(given);
  if ("timeMs" in time) return time.timeMs;
  throw refused(`its time ${time.fault}`);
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
  return refused(`its ${name} is not ${expected}`);
}

function refused(state: string, cause?: unknown): TrilogError {
  return new TrilogError("invalid_argument", `Cannot read message: ${state}`, { cause });
}
