import { assertEquals } from "@std/assert";
import { type SimOverrides, type SimResult, simulate } from "../../../lib/tools/sim/simulate.ts";

/** The result of a seed, which must have kept every invariant and gone on after healing. */
export async function cleanRun(
  seed: number,
  options: SimOverrides["options"] = {},
): Promise<SimResult> {
  const result = await simulate(seed, { options });
  const { outcome, detail } = result;
  assertEquals({ seed, outcome, detail }, { seed, outcome: "ok", detail: "" });
  return result;
}

/** The faults and operations of several such runs together. */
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

/** So many seeds, counting up. */
export function seedsFrom(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, at) => first + at);
}
