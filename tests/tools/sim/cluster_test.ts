/** Seeds of whole deployments for the fast tests; `cluster_slow_test.ts` runs many. */

import { assert } from "@std/assert";
import { cleanRun, cleanRuns } from "./clean_run.ts";

Deno.test("two seeds of the whole cluster keep every invariant and lose nothing", async () => {
  await cleanRuns([9, 39], { system: "cluster" });
});

Deno.test("messages of Kafka's clients and of HTTP are where their acknowledgements say", async () => {
  const { operations } = await cleanRun(2, { system: "cluster", faultsMs: 4_000 });
  assert(operations.byOthers > 8, `${operations.byOthers}`);
});

Deno.test("a work group keeps its promises while its workers fail, stand still and die", async () => {
  // With and without order by key.
  for (const seed of [408, 409]) {
    const { operations } = await cleanRun(seed, { system: "cluster", faultsMs: 5_000 });
    assert(operations.jobs > 40);
  }
});

Deno.test("transactions are seen whole or not at all while the programs that make them die", async () => {
  const { operations } = await cleanRun(60, { system: "cluster", faultsMs: 4_000 });
  assert(operations.transactions > 20, `${operations.transactions}`);
});

Deno.test("one server grows to three under load and faults, also where the second loses its disk", async () => {
  const { faultsFired, operations } = await cleanRun(42, { system: "servers", faultsMs: 6_000 });
  assert(faultsFired.join >= 2 && faultsFired.lost_copy === 1, JSON.stringify(faultsFired));
  assert(operations.byOthers > 4, `${operations.byOthers}`);
});

Deno.test("jobs that have used up their retries have one dead letter each, while servers join", async () => {
  const { operations } = await cleanRun(1, { system: "servers", faultsMs: 6_000 });
  assert(operations.usedUp > 0 && operations.letters > 0, JSON.stringify(operations));
});
