/** This module runs seeds of the simulator that are expected to pass. */

import { assertEquals } from "@std/assert";
import { type SimOverrides, type SimResult, simulate } from "../../../lib/verify/sim/simulate.ts";

/**
 * Runs a seed, asserts that it keeps every invariant and makes progress after healing, and returns
 * its result.
 */
export async function cleanRun(
  seed: number,
  options: SimOverrides["options"] = {},
): Promise<SimResult> {
  const result = await simulate(seed, { options });
  const { outcome, detail } = result;
  assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
  return result;
}

/**
 * Runs several seeds like {@link cleanRun}, and returns the summed counts of their faults and
 * operations.
 */
export async function cleanRuns(seeds: readonly number[], options: SimOverrides["options"] = {}) {
  const sums: Record<string, Record<string, number>> = { faultsFired: {}, operations: {} };
  for (const seed of seeds) {
    const result = await cleanRun(seed, options);
    for (const part of ["faultsFired", "operations"] as const) {
      for (const [name, count] of Object.entries(result[part])) {
        sums[part][name] = (sums[part][name] ?? 0) + count;
      }
    }
  }
  return sums;
}

/** Returns `count` consecutive seeds. */
export function seedsFrom(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, at) => first + at);
}
