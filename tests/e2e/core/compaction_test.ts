/** This test checks log compaction on real brokers. */

import { assert, assertEquals } from "@std/assert";
import { assertFails, eventually, jsonLines, processes } from "../../../tools/harness/harness.ts";
import { asText, QueueCluster } from "../../../tools/harness/queue_cluster.ts";

processes.test("a compacted topic keeps the last message of each key, though its leader is killed meanwhile", async (harness) => {
  const cluster = await QueueCluster.started(harness, {
    managers: 1,
    brokerFlags: ["--log-level", "debug"],
  });
  await cluster.runOk(["topic", "create", "t", "--compact"]);
  const words = await cluster.runOk(["topic", "describe", "t"]);
  assert(words.includes("kept: the last message of each key"), words);
  const keys = 20_000;
  const filling = "x".repeat(300);
  const lines = Array.from({ length: 6 * keys }, (_, at) => `k${at % keys}:${at} ${filling}`);
  const produced = cluster.runOk(["produce", "t", "--key-separator", ":"], asText(lines));
  const compacts = (line: string) => /compacting.*partition=t\/0/.test(line);
  const leader = await eventually("a leader to compact", () => {
    return cluster.brokers.find(({ process }) => process.lines("stderr").some(compacts));
  });
  await leader.process.kill();
  cluster.restart(leader);
  await produced;
  await eventually("a compaction of most messages", async () => {
    const { compacted } = (await cluster.json("topic", "describe", "t")).partitions[0];
    return (compacted?.to ?? 0) > 4 * keys;
  }, 120_000);
  const read = jsonLines(await cluster.runOk(["consume", "t", "--json"]));
  assert(read.length < 3 * keys, `${read.length} messages are left`);
  for (const { offset, key, value } of read) {
    assertEquals(`${key}:${value}`, lines[offset], `at offset ${offset}`);
  }
  const last = new Map(read.map(({ key, offset }) => [key, offset]));
  for (let at = 0; at < keys; at += 1) assertEquals(last.get(`k${at}`), 5 * keys + at);
  assertFails(await cluster.run(["produce", "t"], "without a key\n"), 1, "a message has no key");
});
