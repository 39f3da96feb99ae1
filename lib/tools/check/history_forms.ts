/** PURE. The three notations of histories: our own JSON, Jepsen's log lines, and Jepsen's maps. */

import { notJson, parseJson } from "../../base/json.ts";
import { ednItems, parseEdnPrefix } from "./edn.ts";
import type { HistoryEvent } from "./history_event.ts";
import { canonicalText, isObject, malformed, type Value } from "./values.ts";

export type HistoryForm = "json" | "jepsen-log" | "jepsen-maps";

/** One entry of a history; `read` throws `malformed`, and gives null for no event of a client. */
export interface Entry {
  /** Where it begins, from 1. */
  readonly line: number;
  readonly read: () => HistoryEvent | null;
}

/** Undefined: the entry lacks it. */
type Field = Value | undefined;

/** Jepsen's times are nanoseconds. */
const NANOSECONDS_PER_MS = 1e6;

/** The beginning of a log line, and what it says: of today's Jepsen, and of older ones. */
const LOG_LINE =
  /^(\d{4}-\d\d-\d\d \S+\s+)?(?:TRACE|DEBUG|INFO|WARN|ERROR|FATAL)\s+(?:\[.*?\]\s+)?(\S+?)(?::| -) (.*)$/;
const LOGGED_EVENT = /^(\S+)\s+:(invoke|ok|fail|info)\s+:(\S+)\s+(\S.*)$/;
const ANY_EVENT = /jepsen\.util(?::|\s-)\s.*\s:(?:invoke|ok|fail|info)\s/;

/** The notation, by what comes first in the text besides comments; throws `malformed`. */
export function detectForm(text: string): HistoryForm {
  const first = text.slice(/^(?:[\s,]+|;[^\n]*)*/.exec(text)![0].length);
  if (first === "") throw malformed("it is empty");
  if (/^\[?\s*\{\s*"/.test(first)) return "json";
  if (/^[[(]?\s*(?:;[^\n]*\s*)*(?:#[^\s{]+\s*)?\{\s*:/.test(first)) return "jepsen-maps";
  const line = first.split("\n", 1)[0].trimEnd();
  if (LOG_LINE.test(line) || LOGGED_EVENT.test(line)) return "jepsen-log";
  throw malformed(
    "its first line is neither a JSON object, nor a map such as {:process 0, :type :invoke, " +
      ":f :read, :value nil}, nor a log line such as INFO  jepsen.util - 0 :invoke :read nil",
  );
}

export const formReaders: Readonly<Record<HistoryForm, (text: string) => Iterable<Entry>>> = {
  "json": jsonEntries,
  "jepsen-maps": mapEntries,
  "jepsen-log": logEntries,
};

/** Lines, or one list of all events. */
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
  if (!Array.isArray(events)) throw malformed("it is not a list of JSON objects");
  // Where each of them stands is not known.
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
    throw malformed(`it is ${notJson(text)}`);
  }
}

function readFields(parsed: Value): HistoryEvent {
  if (!isObject(parsed)) throw malformed("it is not a JSON object");
  return eventOf(parsed, timeOf(parsed.time, 1));
}

function* mapEntries(text: string): Iterable<Entry> {
  for (const { line, read } of ednItems(text)) yield { line, read: () => readMap(read()) };
}

function readMap(parsed: Value): HistoryEvent | null {
  if (!isObject(parsed)) throw malformed("it is not a map");
  const { process, key, value, error, time } = parsed;
  if (isKeyword(process)) return null;
  const [type, f] = [withoutColon(parsed.type), withoutColon(parsed.f)];
  const timeMs = timeOf(time, NANOSECONDS_PER_MS);
  return eventOf({ process, type, f, key, ...valueOrError(type, value, error) }, timeMs);
}

/** `jepsen.log`, or `history.txt`, whose lines have only what the log says of the events. */
function* logEntries(text: string): Iterable<Entry> {
  let isDated = false;
  for (const { line, content } of linesOf(text)) {
    const [header, date, logger = "jepsen.util", said = content] = LOG_LINE.exec(content) ?? [];
    isDated ||= date !== undefined;
    // Traces of errors take lines of their own. An event that was passed over could change the verdict.
    const isTrace = header === undefined && isDated && !ANY_EVENT.test(content);
    if (logger !== "jepsen.util" || isTrace) continue;
    yield { line, read: () => readLogged(said) };
  }
}

function readLogged(said: string): HistoryEvent | null {
  const match = LOGGED_EVENT.exec(said);
  if (match === null) {
    throw malformed("it is not of the form INFO  jepsen.util - PROCESS :TYPE :F VALUE");
  }
  const [, process, type, f, shown] = match;
  if (process.startsWith(":")) return null;
  const { value, rest } = parseEdnPrefix(shown);
  return eventOf({ process, type, f, ...valueOrError(type, value, rest || undefined) }, null);
}

/**
 * What failed may show its reason where its value was, as in `:info :write :timed-out`. To Jepsen a
 * `:fail` says that nothing happened, whatever the reason; without one it would be our own way to
 * say that a comparison failed.
 */
function valueOrError(type: Field, value: Field, error: Field): { value: Value; error: Field } {
  const reason = (type === "fail" || type === "info") && isKeyword(value);
  const given = withoutColon(error ?? (reason ? value : undefined));
  const why = type === "fail" ? given ?? "no reason given" : given;
  return { value: reason ? null : value ?? null, error: why };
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
    throw malformed(`type is ${shown(type)}, not one of invoke, ok, fail, info`);
  }
  if (typeof f !== "string" || f === "") throw malformed(`f is ${shown(f)}, not a word`);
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
    throw malformed(`time is ${shown(time)}, not a number`);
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

function shown(value: Field): string {
  return value === undefined ? "missing" : canonicalText(value);
}
