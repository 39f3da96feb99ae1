/** These tests check how `trilog up` reports what it is waiting for. */

import { assertEquals, assertNotEquals } from "@std/assert";
import { withoutDuration } from "../../lib/cli/up/local_cluster.ts";
import { missingQuorum } from "../../lib/consensus/multiraft/health/missing_quorum.ts";
import { NO_MEMBERS } from "../../lib/consensus/raft/membership.ts";

/**
 * Returns the error of a manager without a majority, after the others have been unreachable for a
 * given time.
 */
function missingAfter(unreachableMs: number, ...unreachable: string[]) {
  const ids = ["m1", "m2", "m3", "m4", "m5"];
  const node = (name: string) => [name, { name, address: `${name}:1` }];
  const membership = { ...NO_MEMBERS, voters: ids, nodes: Object.fromEntries(ids.map(node)) };
  const msSinceLastContact = (id: string) => unreachable.includes(id) ? unreachableMs : 0;
  return missingQuorum({ self: "m1", membership, msSinceLastContact })!;
}

Deno.test("up reports missing managers once, however long they are missing", () => {
  const reported = withoutDuration(missingAfter(3_000, "m2", "m3", "m4"));
  assertEquals(withoutDuration(missingAfter(25_000, "m2", "m3", "m4")), reported);
  assertNotEquals(withoutDuration(missingAfter(3_000, "m2", "m3", "m5")), reported);
});
