/**
 * PURE. This module parses the three history formats: trilog's JSON, Jepsen's log lines, and
 * Jepsen's EDN maps. A history is a record of clients' requests and responses.
 */

import { describeInvalidJson, parseJson } from "../../base/encoding/json.ts";
import { ednItems, parseEdnPrefix } from "./edn.ts";
import type { HistoryEvent } from "../../apps/history/history_event.ts";
import { canonicalText, isObject, malformed, type Value } from "../../apps/history/values.ts";

export type HistoryForm = "json" | "jepsen-log" | "jepsen-maps";

/**
 * One entry of a history. `read` may throw `malformed`, and returns null if the entry is not a
 * client event.
 */
export interface Entry {
  /** The line on which the entry begins, counted from 1. */
  readonly line: number;
  readonly read: () => HistoryEvent | null;
}

/** A field of an entry, which is undefined if the entry lacks it. */
type Field = Value | undefined;

/** Jepsen records times in nanoseconds. */
const NANOSECONDS_PER_MS = 1e6;

/**
 * Matches the header and the message of a log line, from both current and older versions of Jepsen.
 */
const LOG_LINE =
  /^(\d{4}-\d\d-\d\d \S+\s+)?(?:TRACE|DEBUG|INFO|WARN|ERROR|FATAL)\s+(?:\[.*?\]\s+)?(\S+?)(?::| -) (.*)$/;
const LOGGED_EVENT = /^(\S+)\s+:(invoke|ok|fail|info)\s+:(\S+)\s+(\S.*)$/;
const ANY_EVENT = /jepsen\.util(?::|\s-)\s.*\s:(?:invoke|ok|fail|info)\s/;

/**
 * Detects the format from the beginning of the text, ignoring comments. Throws `malformed` if no
 * format matches.
 */
export function detectForm(text: string): HistoryForm {
  const first = text.slice(/^(?:[\s,]+|;[^\n]*)*/.exec(text)![0].length);
  if (first === "") throw malformed("it is empty");
  if (/^\[?\s*\{\s*"/.test(first)) return "json";
  if (/^[[(]?\s*(?:;[^\n]*\s*)*(?:#[^\s{]+\s*)?\{\s*:/.test(first)) return "jepsen-maps";
  const line = first.split("\n", 1)[0].trimEnd();
  if (LOG_LINE.test(line) || LOGGED_EVENT.test(line)) return "jepsen-log";
  throw malformed(
    "the first line is neither a JSON object, nor a map such as {:process 0, :type :invoke, " +
      ":f :read, :value nil}, nor a log line such as INFO  jepsen.util - 0 :invoke :read nil",
  );
}

export const formReaders: Readonly<Record<HistoryForm, (text: string) => Iterable<Entry>>> = {
  "json": jsonEntries,
  "jepsen-maps": mapEntries,
  "jepsen-log": logEntries,
};

/** Reads one JSON object per line, or a single JSON array of all events. */
function* jsonEntries(text: string): Iterable<Entry> {
  if (!/^\s*\[/.test(text)) {
    for (const { line, content } of linesOf(text)) {
      yield {
        line,
        read: () => readFields(jsonOf(content)),
      };
    }
    return;
  }
  const events = jsonOf(text);
  if (!Array.isArray(events)) throw malformed("the text is not a list of JSON objects");
  // The line numbers of array elements are not known.
  for (const event of events) yield { line: 1, read: () => readFields(event) };
}

function* linesOf(text: string): Iterable<{ readonly line: number; readonly content: string }> {
  for (const [at, content] of text.split("\n").entries()) {
    if (content.trim() !== "") yield { line: at + 1, content: content.trim() };
  }
}

function jsonOf(text: string): Value {
  try {
    return parseJson(text) as Value;
  } catch {
    throw malformed(`it is ${describeInvalidJson(text)}`);
  }
}

function readFields(parsed: Value): HistoryEvent {
  if (!isObject(parsed)) throw malformed("the event is not a JSON object");
  return eventOf(parsed, timeOf(parsed.time, 1));
}

function* mapEntries(text: string): Iterable<Entry> {
  for (const { line, read } of ednItems(text)) yield { line, read: () => readMap(read()) };
}

function readMap(parsed: Value): HistoryEvent | null {
  if (!isObject(parsed)) throw malformed("the event is not a map");
  const { process, key, value, error, time } = parsed;
  if (isKeyword(process)) return null;
  const [type, f] = [withoutColon(parsed.type), withoutColon(parsed.f)];
  const timeMs = timeOf(time, NANOSECONDS_PER_MS);
  return eventOf({ process, type, f, key, ...valueOrError(type, value, error) }, timeMs);
}

/**
 * Reads `jepsen.log`, or `history.txt`, which contains the same event lines without log headers.
 */
function* logEntries(text: string): Iterable<Entry> {
  let isDated = false;
  for (const { line, content } of linesOf(text)) {
    const [header, date, logger = "jepsen.util", message = content] = LOG_LINE.exec(content) ?? [];
    isDated ||= date !== undefined;
    // Stack traces have their own lines and are skipped. A line that looks like an event is never
    // skipped, because that could change the verdict.
    const isTrace = header === undefined && isDated && !ANY_EVENT.test(content);
    if (logger !== "jepsen.util" || isTrace) continue;
    yield { line, read: () => readLogged(message) };
  }
}

function readLogged(message: string): HistoryEvent | null {
  const match = LOGGED_EVENT.exec(message);
  if (match === null) {
    throw malformed("the event is not of the form INFO  jepsen.util - PROCESS :TYPE :F VALUE");
  }
  const [, process, type, f, valueText] = match;
  if (process.startsWith(":")) return null;
  const { value, remainder } = parseEdnPrefix(valueText);
  return eventOf({ process, type, f, ...valueOrError(type, value, remainder || undefined) }, null);
}

/**
 * Separates the value of an event from its error. A failed operation may have its reason in place
 * of the value, as in `:info :write :timed-out`.
 *
 * In Jepsen, `:fail` always means that the operation had no effect. In trilog's format, a `fail`
 * without an error means that a comparison failed. To keep Jepsen's meaning, this function gives
 * every `:fail` an error.
 */
function valueOrError(type: Field, value: Field, error: Field): { value: Value; error: Field } {
  const isValueReason = (type === "fail" || type === "info") && isKeyword(value);
  const reportedError = withoutColon(error ?? (isValueReason ? value : undefined));
  const errorText = type === "fail" ? reportedError ?? "no reason given" : reportedError;
  return { value: isValueReason ? null : value ?? null, error: errorText };
}

function eventOf(
  fields: { readonly [Name in keyof HistoryEvent]?: Field },
  timeMs: number | null,
): HistoryEvent {
  const { process, type, f, key, value, error } = fields;
  if (!["string", "number", "bigint"].includes(typeof process)) {
    throw malformed("process is neither a number nor a name");
  }
  if (type !== "invoke" && type !== "ok" && type !== "fail" && type !== "info") {
    throw malformed(`type is ${describeField(type)}, not one of invoke, ok, fail, info`);
  }
  if (typeof f !== "string" || f === "") throw malformed(`f is ${describeField(f)}, not a word`);
  return {
    process: String(process),
    type,
    f,
    key: isAbsent(key) ? null : typeof key === "string" ? key : canonicalText(key),
    value: value ?? null,
    timeMs,
    error: isAbsent(error) ? null : typeof error === "string" ? error : canonicalText(error),
  };
}

function timeOf(time: Field, unitsPerMs: number): number | null {
  if (isAbsent(time)) return null;
  if (typeof time !== "number" && typeof time !== "bigint") {
    throw malformed(`time is ${describeField(time)}, not a number`);
  }
  return Number(time) / unitsPerMs;
}

function isAbsent(value: Field): value is null | undefined {
  return value === null || value === undefined;
}

function isKeyword(value: Field): value is string {
  return typeof value === "string" && value.startsWith(":");
}

function withoutColon(value: Field): Field {
  return isKeyword(value) ? value.slice(1) : value;
}

function describeField(value: Field): string {
  return value === undefined ? "missing" : canonicalText(value);
}
