/** PURE. This module defines the settings of a chaos run. */

import { TrilogError } from "../../base/errors.ts";
import { suggestion } from "../../base/text/suggest.ts";

/** The kinds of faults, each with the noun that a verdict uses to count it. */
export const FAULT_NOUNS = {
  "kill": "kill",
  "pause": "pause",
  "partition": "partition",
  "one-way": "one-way cut",
  "power": "power cut",
  "slow-disk": "slow disk",
  "disk-full": "full disk",
  "io-error": "disk error",
  "clock": "clock jump",
  "kill-two": "double failure",
  "replicas": "replica change",
  "disk-low": "space shortage",
  "silence": "silent server",
} as const;
export type FaultName = keyof typeof FAULT_NOUNS;
/** The faults that need a cluster of managers and brokers. */
export type ClusterFaultName = Extract<FaultName, "kill-two" | "replicas" | "disk-low" | "silence">;
export const FAULT_NAMES = Object.keys(FAULT_NOUNS) as readonly FaultName[];

export const WORKLOAD_NAMES = ["bank", "register", "queue", "store", "steps"] as const;
export type WorkloadName = (typeof WORKLOAD_NAMES)[number];

export const MAX_SEED = 2 ** 32 - 1;

export interface Settings {
  readonly faults: readonly FaultName[];
  /**
   * The seed, which determines the kind, target and duration of the faults, and the clients'
   * requests.
   */
  readonly seed: number;
  readonly durationMs: number;
  /** The number of ATMs, key-value nodes or brokers. The queue has one manager for each replica in addition. */
  readonly nodes: number;
  /** The number of replicas of each partition. */
  readonly replicas: number;
  /** The servers listen on free ports at or above this one. */
  readonly basePort: number;
}

/** Returns `words` without duplicates. Throws `usage` if a word is not in `allowed`. */
export function parseNames<T extends string>(
  flag: string,
  words: readonly string[],
  allowed: readonly T[],
): readonly T[] {
  for (const word of words) {
    if (allowed.includes(word as T)) continue;
    const expected = `expected ${allowed.join(", ")}${suggestion(word, allowed)}`;
    throw new TrilogError("usage", `Cannot use --${flag} ${JSON.stringify(word)}: ${expected}`);
  }
  return [...new Set(words as readonly T[])];
}
