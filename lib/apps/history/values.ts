/**
 * PURE. This module defines the arguments and results that can occur in a recorded history of
 * client operations, and a canonical text form for comparing these values.
 */

import { TrilogError } from "../../base/errors.ts";
import { jsonText } from "../../base/encoding/json.ts";

export type Value =
  | null
  | boolean
  | number
  /** An integer beyond 2^53 - 1. */
  | bigint
  | string
  | readonly Value[]
  | { readonly [name: string]: Value };

/** The maximum nesting depth of lists and objects. Deeper nesting would overflow the stack. */
const MAX_DEPTH = 500;

/**
 * Returns JSON with sorted object keys, so that equal values give equal text. Throws `malformed` if
 * the value is nested too deeply.
 */
export function canonicalText(value: Value, depth: number = 0): string {
  if (value === null || typeof value !== "object") return jsonText(value);
  if (depth === MAX_DEPTH) throw malformed(`a value is nested deeper than ${MAX_DEPTH} levels`);
  const inner = (part: Value) => canonicalText(part, depth + 1);
  if (isList(value)) return `[${value.map(inner).join(",")}]`;
  const names = Object.keys(value).sort();
  return `{${names.map((name) => `${JSON.stringify(name)}:${inner(value[name])}`)}}`;
}

/** Whether a value is a list. The type guard of `Array.isArray` does not cover read-only arrays. */
export function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}

/** Whether a value is an object other than a list. */
export function isObject(value: Value): value is { readonly [name: string]: Value } {
  return value !== null && typeof value === "object" && !Array.isArray(value);
}

export function malformed(reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot read the history: ${reason}`);
}
