/** Simulations of whole deployments in the default tests; `deno task sim:night` runs more. */

import { assertEquals } from "@std/assert";
import { DEPLOYMENT_FAULT_KINDS } from "../../../lib/tools/sim/deployment/options.ts";
import { cleanRun, cleanRuns, seedsFrom } from "./clean_run.ts";

const CLUSTER_SEEDS = 30;

Deno.test(`${CLUSTER_SEEDS} seeds of the whole cluster lose nothing and go on after healing`, async () => {
  const { faultsFired, operations } = await cleanRuns(seedsFrom(101, CLUSTER_SEEDS), {
    system: "cluster",
  });
  const silent = [...DEPLOYMENT_FAULT_KINDS, "loss", "cut"].filter((kind) => !faultsFired[kind]);
  assertEquals(silent, [], "every kind of fault must really have happened");
  // Few jobs die, and only in the seeds whose work group has few retries.
  const least = (name: string) => ["usedUp", "letters"].includes(name) ? 20 : 20 * CLUSTER_SEEDS;
  const rare = Object.entries(operations).filter(([name, count]) => count < least(name));
  assertEquals(rare, [], "every kind of operation must really have happened");
});

/** Shorter faults, and more of them: {@link REGRESSIONS} are seeds under these. */
const DENSE = { system: "cluster", faultsMs: 12_000, faultEveryMs: 600 } as const;

const REGRESSIONS = [
  [41, ["wipe", "partition", "move"], "a voter whose promotion was unreported was deleted"],
  [146, null, "a founder that was moved away from never founded"],
  [220, null, "the same, after two brokers were retired"],
  [4, ["new_address", "wipe"], "a member that had moved was not dialled while there was no leader"],
  [4, ["lost_move"], "two replicas lost at the end of a move, and no recovery was allowed"],
] as const;

for (const [seed, kinds, fault] of REGRESSIONS) {
  Deno.test(`seed ${seed} of the cluster is clean: ${fault}`, async () => {
    await cleanRun(seed, kinds === null ? DENSE : { ...DENSE, kinds });
  });
}

Deno.test("a partition is recovered although the lost leader's last word arrived after the first look", async () => {
  await cleanRun(812_028, { system: "cluster" });
});

Deno.test("a manager that began again applies the first commands at the level of the others", async () => {
  await cleanRun(3_012, { system: "cluster" });
});
