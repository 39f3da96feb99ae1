/** Topics that keep the last message of each key, compacted by real brokers. */

import { assert, assertEquals } from "@std/assert";
import { assertFails, eventually, processes } from "./harness.ts";
import { QueueCluster } from "./queue_cluster.ts";

interface Read {
  readonly offset: number;
  readonly key: string;
  readonly value: string;
}

async function readAll(cluster: QueueCluster, topic: string): Promise<Read[]> {
  const lines = (await cluster.done(["consume", topic, "--json"])).trim().split("\n");
  return lines.map((line) => JSON.parse(line));
}

function produce(cluster: QueueCluster, topic: string, lines: readonly string[]): Promise<string> {
  return cluster.done(["produce", topic, "--key-separator", ":"], `${lines.join("\n")}\n`);
}

/** What `topic describe` says of the only partition. */
async function described(cluster: QueueCluster, topic: string) {
  return JSON.parse(await cluster.done(["topic", "describe", topic, "--json"])).partitions[0];
}

processes.test("a compacted topic keeps the last message of each key, though its leader is killed meanwhile", async (harness) => {
  const cluster = await QueueCluster.started(harness, { brokerFlags: ["--log-level", "debug"] });
  await cluster.done(["topic", "create", "t", "--compact"]);
  const words = await cluster.done(["topic", "describe", "t"]);
  assert(words.includes("kept: the last message of each key"), words);
  const keys = 20_000;
  const lines = Array.from(
    { length: 6 * keys },
    (_, at) => `k${at % keys}:${at} ${"x".repeat(300)}`,
  );
  const produced = produce(cluster, "t", lines);
  const compacts = (line: string) => /compacting.*partition=t\/0/.test(line);
  const leader = await eventually("a leader to compact", () => {
    return cluster.brokers.find(({ process }) => process.lines("stderr").some(compacts));
  });
  await leader.process.kill();
  cluster.restart(leader);
  await produced;
  await eventually("a compaction of most messages", async () => {
    const { compacted } = await described(cluster, "t");
    return (compacted?.to ?? 0) > 4 * keys;
  }, 120_000);
  const read = await readAll(cluster, "t");
  assert(read.length < 3 * keys, `${read.length} messages are left`);
  for (const { offset, key, value } of read) {
    assertEquals(`${key}:${value}`, lines[offset], `at offset ${offset}`);
  }
  const last = new Map(read.map(({ key, offset }) => [key, offset]));
  for (let at = 0; at < keys; at += 1) assertEquals(last.get(`k${at}`), 5 * keys + at);
  assertFails(await cluster.run(["produce", "t"], "without a key\n"), 1, "a message has no key");
});
