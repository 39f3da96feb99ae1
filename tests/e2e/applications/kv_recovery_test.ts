/** These tests check the revisions of a node of `trilog kv` after `trilog recover`. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { processes } from "../../../tools/harness/harness.ts";
import { KvCluster } from "../../../tools/harness/kv_cluster.ts";

processes.test("a recovered store skips revisions", async (harness) => {
  const cluster = await KvCluster.start(harness, 1);
  const first = await cluster.sendOk(["k1"], "set", "a", "1");
  await cluster.kill("k1");
  const startMs = Date.now();
  const printed = await harness.runOk(["recover", cluster.node("k1").data, "--accept-loss"]);
  assertStringIncludes(printed, "tokens are void");
  await cluster.restart("k1");
  assertEquals((await cluster.eventually(["k1"], "get", "a")).revision, first.revision);
  const { revision } = await cluster.sendOk(["k1"], "set", "b", "2");
  assert(revision > startMs * 1_000, `revision ${revision}`);
});
