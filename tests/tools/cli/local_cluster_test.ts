import { assertEquals, assertNotEquals } from "@std/assert";
import { withoutAge } from "../../../lib/tools/launch/local_cluster.ts";
import { missingQuorum } from "../../../lib/consensus/multiraft/missing_quorum.ts";
import { NO_MEMBERS } from "../../../lib/consensus/raft/membership.ts";

/** What a manager says that lacks the majority, after a silence of the others. */
function missingAfter(silenceMs: number, ...silent: string[]): string {
  const ids = ["m1", "m2", "m3", "m4", "m5"];
  const node = (name: string) => [name, { name, address: `${name}:1` }];
  const membership = { ...NO_MEMBERS, voters: ids, nodes: Object.fromEntries(ids.map(node)) };
  const silentMs = (id: string) => silent.includes(id) ? silenceMs : 0;
  return missingQuorum({ self: "m1", membership, silentMs })!;
}

Deno.test("up reports missing managers once, however long they are missing", () => {
  const reported = withoutAge(missingAfter(3_000, "m2", "m3", "m4"));
  assertEquals(withoutAge(missingAfter(25_000, "m2", "m3", "m4")), reported);
  assertNotEquals(withoutAge(missingAfter(3_000, "m2", "m3", "m5")), reported);
});
