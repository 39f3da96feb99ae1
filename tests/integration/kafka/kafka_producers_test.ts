/**
 * These tests check that trilog's client reads what Kafka clients write to real servers, even after
 * a failure.
 */

import { assertEquals } from "@std/assert";
import { eventually, type Harness, processes } from "../../../tools/harness/harness.ts";
import { type KafkaClient, KEYS, withoutDuplicates } from "./client.ts";
import { kafkaClients } from "./present.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { sweepSize } from "../../runner/sweeps.ts";

/** The number of messages that each client sends, in total over all its compression codecs. */
const MESSAGES = sweepSize({ sample: 10_000, full: 100_000 });

function clientsOf(harness: Harness, cluster: QueueCluster) {
  return kafkaClients(harness, { servers: cluster.brokerAddresses, login: null });
}

type ByKey = Partial<Record<string, string[]>>;

/** Reads a topic with trilog's client and returns the values by key. */
async function valuesByKey(
  cluster: QueueCluster,
  client: KafkaClient,
  topic: string,
): Promise<ByKey> {
  const printed = await cluster.runOk(["consume", topic, "--format", "%k %s\n"]);
  return byKey(withoutDuplicates(client, printed.trimEnd().split("\n")));
}

/** Returns the expected values of `count` messages by key, in order. */
function expectedByKey(count: number): ByKey {
  return byKey(Array.from({ length: count }, (_, number) => `${number % KEYS} line ${number}`));
}

function byKey(lines: readonly string[]): ByKey {
  return Object.groupBy(lines, (line) => line.split(" ")[0]);
}

processes.test("messages that Kafka clients write with any compression codec are read back unchanged", async (harness) => {
  const cluster = await QueueCluster.oneServer(harness);
  const clients = await clientsOf(harness, cluster);
  for (const [topic, client] of clients) {
    const { codecs } = client;
    // Use multiples of 100, because the messages cycle through 100 keys.
    const firstOf = (at: number) => 100 * Math.floor(MESSAGES / 100 * at / codecs.length);
    for (const [at, codec] of codecs.entries()) {
      const [first, next] = [firstOf(at), firstOf(at + 1)];
      const load = { topic, codec, first, count: next - first, pauseMs: 0 };
      assertEquals(await client.produce(load), "failed 0", `${topic} with ${codec}`);
    }
    assertEquals(await valuesByKey(cluster, client, topic), expectedByKey(MESSAGES));
  }
});

processes.test("Kafka producers continue when the leader's broker is killed with SIGKILL", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1 });
  const clients = await clientsOf(harness, cluster);
  const count = 20_000;
  const names = [...clients.keys()];
  for (const name of names) await cluster.createTopic(name);
  const load = { codec: "none", first: 0, count, pauseMs: 20 };
  const outcomes = names.map((topic) => clients.get(topic)!.produce({ ...load, topic }));
  await eventually("every client to have begun", async () => {
    const { partitions } = await cluster.status();
    return partitions.every(({ topic, endOffset }) => endOffset > 0 || !names.includes(topic));
  });
  const leader = await cluster.leader(names[0]);
  await leader.process.kill();
  assertEquals(await Promise.all(outcomes), names.map(() => "failed 0"));
  for (const name of names) {
    const values = await valuesByKey(cluster, clients.get(name)!, name);
    assertEquals(values, expectedByKey(count), name);
  }
});
