/** PURE. What a run is asked to do. */

import { TrilogError } from "../../base/errors.ts";
import { suggestion } from "../../base/suggest.ts";

/** The kinds of faults, and how a verdict counts each. */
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
} as const;
export type FaultName = keyof typeof FAULT_NOUNS;
export const FAULT_NAMES = Object.keys(FAULT_NOUNS) as readonly FaultName[];

export const WORKLOAD_NAMES = ["bank", "register", "queue"] as const;
export type WorkloadName = (typeof WORKLOAD_NAMES)[number];

export const HIGHEST_SEED = 2 ** 32 - 1;

export interface Settings {
  readonly faults: readonly FaultName[];
  /** Decides which faults come, where and for how long, and what the clients ask. */
  readonly seed: number;
  readonly durationMs: number;
  /** ATMs, key-value nodes or brokers; a queue has three managers besides. */
  readonly nodes: number;
  /** Servers listen on free ports from here on. */
  readonly basePort: number;
}

/** The words, each once, as names of `known`; throws `usage` for another. */
export function namesOf<T extends string>(
  flag: string,
  words: readonly string[],
  known: readonly T[],
): readonly T[] {
  for (const word of words) {
    if (known.includes(word as T)) continue;
    const expected = `expected ${known.join(", ")}${suggestion(word, known)}`;
    throw new TrilogError("usage", `Cannot use --${flag} ${JSON.stringify(word)}: ${expected}`);
  }
  return [...new Set(words as readonly T[])];
}
