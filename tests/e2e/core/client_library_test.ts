/** This test runs the examples in the client library's documentation against a real cluster. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { processes, ROOT } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

processes.test("the examples of the client library's documentation run against a cluster", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1 });
  await cluster.createTopic("orders", 3);
  // Skip type checking here, because the examples leave some imports unused. The imports are
  // checked with the rest of the code.
  const files = ["mod.ts", "examples.ts"].map((name) => join(ROOT, "lib/client", name));
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "--doc", "--no-check", "-A", "--config", join(ROOT, "deno.json"), ...files],
    cwd: ROOT,
    env: { TRILOG_BOOTSTRAP: cluster.bootstrap, NO_COLOR: "1" },
  }).output();
  const output = new TextDecoder().decode(stdout);
  assertEquals(code, 0, output + new TextDecoder().decode(stderr));
  assertStringIncludes(output, "6 passed");
  const view = await cluster.json("group", "describe", "my-consumers");
  assertEquals([view.state, view.members], ["empty", []]);
});
