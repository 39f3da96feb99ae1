/**
 * A sweep runs one test with many seeds. CI runs a fixed sample of each, and `deno task nightly`
 * runs the whole sweeps of all test files that import this module.
 */

export const FULL_SWEEPS_VARIABLE = "TRILOG_FULL_SWEEPS";

/** Returns the number of seeds or rounds to run. */
export function sweepSize(sizes: { readonly sample: number; readonly full: number }): number {
  return Deno.env.get(FULL_SWEEPS_VARIABLE) === "1" ? sizes.full : sizes.sample;
}
