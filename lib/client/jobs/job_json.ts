/**
 * This module converts the input, the progress and the result of a job to JSON, and checks
 * them with the validators of a queue.
 */

import { TrilogError } from "../../base/errors.ts";
import { JsonText } from "../../base/encoding/json_text.ts";
import { printable } from "../../base/text/visible.ts";
import { exceededLimitOf } from "../../protocol/jobs/job_results.ts";
import { jobValue } from "./job_message.ts";
import type { StandardSchema, StandardSchemaIssue } from "../queues/standard_schema.ts";
import { readJson, type WriteOptions } from "../values/json_values.ts";
import type { ValueOptions } from "../values/value_options.ts";

/** An error message names at most this many of a validator's issues. */
const MAX_ISSUES = 5;

/** Converts the JSON text of a value that may be absent. */
export type JsonReader = (text: string | null) => unknown;

/**
 * Returns the JSON text of a value, or null for `undefined`. `owner` names the value in errors.
 * Throws `invalid_argument` or `value_too_large`.
 */
export function jsonOf(
  value: unknown,
  owner: string,
  maxBytes?: number,
  options?: WriteOptions,
): string | null {
  if (value === undefined) return null;
  if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) {
    const reason = "JSON cannot represent binary data. Encode it as base64, or pass a reference";
    throw new TrilogError("invalid_argument", `Cannot encode the value of ${owner}: ${reason}`);
  }
  const text = value instanceof JsonText
    ? value.text
    : typeof value === "string"
    ? JSON.stringify(value)
    : jobValue(value, owner, options) as string;
  const reason = maxBytes === undefined ? null : exceededLimitOf(text, maxBytes);
  if (reason === null) return text;
  const advice = "Store it elsewhere, and keep a reference to it";
  throw new TrilogError("value_too_large", `Cannot store ${owner}: ${reason}. ${advice}`);
}

/** Like {@link jsonOf}, for what a handler or a step has returned. */
export function jsonOfReturned(
  value: unknown,
  owner: string,
  maxBytes: number | undefined,
  { exactIntegers, strictValues }: ValueOptions = {},
): string | null {
  return jsonOf(value, owner, maxBytes, { exactIntegers, strictValues, isReturned: true });
}

/** The inverse of {@link jsonOf}. */
export function parsedJson(text: string | null, options?: ValueOptions): unknown {
  return text === null ? undefined : readJson(text, options);
}

/** Returns a text that no server has checked, or null unless it is JSON within the limits. */
export function validJson(text: string | null, maxBytes: number): string | null {
  if (text === null || exceededLimitOf(text, maxBytes) !== null) return null;
  try {
    JSON.parse(text);
    return text;
  } catch {
    return null;
  }
}

/** Returns the input in a job's message, or `undefined` if the message is absent or is not JSON. */
export function inputOf(value: Uint8Array | null, options: ValueOptions): unknown {
  try {
    return value === null ? undefined : readJson(new TextDecoder().decode(value), options);
  } catch {
    return undefined;
  }
}

/** Throws `invalid_argument` unless an option is absent or is a validator. */
export function requireSchema(name: string, schema: StandardSchema | undefined): void {
  if (schema === undefined || typeof schema?.["~standard"]?.validate === "function") return;
  const reason = "it is not a Standard Schema validator, such as one of Zod, Valibot or ArkType";
  throw new TrilogError("invalid_argument", `Cannot use option ${name}: ${reason}`);
}

/**
 * Returns what a validator makes of a value. Throws `invalid_argument`, with the validator's issues
 * as the cause. `action` completes "Cannot …".
 */
export async function validated<Output>(
  schema: StandardSchema<unknown, Output>,
  value: unknown,
  action: string,
): Promise<Output> {
  const outcome = await schema["~standard"].validate(value);
  if (!outcome.issues) return outcome.value;
  throw refusalOf(outcome.issues, action);
}

/** Returns the error for the issues that a validator has found. */
export function refusalOf(issues: readonly StandardSchemaIssue[], action: string): TrilogError {
  const message = `Cannot ${action}: ${describeIssues(issues)}`;
  return new TrilogError("invalid_argument", message, { cause: issues });
}

export function describeIssues(issues: readonly StandardSchemaIssue[]): string {
  const more = issues.length > MAX_ISSUES ? [`and ${issues.length - MAX_ISSUES} more`] : [];
  const shown = Array.from(issues).slice(0, MAX_ISSUES).map(describeIssue);
  return printable([...shown, ...more].join("; "));
}

function describeIssue({ message, path }: StandardSchemaIssue): string {
  const keys = Array.from(path ?? [], (part) => String(typeof part === "object" ? part.key : part));
  return keys.length === 0 ? message : `${keys.join(".")}: ${message}`;
}
