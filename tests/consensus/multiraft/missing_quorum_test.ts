/** These tests check the description of the voters that a leaderless group is missing. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { withLeader } from "./cluster.ts";

Deno.test("a group without a majority names the members that are missing, and none once they are back", async () => {
  const { cluster, leader, others } = await withLeader();
  assertEquals(cluster.replica(leader).missingQuorum(), null);
  for (const node of others) cluster.kill(node);
  await cluster.run(14_000);
  const missing = cluster.replica(leader).missingQuorum();
  assert(missing !== null);
  const [first, second] = others.map(({ id }) => `${id} \\(${id}:1\\)`).sort();
  assertMatch(String(missing), new RegExp(`^${first} and ${second} not heard for 1[345] s$`));
  for (const node of others) cluster.restart(node);
  await cluster.elected();
  assertEquals(cluster.replica(leader).missingQuorum(), null);
});
