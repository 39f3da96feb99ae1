/**
 * A sweep runs one test with many seeds, clients or releases. CI runs a fixed sample of each, and
 * `deno task nightly` runs the whole sweeps of all test files that import this module.
 */

export const FULL_SWEEPS_VARIABLE = "TRILOG_FULL_SWEEPS";

export const IS_FULL_SWEEP: boolean = Deno.env.get(FULL_SWEEPS_VARIABLE) === "1";

/** Returns the number of seeds or rounds to run. */
export function sweepSize(sizes: { readonly sample: number; readonly full: number }): number {
  return IS_FULL_SWEEP ? sizes.full : sizes.sample;
}

/** Returns all cases in a full sweep, and otherwise those of the sample. */
export function sweepCases<Case>(
  cases: readonly Case[],
  isInSample: (one: Case, at: number) => boolean,
): Case[] {
  return cases.filter((one, at) => IS_FULL_SWEEP || isInSample(one, at));
}
