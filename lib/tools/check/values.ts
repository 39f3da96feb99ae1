/** PURE. The values that histories hold, and a text that is equal exactly where they are. */

import { TrilogError } from "../../base/errors.ts";
import { jsonText } from "../../base/json.ts";

export type Value =
  | null
  | boolean
  | number
  /** A whole number beyond 2^53 - 1. */
  | bigint
  | string
  | readonly Value[]
  | { readonly [name: string]: Value };

/** Levels of lists and objects within each other; more would exhaust the stack. */
const MOST_LEVELS = 500;

/**
 * JSON with the names of objects in order: equal values give equal texts. Throws `malformed` where
 * lists and objects are nested too deeply.
 */
export function canonicalText(value: Value, level: number = 0): string {
  if (value === null || typeof value !== "object") return jsonText(value);
  if (level === MOST_LEVELS) throw malformed(`a value is nested deeper than ${MOST_LEVELS} levels`);
  const inner = (part: Value) => canonicalText(part, level + 1);
  if (isList(value)) return `[${value.map(inner).join(",")}]`;
  const names = Object.keys(value).sort();
  return `{${names.map((name) => `${JSON.stringify(name)}:${inner(value[name])}`)}}`;
}

/** Whether a value is a list; the type of `Array.isArray` excludes read-only lists. */
export function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}

/** Whether a value is an object with names. */
export function isObject(value: Value): value is { readonly [name: string]: Value } {
  return value !== null && typeof value === "object" && !Array.isArray(value);
}

export function malformed(state: string): TrilogError {
  return new TrilogError("malformed", `Cannot read the history: ${state}`);
}
