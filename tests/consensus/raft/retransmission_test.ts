/** A heartbeat's response can overtake that of earlier entries, which waits for a sync. */

import { assertEquals } from "@std/assert";
import { HEARTBEAT_MS } from "./disks.ts";
import { Cluster } from "./harness.ts";
import { SlowLinks } from "./slow_links.ts";

const COMMAND = "x".repeat(300_000);

Deno.test("large entries that were lost are sent again", () => {
  const cluster = Cluster.ledBy("1");
  cluster.propose("1", COMMAND);
  cluster.store("1");
  assertEquals(cluster.network.splice(0).filter(({ kind }) => kind === "append_request").length, 2);
  const { raft } = cluster.nodes.get("1")!;
  new SlowLinks(cluster, () => Infinity).advance(5 * HEARTBEAT_MS);
  assertEquals(raft.commitIndex, raft.lastIndex);
});
