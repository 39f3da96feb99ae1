/**
 * PURE. This module reads and writes the integers that a double cannot represent. Node.js 20 shows
 * a reviver no source text and has no `JSON.rawJSON`, so each number passes through `JSON` as an
 * index into a list.
 */

import { withoutWholeFraction } from "../../base/encoding/json.ts";
import { forEachToken, isNumberToken, rewriteTokens } from "../../base/encoding/json_text.ts";

/** Most texts fail this test, which is much faster than reading their tokens. */
const MAY_HAVE_LARGE_INTEGER = /(?<![\d."])\d{16}/;

function isLargeInteger(token: string): boolean {
  return /^-?\d{16,}$/.test(token) && !Number.isSafeInteger(Number(token));
}

/**
 * Returns whether a valid text has an integer whose digits change when it is read as a number.
 * JavaScript writes its own large numbers as integers, and those do not change.
 */
export function hasRoundedInteger(text: string): boolean {
  if (!MAY_HAVE_LARGE_INTEGER.test(text)) return false;
  let isRounded = false;
  forEachToken(text, (token) => {
    isRounded ||= isLargeInteger(token) && withoutWholeFraction(`${Number(token)}`) !== token;
  });
  return isRounded;
}

/** Like `JSON.parse`, but returns a `bigint` for each integer beyond 2^53 - 1. */
export function parseWithBigInts(text: string): unknown {
  const rounded = JSON.parse(text);
  if (!MAY_HAVE_LARGE_INTEGER.test(text)) return rounded;
  const numbers: (number | bigint)[] = [];
  const indexed = rewriteTokens(text, (token) => {
    if (!isNumberToken(token)) return token;
    return `${numbers.push(isLargeInteger(token) ? BigInt(token) : Number(token)) - 1}`;
  });
  return JSON.parse(indexed, (_, value) => typeof value === "number" ? numbers[value] : value);
}

/** The inverse of {@link parseWithBigInts}. A large number gets an exponent, so that it stays a number. */
export function stringifyWithBigInts(value: unknown): string | undefined {
  const literals: string[] = [];
  const indexed: string | undefined = JSON.stringify(value, (_, part) => {
    const literal = literalOf(part instanceof Number ? part.valueOf() : part);
    return literal === null ? part : literals.push(literal) - 1;
  });
  return indexed &&
    rewriteTokens(indexed, (token) => isNumberToken(token) ? literals[Number(token)] : token);
}

function literalOf(part: unknown): string | null {
  if (typeof part === "bigint") {
    // The HTTP API and Python refuse such a number, so their workers could not pass it on.
    if (Number.isFinite(Number(part))) return `${part}`;
    throw new RangeError("it has an integer beyond 1.8e308");
  }
  if (typeof part === "number") {
    const isLarge = Number.isInteger(part) && !Number.isSafeInteger(part);
    return isLarge ? part.toExponential() : JSON.stringify(part);
  }
  const { isRawJSON } = JSON as { isRawJSON?: (value: unknown) => boolean };
  return isRawJSON?.(part) ? (part as { rawJSON: string }).rawJSON : null;
}
