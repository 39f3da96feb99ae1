/**
 * PURE. This module parses the parameters of an HTTP request. They may be in a JSON object in the
 * body, in the query string, or in both. A query string contains only text, so numbers are also
 * accepted as strings of digits.
 */

import { TrilogError } from "../../base/errors.ts";
import { describeInvalidJson, parseJson } from "../../base/json.ts";
import { limits } from "../../base/limits.ts";
import { suggestion } from "../../base/suggest.ts";
import { visible } from "../../base/visible.ts";
import { fileText } from "../../base/text_encoding.ts";
import { readTime } from "../../base/times.ts";
import { type HttpRequest, unreadableRequestError } from "./message.ts";

/**
 * The maximum number of JSON values in a long body. Many values cost far more to parse than one
 * long string.
 */
const MAX_VALUES = 256;
/** Bodies up to this size are parsed without counting their values. */
const LONG_BODY_BYTES = 4 * 1024;

export class Parameters {
  private constructor(private readonly values: ReadonlyMap<string, unknown>) {}

  /**
   * Parses a request. Throws `malformed` if the body is not a JSON object or a parameter is given
   * twice.
   */
  static of(
    request: Pick<HttpRequest, "query" | "body">,
    inPath: Iterable<[string, string]> = [],
  ): Parameters {
    const values = new Map<string, unknown>(inPath);
    for (const [name, value] of [...queryOf(request.query), ...bodyOf(request.body)]) {
      if (values.has(name)) throw unreadableRequestError("a parameter is given twice");
      values.set(name, value);
    }
    return new Parameters(values);
  }

  /**
   * Throws `invalid_argument` for a parameter that no route accepts, because a misspelled name
   * would silently have no effect. Parameters of other routes are tolerated, because some clients
   * send the same parameters with every request.
   */
  refuseUnknown(accepted: readonly string[], allParameterNames: ReadonlySet<string>): void {
    const unknownName = [...this.values.keys()].find((name) =>
      !accepted.includes(name) && !allParameterNames.has(name)
    );
    if (unknownName === undefined) return;
    const hint = suggestion(unknownName, accepted) ||
      `; this path takes ${accepted.join(", ") || "none"}`;
    throw invalidParameter(visible(unknownName), `there is no such parameter${hint}`);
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
    const isNumber = typeof value === "number" || typeof value === "bigint";
    const id = isNumber ? String(value) : this.text("request_id");
    if (id.length >= 1 && id.length <= limits.nameCharacters) return id;
    throw invalidParameter("request_id", `it must have 1 to ${limits.nameCharacters} characters`);
  }

  private rawValue(names: readonly string[]): unknown {
    return this.values.get(names.find((name) => this.values.has(name)) ?? names[0]);
  }
}

function queryOf(query: string): Iterable<[string, unknown]> {
  // `URLSearchParams` would silently replace an escape that is not UTF-8 with U+FFFD.
  try {
    decodeURIComponent(query.replaceAll("+", " "));
  } catch {
    throw unreadableRequestError("the query string is not UTF-8");
  }
  return new URLSearchParams(query).entries();
}

function bodyOf(body: Uint8Array): [string, unknown][] {
  if (body.length === 0) return [];
  if (body.length > LONG_BODY_BYTES && hasManyValues(body)) {
    throw unreadableRequestError("the body has too many values");
  }
  const text = fileText(body, "the body", "malformed");
  let value: unknown;
  try {
    value = parseJson(text);
  } catch {
    throw unreadableRequestError(`the body is ${describeInvalidJson(text)}`);
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw unreadableRequestError("the body is not a JSON object");
  }
  return Object.entries(value);
}

/**
 * Returns whether a JSON text has too many values, by counting commas and opening brackets outside
 * strings.
 */
function hasManyValues(json: Uint8Array): boolean {
  let inString = false;
  let values = 0;
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at];
    if (byte === code.quote) inString = !inString;
    else if (inString) at += byte === code.backslash ? 1 : 0;
    else if (byte === code.comma || byte === code.bracket || byte === code.brace) values += 1;
    if (values > MAX_VALUES) return true;
  }
  return false;
}

const code = { quote: 0x22, comma: 0x2c, bracket: 0x5b, backslash: 0x5c, brace: 0x7b } as const;

export function invalidParameter(name: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot use parameter ${name}: ${reason}`);
}
