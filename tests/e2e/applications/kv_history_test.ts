/**
 * These tests record the operations of key-value clients with `--record`, and check that the
 * history is linearizable.
 */

import { assert, assertEquals } from "@std/assert";
import { processes } from "../../../tools/harness/harness.ts";
import { KvCluster } from "../../../tools/harness/kv_cluster.ts";
import { RecordingClients } from "./recording_clients.ts";

const LEASED = ["--reads", "lease", "--lease", "400ms", "--election-timeout", "500ms"];

for (const [how, flags] of [["under a lease", LEASED], ["by read index", []]] as const) {
  processes.test(`reads ${how} are linearizable while leaders are killed and stopped`, async (harness) => {
    const cluster = await KvCluster.start(harness, 3, ["--log-level", "warn", ...flags]);
    await cluster.leader();
    const crowd = new RecordingClients(harness, cluster);
    await crowd.progress(50);
    const killed = await cluster.leader();
    await cluster.kill(killed);
    await crowd.progress(50);
    await cluster.restart(killed);
    const stopped = await cluster.leader();
    cluster.process(stopped).signal("SIGSTOP");
    await crowd.progress(50);
    cluster.process(stopped).signal("SIGCONT");
    await crowd.progress(50);
    await crowd.stop();
    await harness.runOk(["check", crowd.history, "--model", "kv"]);
  });
}

processes.test("bench kv deletes its keys, and its record is a linearizable history", async (harness) => {
  const cluster = await KvCluster.start(harness, 1);
  await cluster.leader();
  const path = harness.temporaryPath("history.jsonl");
  const { address } = cluster.nodes[0];
  const words = ["bench", "kv", "--connect", address, "--messages", "300", "--json"];
  assert(JSON.parse(await harness.runOk([...words, "--record", path])).setPerSecond > 0);
  assertEquals((await cluster.sendOk(["k1"], "list")).entries, []);
  // The history has 300 sets, 300 gets and 300 deletions, each with its response.
  assertEquals(Deno.readTextFileSync(path).trim().split("\n").length, 1_800);
  await harness.runOk(["check", path, "--model", "kv"]);
});

processes.test("the checker detects a stale read", async (harness) => {
  const events = [
    ["1", "invoke", "set", "v1"],
    ["1", "ok", "set", "v1"],
    ["1", "invoke", "set", "v2"],
    ["1", "ok", "set", "v2"],
    ["2", "invoke", "get", null],
    ["2", "ok", "get", "v1"],
  ];
  const history = events.map(([process, type, f, value], time) =>
    JSON.stringify({ process, type, f, key: "a", value, time })
  );
  const path = harness.temporaryPath("history.jsonl");
  Deno.writeTextFileSync(path, history.join("\n") + "\n");
  assertEquals((await harness.run(["check", path, "--model", "kv"])).code, 1);
});
