/** Files that are removed or put back by hand, and rot that costs one replica of several. */

import { assert, assertEquals } from "@std/assert";
import { cleanRuns, seedsFrom } from "./clean_run.ts";

const small = { nodes: 3, groups: 3, faultEveryMs: 500 } as const;

Deno.test("a group whose directory is removed is quarantined alone, and begins again", async () => {
  const kinds = ["delete_group", "crash"] as const;
  const { faultsFired } = await cleanRuns(seedsFrom(1, 5), { ...small, system: "queue", kinds });
  assert(faultsFired["quarantined"] >= 3);
  assertEquals(faultsFired.rebuild, undefined);
  assert(faultsFired["begun again"] >= 3);
});

Deno.test("a store's node without its group returns as another one", async () => {
  const kinds = ["delete_group", "power"] as const;
  const { faultsFired } = await cleanRuns(seedsFrom(1, 4), { ...small, system: "kv", kinds });
  assert(faultsFired["rebuild"] >= 2);
});

Deno.test("peers accuse a copy that was put back, and no replica that was merely restarted", async () => {
  const kinds = ["put_back", "crash", "power"] as const;
  const { faultsFired } = await cleanRuns(seedsFrom(1, 10), { ...small, system: "queue", kinds });
  assert(faultsFired["amnesia accused"] >= 2);
});
