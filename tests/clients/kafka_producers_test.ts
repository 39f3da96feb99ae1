/** What Kafka clients write to real servers is read by trilog's own client, also after a failure. */

import { assertEquals } from "@std/assert";
import { eventually, type Harness, processes } from "../e2e/harness.ts";
import { type KafkaClient, KEYS, withoutRepeats } from "./kafka/client.ts";
import { kafkaClients } from "./kafka/present.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";

/** Messages of each client, over all its compressions. */
const MESSAGES = 100_000;

/** A cluster, and the clients that this machine has. */
async function started(harness: Harness) {
  const cluster = await QueueCluster.started(harness);
  const servers = cluster.brokerAddresses;
  return { cluster, clients: await kafkaClients(harness, { servers, login: null }) };
}

/** The values that a client wrote to a topic by key, as trilog's own client reads them. */
async function valuesByKey(
  cluster: QueueCluster,
  client: KafkaClient,
  topic: string,
): Promise<Map<string, string[]>> {
  const values = new Map<string, string[]>();
  const lines = await cluster.done(["consume", topic, "--format", "%k %s\n"]);
  for (const line of withoutRepeats(client, lines.trimEnd().split("\n"))) {
    const [key, ...words] = line.split(" ");
    const own = values.get(key) ?? [];
    own.push(words.join(" "));
    values.set(key, own);
  }
  return values;
}

/** What `count` messages are for each key, in order. */
function expectedByKey(count: number): Map<string, string[]> {
  const numbers = Array.from({ length: count }, (_, at) => at);
  const byKey = Map.groupBy(numbers, (number) => String(number % KEYS));
  return new Map([...byKey].map(([key, own]) => [key, own.map((number) => `line ${number}`)]));
}

function sorted(values: Map<string, string[]>): [string, string[]][] {
  return [...values].sort(([left], [right]) => Number(left) - Number(right));
}

processes.test("what Kafka clients write in every compression is read as it was sent", async (harness) => {
  const { cluster, clients } = await started(harness);
  for (const [topic, client] of clients) {
    const { codecs } = client;
    // Whole hundreds, since messages have a hundred keys in turn.
    const firstOf = (at: number) => 100 * Math.floor(MESSAGES / 100 * at / codecs.length);
    for (const [at, codec] of codecs.entries()) {
      const [first, next] = [firstOf(at), firstOf(at + 1)];
      const load = { topic, codec, first, count: next - first, pauseMs: 0 };
      assertEquals(await client.produce(load), "failed 0", `${topic} with ${codec}`);
    }
    const values = await valuesByKey(cluster, client, topic);
    assertEquals(sorted(values), sorted(expectedByKey(MESSAGES)));
  }
});

processes.test("producers of Kafka clients go on when the leading broker is killed (-9)", async (harness) => {
  const { cluster, clients } = await started(harness);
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
    assertEquals(sorted(values), sorted(expectedByKey(count)), name);
  }
});
