/**
 * PURE. This module defines the types of the HTTP API's values. A schema validates a value and also
 * describes itself in JSON Schema, so the server and `/openapi.json` cannot disagree.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import {
  exceedsJsonLimits,
  jsonText,
  parseJson,
  withoutWholeFraction,
} from "../../../base/encoding/json.ts";
import { compactJson, type JsonSource } from "../../../base/encoding/json_text.ts";
import { isValidName, limits, NAME_RULE } from "../../../base/limits.ts";
import { parseDuration } from "../../../base/text/units.ts";
import type { JsonFields } from "../message.ts";

/** The JSON Schemas of the named objects of a document, by name. */
export type Components = Map<string, JsonFields>;

export interface Schema<T> {
  /**
   * Returns the validated value. Throws an error that names the parameter `path`. A schema of a
   * composite value passes the parts of `source` on, so that {@link json} can read them.
   */
  read(value: unknown, path: string, source?: JsonSource): T;
  /** Returns the JSON Schema, and adds the named objects that it refers to. */
  describe(components: Components): JsonFields;
  /** Converts text from a URL to the JSON value that it stands for. Other text is returned as is. */
  readonly fromText?: ((text: string) => unknown) | undefined;
}

export type ValueOf<S> = S extends Schema<infer T> ? T : never;

export function invalidParameter(name: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot use parameter ${name}: ${reason}`);
}

/** Returns a schema for the values that `isValid` accepts. `expected` completes "it must be". */
function simple<T>(
  jsonSchema: JsonFields,
  expected: string,
  isValid: (value: unknown) => boolean,
  fromText?: (text: string) => unknown,
): Schema<T> {
  return {
    read(value, path) {
      if (isValid(value)) return value as T;
      throw invalidParameter(path, `it must be ${expected}`);
    },
    describe: () => jsonSchema,
    fromText,
  };
}

/** Any string, including one with unpaired surrogates. */
export const rawText: Schema<string> = simple(
  { type: "string" },
  "a string",
  (value) => typeof value === "string",
);

export const text: Schema<string> = {
  ...rawText,
  read(value, path) {
    const string = rawText.read(value, path);
    if (string.isWellFormed()) return string;
    throw invalidParameter(path, "it is not valid Unicode");
  },
};

/** Text of 1 to `maxLength` characters. */
export function shortText(maxLength: number): Schema<string> {
  return {
    read(value, path) {
      const string = text.read(value, path);
      // JSON Schema counts code points, each of which takes one or two units of a string.
      const fits = string.length <= 2 * maxLength && [...string].length <= maxLength;
      if (string !== "" && fits) return string;
      throw invalidParameter(path, `it must have 1 to ${maxLength} characters`);
    },
    describe: () => ({ type: "string", minLength: 1, maxLength }),
  };
}

/** Text that matches a regular expression, which must have no flags. */
export function matching(pattern: RegExp, expected: string): Schema<string> {
  const isValid = (value: unknown) => typeof value === "string" && pattern.test(value);
  return simple({ type: "string", pattern: pattern.source }, expected, isValid);
}

/** The name of a topic or a group. The pattern excludes `.` and `..`. */
export const name: Schema<string> = simple(
  {
    type: "string",
    minLength: 1,
    maxLength: limits.nameCharacters,
    pattern: "^(\\.{0,2}[A-Za-z0-9_-]|\\.{3})[A-Za-z0-9_.-]*$",
  },
  `a valid name (${NAME_RULE})`,
  isValidName,
);

/** A topic name. An invalid one fails with `invalid_topic`, which the managers also return. */
export const topicName: Schema<string> = {
  ...name,
  read(value, path) {
    const topic = text.read(value, path);
    if (isValidName(topic)) return topic;
    throw new TrilogError("invalid_topic", `Cannot use topic: ${NAME_RULE}`);
  },
};

export function word<const Word extends string>(...words: readonly Word[]): Schema<Word> {
  const isValid = (value: unknown) => words.includes(value as Word);
  return simple({ type: "string", enum: words }, listed(words), isValid);
}

/** Returns `a`, `a or b`, or `a, b or c`. */
export function listed(words: readonly string[]): string {
  return words.length === 1 ? words[0] : `${words.slice(0, -1).join(", ")} or ${words.at(-1)}`;
}

export function integer(minimum: number, maximum = Number.MAX_SAFE_INTEGER): Schema<number> {
  const largest = maximum === Number.MAX_SAFE_INTEGER ? "2^53 - 1" : maximum;
  return simple(
    { type: "integer", format: "int64", minimum, maximum },
    `a whole number from ${minimum} to ${largest}`,
    (value) => Number.isInteger(value) && isBetween(value, minimum, maximum),
    (text) => /^\d{1,16}$/.test(text) ? Number(text) : text,
  );
}

export const whole: Schema<number> = integer(0);

/** A duration in seconds, which may have a fraction. The bounds are given in milliseconds. */
export function seconds(minMs = 0, maxMs = Number.MAX_SAFE_INTEGER): Schema<number> {
  const [minimum, maximum] = [minMs / 1_000, Math.floor(maxMs / 1_000)];
  return simple(
    { type: "number", format: "double", minimum, maximum },
    `a number of seconds from ${minimum} to ${maximum}`,
    (value) => isBetween(value, minimum, maximum),
    (text) => /^\d{1,16}(\.\d{1,20})?([eE][+-]?\d{1,3})?$/.test(text) ? Number(text) : text,
  );
}

/** Converts seconds to whole milliseconds. It rounds up, so that no delay is cut short. */
export function millisecondsOf(seconds: number): number {
  const nearest = Math.round(seconds * 1_000);
  return nearest / 1_000 >= seconds ? nearest : nearest + 1;
}

export function optionalMs(seconds: number | undefined): number | undefined {
  return seconds === undefined ? undefined : millisecondsOf(seconds);
}

function isBetween(value: unknown, minimum: number, maximum: number): boolean {
  return typeof value === "number" && value >= minimum && value <= maximum;
}

export const flag: Schema<boolean> = simple(
  { type: "boolean" },
  "true or false",
  (value) => typeof value === "boolean",
  (text) => text === "true" || text === "" ? true : text === "false" ? false : text,
);

export const time: Schema<string> = simple(
  { type: "string", format: "date-time" },
  "a time such as 2026-11-21T08:00:00.000Z",
  (value) => typeof value === "string" && !Number.isNaN(Date.parse(value)),
);

export const timeOrAge: Schema<string> = simple(
  { type: "string" },
  "a time such as 2026-11-21T08:00:00.000Z, or a duration such as 24h",
  (value) =>
    typeof value === "string" &&
    (parseDuration(value) !== null || !Number.isNaN(Date.parse(value))),
);

/** Bytes in padded base64. */
export const base64: Schema<Uint8Array> = {
  read(value, path) {
    const encoded = rawText.read(value, path);
    // The pattern in `describe` would overflow the stack on a long value, so the value is checked
    // in parts.
    const isValid = encoded.length % 4 === 0 && !/[^A-Za-z0-9+/]/.test(encoded.slice(0, -2)) &&
      /^([A-Za-z0-9+/][A-Za-z0-9+/=]|==)?$/.test(encoded.slice(-2));
    if (isValid) return Uint8Array.fromBase64(encoded);
    throw invalidParameter(path, "it must be base64 with padding");
  },
  describe: () => ({
    type: "string",
    pattern: "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$",
  }),
};

/** The nesting depth of a JSON value. A much deeper one would overflow its reader's stack. */
export const MAX_JSON_DEPTH = 100;

/**
 * Any JSON value. It is read as its compact text, with its keys in their order and with all digits.
 * `1.0` and `1e18` are written as integers, because consumers of released routes may decode them
 * into an integer type.
 */
export const json: Schema<string> = jsonWith(withoutWholeFraction);

/** Like {@link json}, but numbers keep their spelling, so that Python reads `1.0` back as a float. */
export const jsonWithDoubles: Schema<string> = jsonWith();

function jsonWith(numberText?: (token: string) => string): Schema<string> {
  return {
    read(value, path, source) {
      if (value === undefined) throw invalidParameter(path, "it must be JSON");
      const text = compactJson(source?.text() ?? jsonText(value), numberText);
      const mayBeDeep = typeof value === "object" && text.length > 2 * MAX_JSON_DEPTH;
      if (!mayBeDeep || !exceedsJsonLimits(utf8(text), Infinity, MAX_JSON_DEPTH)) return text;
      throw invalidParameter(path, `it is nested more than ${MAX_JSON_DEPTH} levels deep`);
    },
    describe: () => ({}),
    fromText(text) {
      try {
        return parseJson(text);
      } catch {
        return undefined;
      }
    },
  };
}

/**
 * Returns a canonical text of a value of {@link json}, which must never change. Request ids are derived from
 * it, so that a request that is repeated on another server during an upgrade is recognised.
 */
export function comparableJson(text: string): string {
  return compactJson(jsonText(parseJson(text)), withoutWholeFraction);
}

export function nullable<T>(schema: Schema<T>): Schema<T | null> {
  return {
    read: (value, path, source) => value === null ? null : schema.read(value, path, source),
    describe: (components) => ({ anyOf: [schema.describe(components), { type: "null" }] }),
    fromText: schema.fromText,
  };
}

/** Either a string, which `short` reads, or a value of another type, which `long` reads. */
export function textOr<T>(short: Schema<string>, long: Schema<T>): Schema<string | T> {
  return {
    read: (value, path, source) =>
      (typeof value === "string" ? short : long).read(value, path, source),
    describe: (components) => ({ anyOf: [short.describe(components), long.describe(components)] }),
  };
}

/** A number of any size. It is read as its decimal text. */
export const numberAsText: Schema<string> = {
  read(value, path) {
    if (typeof value === "number" || typeof value === "bigint") return String(value);
    throw invalidParameter(path, "it must be a string or a number");
  },
  describe: () => ({ type: "number" }),
};

/** An array. Its length is limited only if `maxItems` is given. */
export function list<T>(item: Schema<T>, maxItems?: number, minItems = 1): Schema<readonly T[]> {
  const bounds = maxItems === undefined ? {} : { minItems, maxItems };
  return {
    read(value, path, source) {
      if (!Array.isArray(value)) throw invalidParameter(path, "it must be an array");
      if (maxItems !== undefined && !isBetween(value.length, minItems, maxItems)) {
        const reason = `it must have ${minItems} to ${maxItems} items, not ${value.length}`;
        throw invalidParameter(path, reason);
      }
      return value.map((part, index) => item.read(part, `${path}[${index}]`, source?.part(index)));
    },
    describe: (components) => ({ type: "array", items: item.describe(components), ...bounds }),
  };
}

/** An object with arbitrary keys. `title` is the name of its type in generated clients. */
export function map<T>(title: string, item: Schema<T>): Schema<Readonly<Record<string, T>>> {
  return {
    read: (value, path, source) =>
      Object.fromEntries(
        entriesOf(value, path).map((
          [key, part],
        ) => [text.read(key, path), item.read(part, path, source?.part(key))]),
      ),
    describe: (components) =>
      component(components, title, {
        type: "object",
        additionalProperties: item.describe(components),
      }),
  };
}

export function entriesOf(value: unknown, path: string): [string, unknown][] {
  const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
  if (isObject) return Object.entries(value);
  throw invalidParameter(path, "it must be an object");
}

/** Adds a named schema to the components, and returns a reference to it. */
export function component(components: Components, title: string, schema: JsonFields): JsonFields {
  components.set(title, schema);
  return { $ref: `#/components/schemas/${title}` };
}
