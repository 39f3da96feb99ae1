/**
 * These tests simulate files that are removed or restored by hand, and the loss of one of a node's
 * replicas.
 */

import { assert, assertEquals } from "@std/assert";
import { cleanRuns, cleanSweep, seedsFrom } from "./clean_run.ts";

const small = { nodes: 3, groups: 3, faultEveryMs: 500 } as const;

Deno.test("a replica whose directory is removed is quarantined on its own and recreated", async () => {
  const kinds = ["delete_group", "crash"] as const;
  const { faultsFired } = await cleanRuns(seedsFrom(1, 5), { ...small, system: "queue", kinds });
  assert(faultsFired["quarantined"] >= 3);
  assertEquals(faultsFired.rebuild, undefined);
  assert(faultsFired["begun again"] >= 3);
});

Deno.test("a node of the store that lost its group returns under a new identity", async () => {
  const kinds = ["delete_group", "power"] as const;
  const { faultsFired } = await cleanRuns(seedsFrom(1, 4), { ...small, system: "kv", kinds });
  assert(faultsFired["rebuild"] >= 2);
});

Deno.test("peers detect a replica that was restored from an old copy, but not one that was merely restarted", async () => {
  const kinds = ["put_back", "crash", "power"] as const;
  await cleanSweep(seedsFrom(1, 10), 3, { ...small, system: "queue", kinds }, ({ faultsFired }) => {
    assert(faultsFired["amnesia accused"] >= 2);
  });
});
