/**
 * This module runs operations for Kafka clients and converts their failures to the error code and
 * message of a response.
 */

import type { Clock } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { kafkaError, kafkaErrorOf } from "./wire/error_codes.ts";
import { TimeSlice } from "./time_slicing.ts";

/** The timeout for a change that the managers perform. */
export const CHANGE_TIMEOUT_MS = 5_000;

/** The error code and message that report the outcome of one operation. */
export interface Outcome {
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

/** Returns the keys that occur more than once. A request for such a key is ambiguous. */
export function duplicatesIn<Key>(keys: readonly Key[]): Set<Key> {
  const seen = new Set<Key>();
  return new Set(keys.filter((key) => seen.size === seen.add(key).size));
}

export function noSuchTopicError(name: string): TrilogError {
  const message = `Cannot find topic ${name.slice(0, 249)}: it does not exist`;
  return new TrilogError("no_such_topic", message);
}

/** Runs an operation and returns its outcome instead of throwing. */
export async function outcomeOf(change: () => unknown): Promise<Outcome> {
  return (await outcomeAndResultOf(change, null))[0];
}

/**
 * Runs an operation and returns its outcome with its result. If it fails, the result is
 * `fallback`.
 */
export async function outcomeAndResultOf<Result, const Fallback>(
  operation: () => Promise<Result> | Result,
  fallback: Fallback,
): Promise<readonly [Outcome, Result | Fallback]> {
  try {
    return [{ errorCode: kafkaError.none, errorMessage: null }, await operation()];
  } catch (thrown) {
    const { message: errorMessage } = toTrilogError(thrown);
    return [{ errorCode: kafkaErrorOf(thrown), errorMessage }, fallback];
  }
}

/** Applies `change` to the items in order, `concurrency` at a time, and returns the outcome for each. */
export async function outcomesOf<Item extends { readonly name: string }>(
  clock: Clock,
  items: readonly Item[],
  change: (item: Item) => Promise<unknown>,
  concurrency = 1,
): Promise<(Outcome & { readonly name: string })[]> {
  const outcomes = [];
  const timeSlice = new TimeSlice(clock);
  for (let start = 0; start < items.length; start += concurrency) {
    if (timeSlice.remainingMs <= 0) await timeSlice.yieldTurn();
    const running = items.slice(start, start + concurrency)
      .map(async (item) => ({ name: item.name, ...await outcomeOf(() => change(item)) }));
    outcomes.push(...await Promise.all(running));
  }
  return outcomes;
}
