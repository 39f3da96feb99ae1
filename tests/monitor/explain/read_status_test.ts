/** These tests check that a client's own slowness is not taken for a lost majority. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { cluster, manager } from "../../manager/status_fixture.ts";

/** Returns managers that give these responses in turn. Null stands for a timeout. */
function responding(...responses: unknown[]) {
  return () => {
    const response = responses.shift();
    return response === null
      ? Promise.reject(new TrilogError("unavailable", "Cannot reach the managers: too slow"))
      : Promise.resolve(response);
  };
}

Deno.test("the status is read again if the first request spent its time on the connection", async () => {
  assertEquals(await readStatus(responding(null, cluster(), cluster())), [cluster(), false]);
});

Deno.test("the status is stale only if no manager confirms a read", async () => {
  const leaderless = cluster({ managers: [manager("m1"), manager("m2")] });
  assertEquals(await readStatus(responding(null, leaderless)), [leaderless, true]);
  assertEquals(await readStatus(responding(null, cluster(), null, null)), [cluster(), true]);
  await assertRejects(
    () => readStatus(responding(null, cluster(), null, {})),
    TrilogError,
    "the managers have a majority, but their leader m1 does not answer this client",
  );
});
