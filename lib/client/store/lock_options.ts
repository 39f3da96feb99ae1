/** This module validates the name and the options of a lock. */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { formatDuration } from "../../base/text/units.ts";
import { keyBytes, timeToLiveOption, valueBytes } from "./kv_values.ts";
import type { LockOptions } from "./lock_types.ts";
import { integerOption, numberOption, requireKnownOptions } from "../options.ts";

/** The prefix of the keys of all locks. */
export const LOCK_PREFIX = "locks/";
export const MIN_LOCK_TTL_MS = 1_000;
const DEFAULT_TTL_MS = 30_000;

const OPTIONS = ["value", "ttlMs", "waitMs", "holdMs", "signal"];

export interface LockSettings {
  readonly name: string;
  readonly key: string;
  readonly value: string;
  /** Whether no other holder can have the same value, so that the value proves ownership. */
  readonly isValueUnique: boolean;
  readonly ttlMs: number;
  readonly waitMs: number;
  readonly holdMs: number;
  readonly signal: AbortSignal | undefined;
}

/** Returns the key of a lock. Throws `invalid_argument`, `invalid_key` or `key_too_large`. */
export function lockKey(name: string): string {
  if (typeof name !== "string" || name === "") {
    throw new TrilogError("invalid_argument", "Cannot use lock: its name is empty or is not text");
  }
  keyBytes(LOCK_PREFIX + name, "lock");
  return LOCK_PREFIX + name;
}

/** `uniqueId` is the value of a lock whose options give none. */
export function lockSettings(name: string, options: LockOptions, uniqueId: string): LockSettings {
  const key = lockKey(name);
  requireKnownOptions(options, OPTIONS);
  const { value = uniqueId } = options;
  if (typeof value !== "string") throw optionError("value", "it is not text");
  valueBytes(keyBytes(key), value);
  const holdMs = Math.ceil(numberOption("holdMs", options.holdMs ?? 0, 0));
  if (holdMs > limits.timeToLiveMs) {
    throw optionError("holdMs", `it is at most ${formatDuration(limits.timeToLiveMs)}`);
  }
  const ttlMs = integerOption("ttlMs", options.ttlMs ?? DEFAULT_TTL_MS, MIN_LOCK_TTL_MS);
  return {
    name,
    key,
    value,
    isValueUnique: options.value === undefined,
    ttlMs: timeToLiveOption(ttlMs),
    waitMs: numberOption("waitMs", options.waitMs ?? Infinity, 0),
    holdMs,
    signal: signalOption(options.signal),
  };
}

export function signalOption(signal: AbortSignal | undefined): AbortSignal | undefined {
  if (signal === undefined || typeof signal?.addEventListener === "function") return signal;
  throw optionError("signal", "it is not an AbortSignal");
}

function optionError(name: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot use option ${name}: ${reason}`);
}
