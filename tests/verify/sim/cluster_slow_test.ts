/** These tests simulate whole deployments. `deno task nightly seeds` runs more seeds. */

import { assert } from "@std/assert";
import { cleanSweep, seedsFrom } from "./clean_run.ts";
import { sweepCases, sweepSize } from "../../runner/sweeps.ts";

/** Each sweep continues until its first kind of fault has happened. */
const SWEEPS = [
  ["cluster", ["wipe", "partition", "move"]],
  ["cluster", ["retire", "move", "join"]],
  ["cluster", ["new_address", "wipe"]],
  ["cluster", ["new_manager", "wipe", "crash"]],
  ["cluster", ["lost_move"]],
  ["servers", ["recover", "crash"]],
] as const;

/** CI meets these faults in the stored plans of the mix, or with real servers in e2e/cluster_life. */
const MET_ELSEWHERE = ["recover", "retire", "new_manager"];

for (const [system, kinds] of sweepCases(SWEEPS, ([, [kind]]) => !MET_ELSEWHERE.includes(kind))) {
  Deno.test(`seeds of ${system} keep every promise under ${kinds.join(", ")}`, async () => {
    const options = { system, kinds, faultsMs: 6_000 };
    const count = sweepSize({ sample: 1, full: 10 });
    await cleanSweep(seedsFrom(1, 30), count, options, ({ faultsFired, operations }) => {
      assert(faultsFired[kinds[0]] > 0 && operations.acknowledged > 0, JSON.stringify(faultsFired));
    });
  });
}
