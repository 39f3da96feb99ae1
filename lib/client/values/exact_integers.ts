/** PURE. A value may hold integers that a double cannot represent, which become a `bigint`. */

import { parseJson } from "../../base/encoding/json.ts";

/** Most texts fail this test, which is much faster than reading their tokens. */
const MAY_HAVE_LARGE_INTEGER = /(?<![\d."])\d{16}/;

function isLargeInteger(token: string): boolean {
  return /^-?\d{16,}$/.test(token) && !Number.isSafeInteger(Number(token));
}

/** Like `JSON.parse`, but returns a `bigint` for each integer beyond 2^53 - 1. */
export function parseWithBigInts(text: string): unknown {
  if (!MAY_HAVE_LARGE_INTEGER.test(text)) return JSON.parse(text);
  return parseJson(text, (token) => isLargeInteger(token) ? BigInt(token) : Number(token));
}

/** The inverse of {@link parseWithBigInts}. A large number gets an exponent, so that it stays a number. */
export function stringifyWithBigInts(value: unknown): string | undefined {
  return JSON.stringify(value, (_, part) => {
    const literal = literalOf(part instanceof Number ? part.valueOf() : part);
    return literal === null ? part : (JSON as JSON & RawJson).rawJSON(literal);
  });
}

/** TypeScript's library does not declare this function yet. */
interface RawJson {
  rawJSON(text: string): unknown;
}

function literalOf(part: unknown): string | null {
  if (typeof part === "bigint") {
    // The HTTP API and Python refuse such a number, so their workers could not pass it on.
    if (Number.isFinite(Number(part))) return `${part}`;
    throw new RangeError("it has an integer beyond 1.8e308");
  }
  const isLarge = typeof part === "number" && Number.isInteger(part) && !Number.isSafeInteger(part);
  return isLarge ? part.toExponential() : null;
}
