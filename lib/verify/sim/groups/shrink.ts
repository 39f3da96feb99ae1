/**
 * This module shrinks a failing simulation of bare Raft groups. It omits faults, first many at a time and then one by
 * one, and keeps each schedule that still fails in the same way. The result is the shortest
 * schedule that was found.
 */

import type { Fault } from "../faults.ts";
import { planOf, type SimOverrides, type SimResult, simulate } from "../simulate.ts";

export interface ShrinkResult {
  readonly result: SimResult;
  /** The faults that are needed for the failure. */
  readonly faults: readonly Fault[];
  /** The shortest duration of the fault phase that was found to be sufficient. */
  readonly faultsMs: number;
  /** The number of simulations that were run. */
  readonly runs: number;
}

/**
 * Shrinks the failure of a seed with at most `maxRuns` simulations. Returns null if the seed does
 * not fail. `run` is {@link simulate}, or a test's replacement for it.
 */
export async function shrink(
  seed: number,
  overrides: SimOverrides = {},
  maxRuns: number = 200,
  run: typeof simulate = simulate,
): Promise<ShrinkResult | null> {
  let { faults, faultsMs } = planOf(seed, overrides);
  let runs = 0;
  const attempt = (faults: readonly Fault[], faultsMs: number): Promise<SimResult> => {
    runs += 1;
    return run(seed, { options: { ...overrides.options, faultsMs }, faults });
  };
  let result = await attempt(faults, faultsMs);
  if (result.outcome === "ok") return null;
  const { outcome } = result;
  for (
    let chunkSize = Math.ceil(faults.length / 2);
    chunkSize >= 1;
    chunkSize = Math.floor(chunkSize / 2)
  ) {
    for (let from = 0; from < faults.length && runs < maxRuns;) {
      const fewer = [...faults.slice(0, from), ...faults.slice(from + chunkSize)];
      const retried = await attempt(fewer, faultsMs);
      if (retried.outcome !== outcome) from += chunkSize;
      else [faults, result] = [fewer, retried];
    }
  }
  const lastMs = Math.max(1, ...faults.map(({ atMs }) => atMs + 1));
  for (const shorterMs of [lastMs, Math.ceil((lastMs + faultsMs) / 2)]) {
    if (shorterMs >= faultsMs || runs >= maxRuns) continue;
    const retried = await attempt(faults, shorterMs);
    if (retried.outcome === outcome) [faultsMs, result] = [shorterMs, retried];
  }
  return { result, faults, faultsMs, runs };
}
