/**
 * PURE. The parameters of a request: a JSON object as its body, or a query string, whichever the
 * client sends, or some in each. What comes in a query string is text, so numbers are read from
 * digits as well.
 */

import { TrilogError } from "../../base/errors.ts";
import { notJson, parseJson } from "../../base/json.ts";
import { limits } from "../../base/limits.ts";
import { suggestion } from "../../base/suggest.ts";
import { visible } from "../../base/visible.ts";
import { fileText } from "../../base/text_encoding.ts";
import { readTime } from "../../base/times.ts";
import { type HttpRequest, unreadable } from "./message.ts";

/** A long body has a long text, and no more values than this: they cost far more to read. */
const MOST_VALUES = 256;
/** Shorter bodies are read at once, whatever they hold. */
const LONG_BYTES = 4 * 1024;

export class Parameters {
  private constructor(private readonly values: ReadonlyMap<string, unknown>) {}

  /** Throws `malformed` for a body that is no JSON object, and for what is given twice. */
  static of(
    request: Pick<HttpRequest, "query" | "body">,
    inPath: Iterable<[string, string]> = [],
  ): Parameters {
    const values = new Map<string, unknown>(inPath);
    for (const [name, value] of [...queryOf(request.query), ...bodyOf(request.body)]) {
      if (values.has(name)) throw unreadable("a parameter is given twice");
      values.set(name, value);
    }
    return new Parameters(values);
  }

  /**
   * Throws `invalid_argument` for a parameter that no route has: under a wrong name it would have no
   * effect. One that only others have passes, since clients send all that they know.
   */
  refuseUnknown(own: readonly string[], all: ReadonlySet<string>): void {
    const stray = [...this.values.keys()].find((name) => !own.includes(name) && !all.has(name));
    if (stray === undefined) return;
    const hint = suggestion(stray, own) || `; this path takes ${own.join(", ") || "none"}`;
    throw invalidParameter(visible(stray), `there is no such parameter${hint}`);
  }

  /** The text of a parameter, under the first of `names` that is there. */
  text(...names: readonly string[]): string {
    const value = this.given(names);
    if (typeof value !== "string") throw invalidParameter(names[0], "a text is needed");
    if (!value.isWellFormed()) throw invalidParameter(names[0], "it is not valid Unicode");
    return value;
  }

  /** The same, or null where the parameter is left out or null. */
  optionalText(name: string): string | null {
    return (this.given([name]) ?? null) === null ? null : this.text(name);
  }

  /** A whole number from 0 to 2^53 - 1. */
  whole(...names: readonly string[]): number {
    const number = this.optionalWhole(...names);
    if (number === null) throw invalidParameter(names[0], "it is missing");
    return number;
  }

  /** A whole number, or null where the parameter is left out or null. */
  optionalWhole(...names: readonly string[]): number | null {
    const value = this.given(names);
    if (value === undefined || value === null) return null;
    const number = typeof value === "string" && /^\d{1,16}$/.test(value) ? Number(value) : value;
    if (typeof number === "number" && Number.isSafeInteger(number) && number >= 0) return number;
    throw invalidParameter(names[0], "a whole number from 0 to 2^53 - 1 is needed");
  }

  /** A point in time in milliseconds since 1970; null where it is left out. */
  optionalTime(name: string): number | null {
    const value = this.given([name]);
    if (value === undefined || value === null) return null;
    const time = readTime(value);
    if ("timeMs" in time) return time.timeMs;
    throw invalidParameter(name, time.fault);
  }

  flag(name: string): boolean {
    const value = this.given([name]);
    if (value === undefined || value === false || value === "false") return false;
    if (value === true || value === "true" || value === "") return true;
    throw invalidParameter(name, "true or false is needed");
  }

  /** The id under which a request may be repeated; null where it has none. */
  requestId(): string | null {
    const value = this.given(["request_id"]);
    if (value === undefined || value === null) return null;
    const isNumber = typeof value === "number" || typeof value === "bigint";
    const id = isNumber ? String(value) : this.text("request_id");
    if (id.length >= 1 && id.length <= limits.nameCharacters) return id;
    throw invalidParameter("request_id", `1 to ${limits.nameCharacters} characters are needed`);
  }

  private given(names: readonly string[]): unknown {
    return this.values.get(names.find((name) => this.values.has(name)) ?? names[0]);
  }
}

function queryOf(query: string): Iterable<[string, unknown]> {
  // An escape that is not UTF-8 would become U+FFFD without a word.
  try {
    decodeURIComponent(query.replaceAll("+", " "));
  } catch {
    throw unreadable("the query string is not UTF-8");
  }
  return new URLSearchParams(query).entries();
}

function bodyOf(body: Uint8Array): [string, unknown][] {
  if (body.length === 0) return [];
  if (body.length > LONG_BYTES && hasManyValues(body)) throw unreadable("the body has many values");
  const text = fileText(body, "the body", "malformed");
  let value: unknown;
  try {
    value = parseJson(text);
  } catch {
    throw unreadable(`the body is ${notJson(text)}`);
  }
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw unreadable("the body is not a JSON object");
  }
  return Object.entries(value);
}

/** Counts what begins or separates values outside of texts. */
function hasManyValues(json: Uint8Array): boolean {
  let inText = false;
  let values = 0;
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at];
    if (byte === code.quote) inText = !inText;
    else if (inText) at += byte === code.backslash ? 1 : 0;
    else if (byte === code.comma || byte === code.bracket || byte === code.brace) values += 1;
    if (values > MOST_VALUES) return true;
  }
  return false;
}

const code = { quote: 0x22, comma: 0x2c, bracket: 0x5b, backslash: 0x5c, brace: 0x7b } as const;

export function invalidParameter(name: string, state: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot use parameter ${name}: ${state}`);
}
