/** These tests run a few seeds of whole deployments. `cluster_slow_test.ts` runs many. */

import { assert } from "@std/assert";
import { cleanSweep, seedsFrom } from "./clean_run.ts";

Deno.test("a work group keeps its guarantees while its workers fail, are paused and die", async () => {
  const options = { system: "cluster", kinds: ["worker"], faultsMs: 4_000 } as const;
  await cleanSweep(seedsFrom(1, 6), 1, options, ({ faultsFired, operations }) => {
    assert(faultsFired.worker > 0 && operations.jobs > 0, JSON.stringify(operations));
  });
});

Deno.test("one server grows to three under load, even if the second loses its disk", async () => {
  const options = { system: "servers", kinds: ["lost_copy"], faultsMs: 4_000 } as const;
  await cleanSweep(seedsFrom(1, 12), 1, options, ({ faultsFired }) => {
    assert(faultsFired.join >= 2 && faultsFired.lost_copy > 0, JSON.stringify(faultsFired));
  });
});
