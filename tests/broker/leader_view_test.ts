/** This test checks the index with which a leader reports its membership while its log is compacted. */

import { assertEquals, assertGreater, assertGreaterOrEqual } from "@std/assert";
import { stableMembershipOf } from "../../lib/broker/links/leader_view.ts";
import { targetOf } from "../consensus/raft/disks.ts";
import { Cluster } from "../consensus/raft/harness.ts";

Deno.test("compaction does not raise the reported index of a membership again and again", () => {
  const cluster = Cluster.ledBy("1");
  const reported = (id: string) => stableMembershipOf(cluster.status(id))!.index;
  const afterCompaction = (id: string) => {
    cluster.propose(id, "value");
    cluster.advance(100);
    cluster.compact(id, cluster.status(id).commit);
    return reported(id);
  };
  assertEquals([afterCompaction("1"), afterCompaction("1")], [1, 1]);

  cluster.change("1", targetOf(["1", "2"], ["3"]));
  cluster.advance(100);
  const changed = reported("1");
  assertGreater(changed, 3);
  assertEquals([afterCompaction("1"), afterCompaction("1")], [changed, changed]);

  // The managers retire a replica only if the latest leader has reached the index that they store.
  cluster.restart("1");
  cluster.advance(5_000);
  const leader = ["1", "2"].find((id) => cluster.status(id).readReady)!;
  const first = afterCompaction(leader);
  assertGreaterOrEqual(first, changed);
  assertEquals(afterCompaction(leader), first);
});
