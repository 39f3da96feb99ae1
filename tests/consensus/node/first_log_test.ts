/** These tests check what a node does with a log that it finds when it enters a cluster. */

import { assert, assertEquals } from "@std/assert";
import { listGroups } from "../../../lib/consensus/storage/directory/groups.ts";
import {
  openDataDirectory,
  readIdentity,
} from "../../../lib/consensus/storage/directory/identity.ts";
import { groupDirectory } from "../../../lib/consensus/storage/directory/layout.ts";
import { openSegmentLog } from "../../../lib/consensus/storage/segment_log.ts";
import { Nodes } from "./nodes.ts";

const EARLIER_CLUSTER = "00000000000000c1";

/** Starts a node whose identity has no cluster, beside a log of its own with this term. */
function startBesideLog(nodes: Nodes, term: number): void {
  const disk = nodes.disk("k1");
  const directory = openDataDirectory(disk, { name: "k1", newReplicaId: () => "00000000000000a1" });
  const log = openSegmentLog(disk, {
    identity: { cluster: EARLIER_CLUSTER, group: "register", replica: directory.replicaId },
    directory: groupDirectory(1),
    bootstrap: null,
    segmentBytes: 4_096,
  });
  if (term > 0) log.append({ term, vote: directory.replicaId, commit: 0 }, []);
  log.close();
  directory.close();
  nodes.start("k1");
}

Deno.test("an unused log of a bootstrap that a crash interrupted is replaced", async () => {
  await using nodes = new Nodes(1);
  startBesideLog(nodes, 0);
  await nodes.put("k1", "a");
  const disk = nodes.disk("k1");
  assertEquals(listGroups(disk).map(({ identity }) => identity.cluster), [
    readIdentity(disk).cluster,
  ]);
});

Deno.test("a log that holds a vote is never removed, even if the identity has lost its cluster", async () => {
  await using nodes = new Nodes(1);
  startBesideLog(nodes, 3);
  const hasEnded = () => nodes.fatals.length > 0 || nodes.role("k1") !== "blank";
  await nodes.until("the bootstrap ends", hasEnded);
  assertEquals(listGroups(nodes.disk("k1"))[0].identity.cluster, EARLIER_CLUSTER);
  assert(nodes.fatals.length > 0);
});
