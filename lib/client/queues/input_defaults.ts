/**
 * This module keeps the values that a validator adds to a job's input, such as a generated default,
 * equal in all runs of a job. `../workflows/DESIGN.md` gives the reasons.
 */

import { exceededLimitOf, MAX_RESULT_BYTES } from "../../protocol/jobs/job_results.ts";
import { DEFAULTS_CURSOR } from "../../protocol/jobs/job_steps.ts";
import { awaitingRepair, PermanentError } from "../workers/job_errors.ts";
import type { JobSteps } from "../workflows/job_steps.ts";

type Path = readonly string[];
type Scalar = string | number | boolean;
type AddedValue = readonly [Path, Scalar];
type Fields = Record<string, unknown>;

/**
 * Returns `data` with the added values of earlier runs, once those that are new are stored. `validate`
 * returns the data of another run.
 */
export async function withStableDefaults<Data>(
  steps: JobSteps,
  input: unknown,
  data: Data,
  validate: () => Promise<unknown>,
): Promise<Data> {
  const added = addedValues(input, data);
  if (added.length === 0) return data;
  const cursor = steps.ownCursor(DEFAULTS_CURSOR);
  const stored = Array.isArray(cursor) ? cursor as AddedValue[] : [];
  const earlier = new Map(stored.map(([path, value]) => [JSON.stringify(path), value]));
  const fresh: AddedValue[] = [];
  for (const [path, value] of added) {
    const first = earlier.get(JSON.stringify(path));
    if (first === undefined) fresh.push([path, value]);
    else if (first !== value && typeof first === typeof value) {
      data = withValue(data, path, first) as Data;
    }
  }
  if (fresh.length === 0) return data;
  const text = JSON.stringify([...stored, ...fresh]);
  const excess = exceededLimitOf(text, MAX_RESULT_BYTES);
  if (excess === null) await steps.saveOwnCursor(DEFAULTS_CURSOR, text);
  else if (JSON.stringify(addedValues(input, await validate())) !== JSON.stringify(added)) {
    const action = "Cannot store the defaults that the validator has added to the input";
    const advice = "They would change in every replay, so generate such values in a step";
    throw awaitingRepair(new PermanentError(`${action}: ${excess}. ${advice}`));
  }
  return data;
}

/** Returns the scalars and dates of `output` in whose place `input` has no value. */
function addedValues(
  input: unknown,
  output: unknown,
  path: Path = [],
  outer: readonly unknown[] = [],
): AddedValue[] {
  if (input === output || outer.includes(output)) return [];
  const scalar = scalarOf(output);
  if (scalar !== null) return input == null ? [[path, scalar]] : [];
  // An instance of a class is searched only as far as the input reaches.
  if (!isObject(output) || !(input == null ? isPlain(output) : isObject(input))) return [];
  return Object.entries(output).flatMap(([key, value]) => {
    const given = isObject(input) && Object.hasOwn(input, key) ? input[key] : undefined;
    return given === value ? [] : addedValues(given, value, [...path, key], [...outer, output]);
  });
}

function scalarOf(value: unknown): Scalar | null {
  if (value instanceof Date) return value.toJSON();
  if (typeof value === "bigint") return String(value);
  const isScalar = typeof value === "string" || typeof value === "boolean" ||
    Number.isFinite(value);
  return isScalar ? value as Scalar : null;
}

/** A plain object is copied, because a validator may freeze it, or share it between jobs. */
function withValue(data: unknown, [key, ...rest]: Path, stored: Scalar): unknown {
  if (key === undefined) {
    if (data instanceof Date) return new Date(stored as string);
    return typeof data === "bigint" ? BigInt(stored) : stored;
  }
  const fields = data as Fields;
  const value = withValue(fields[key], rest, stored);
  if (Array.isArray(data)) return Object.assign([...data], { [key]: value });
  if (isPlain(fields)) return { ...fields, [key]: value };
  const instance = Object.isFrozen(data) ? Object.create(Object.getPrototypeOf(data)) : data;
  return Object.assign(instance, { ...fields, [key]: value });
}

function isObject(value: unknown): value is Fields {
  return typeof value === "object" && value !== null;
}

/** Jest runs a program in a realm that has another `Object.prototype`. */
function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}
