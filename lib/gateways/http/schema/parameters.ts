/**
 * PURE. This module parses the parameters of an HTTP request. They may be in a JSON object in the
 * body, in the query string, or in both. A query string contains only text, which is converted to
 * the declared type. The routes of the dashboard have no declarations, and read each parameter with
 * the method for its type.
 */

import {
  describeInvalidJson,
  doubleOrInteger,
  exceedsJsonLimits,
  NumberTooLargeError,
  parseJson,
} from "../../../base/encoding/json.ts";
import { JsonSource } from "../../../base/encoding/json_text.ts";
import { fileText, isUtf16 } from "../../../base/text/text_encoding.ts";
import { readTime } from "../../../base/time/times.ts";
import type { Declaration, InputOf } from "./declaration.ts";
import { requestId } from "../declarations/messages.ts";
import { type HttpRequest, unreadableRequestError } from "../message.ts";
import { type Fields, listOf, readFields, unknownParameter } from "./object_schema.ts";
import { invalidParameter } from "./schema.ts";
import { TrilogError } from "../../../base/errors.ts";

/**
 * The maximum number of JSON values in a long body. Many values cost far more to parse than one
 * long string.
 */
export const MAX_VALUES = 256;
/** Bodies up to this size are parsed without counting their values. */
export const LONG_BODY_BYTES = 4 * 1024;

/**
 * The parameters that every lenient route ignores, because some clients send the same ones with
 * every request. No name may be added, because a route would then silently ignore it.
 */
const TOLERATED: ReadonlySet<string> = new Set([
  ...["name", "topic", "topic_name", "number_of_partitions", "stale", "request_id", "partition"],
  ...["producer_id", "consumer_id", "id", "message", "group", "max", "wait_seconds", "job"],
  ...["pause_seconds", "from", "broker", "cancel"],
]);

const declaredFields = new WeakMap<Declaration, Fields>();

export class Parameters {
  /** `inUrl` holds the names of the parameters from the path and the query string. */
  private constructor(
    private readonly values: Map<string, unknown>,
    private readonly inUrl: ReadonlySet<string>,
    private readonly body: JsonSource,
  ) {}

  /**
   * Parses a request. Throws `malformed` if the body is not a JSON object or a parameter is given
   * twice.
   */
  static of(
    request: Pick<HttpRequest, "query" | "body">,
    inPath: Iterable<[string, unknown]> = [],
    maxValues = MAX_VALUES,
  ): Parameters {
    const inUrl = [...inPath, ...queryOf(request.query)];
    const values = new Map<string, unknown>();
    const body = bodyTextOf(request.body, maxValues);
    for (const [name, value] of [...inUrl, ...fieldsOf(body)]) {
      if (values.has(name)) throw unreadableRequestError("a parameter is given twice");
      values.set(name, value);
    }
    return new Parameters(values, new Set(inUrl.map(([name]) => name)), new JsonSource(() => body));
  }

  /**
   * Validates the parameters against a route's declaration and returns them. An unknown parameter
   * is refused with `invalid_argument`, because a misspelled name would silently have no effect.
   */
  read<D extends Declaration>(route: D): InputOf<D> {
    const { takes, rules = {}, isLenient = false } = route;
    const fields = declaredFields.getOrInsertComputed(route, () => ({ ...route.path, ...takes }));
    if (!isLenient || takes !== undefined) {
      const isKnown = (name: string) =>
        Object.hasOwn(fields, name) || (isLenient && TOLERATED.has(name));
      const unknownName = this.values.keys().find((name) => !isKnown(name));
      if (unknownName !== undefined) {
        throw unknownParameter("", unknownName, Object.keys(takes ?? {}));
      }
    }
    const given = new Map<string, unknown>();
    const sources = new Map<string, JsonSource>();
    for (const { name, field: { schema: { fromText }, alias = name } } of listOf(fields)) {
      const givenName = this.values.has(name) ? name : alias;
      const value = this.values.get(givenName);
      if (value === undefined || (isLenient && value === null)) continue;
      const isText = typeof value === "string" && (isLenient || this.inUrl.has(name));
      const isConverted = isText && fromText !== undefined;
      given.set(name, isConverted ? fromText(value) : value);
      if (isConverted) sources.set(name, new JsonSource(() => value));
      else if (!this.inUrl.has(givenName)) sources.set(name, this.body.part(givenName));
    }
    return readFields(fields, rules, given, "", (name) => sources.get(name)) as InputOf<D>;
  }

  /** Supplies a parameter that the request has given in a header, unless it is present. */
  setDefault(name: string, value: string | undefined): void {
    if (value !== undefined && !this.values.has(name)) this.values.set(name, value);
  }

  /** Returns a string parameter, under the first of `names` that is present. */
  text(...names: readonly string[]): string {
    const value = this.rawValue(names);
    if (typeof value !== "string") throw invalidParameter(names[0], "it must be a string");
    if (!value.isWellFormed()) throw invalidParameter(names[0], "it is not valid Unicode");
    return value;
  }

  /** Returns a string parameter, or null if it is omitted or null. */
  optionalText(name: string): string | null {
    return (this.rawValue([name]) ?? null) === null ? null : this.text(name);
  }

  /** Returns an integer parameter from 0 to 2^53 - 1. */
  whole(...names: readonly string[]): number {
    const number = this.optionalWhole(...names);
    if (number === null) throw invalidParameter(names[0], "it is missing");
    return number;
  }

  /** Returns an integer parameter, or null if it is omitted or null. */
  optionalWhole(...names: readonly string[]): number | null {
    const value = this.rawValue(names);
    if (value === undefined || value === null) return null;
    const number = typeof value === "string" && /^\d{1,16}$/.test(value) ? Number(value) : value;
    if (typeof number === "number" && Number.isSafeInteger(number) && number >= 0) return number;
    throw invalidParameter(names[0], "it must be a whole number from 0 to 2^53 - 1");
  }

  /** Returns a time parameter in milliseconds since the Unix epoch, or null if it is omitted. */
  optionalTime(name: string): number | null {
    const value = this.rawValue([name]);
    if (value === undefined || value === null) return null;
    const time = readTime(value);
    if ("timeMs" in time) return time.timeMs;
    throw invalidParameter(name, time.fault);
  }

  flag(name: string): boolean {
    const value = this.rawValue([name]);
    if (value === undefined || value === false || value === "false") return false;
    if (value === true || value === "true" || value === "") return true;
    throw invalidParameter(name, "it must be true or false");
  }

  /** Returns the id that makes the request safe to retry, or null if it has none. */
  requestId(): string | null {
    const value = this.rawValue(["request_id"]);
    if (value === undefined || value === null) return null;
    return requestId.schema.read(value, "request_id");
  }

  private rawValue(names: readonly string[]): unknown {
    return this.values.get(names.find((name) => this.values.has(name)) ?? names[0]);
  }
}

function queryOf(query: string): Iterable<[string, unknown]> {
  if (query === "") return [];
  // `URLSearchParams` would silently replace an escape that is not UTF-8 with U+FFFD.
  try {
    decodeURIComponent(query.replaceAll("+", " "));
  } catch {
    throw unreadableRequestError("the query string is not UTF-8");
  }
  return new URLSearchParams(query).entries();
}

function bodyTextOf(body: Uint8Array, maxValues: number): string {
  if (body.length === 0) return "{}";
  if (body.length > LONG_BODY_BYTES && exceedsJsonLimits(body, maxValues)) {
    throw unreadableRequestError(`the body has too many values; the limit is ${maxValues}`);
  }
  // The count of values above assumes UTF-8.
  if (isUtf16(body)) {
    throw new TrilogError("malformed", "Cannot read the body: it is UTF-16, and UTF-8 is needed");
  }
  return fileText(body, "the body", "malformed");
}

function fieldsOf(text: string): [string, unknown][] {
  let value: unknown;
  try {
    value = parseJson(text, doubleOrInteger);
  } catch (thrown) {
    if (thrown instanceof NumberTooLargeError) {
      throw unreadableRequestError("the body has a number beyond 1.8e308. Send it as a string");
    }
    throw unreadableRequestError(`the body is ${describeInvalidJson(text)}`);
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw unreadableRequestError("the body is not a JSON object");
  }
  return Object.entries(value);
}
