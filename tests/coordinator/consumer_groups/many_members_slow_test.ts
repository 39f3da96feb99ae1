/** This test checks a consumer group that many members join at once while a producer is running. */

import { assert } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Client } from "../../../lib/client/client.ts";
import type { Consumer } from "../../../lib/client/consumer/consumer.ts";
import { eventually, processes, sleep } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";

const PARTITIONS = 100;
/** The number of members after each stage. */
const STAGES = [20, 40, 60];
/**
 * The tolerated number of elections. An idle machine causes none. On a busy machine, a broker that
 * stalls for a second loses a third of the partitions and then regains them. The overload that this
 * test guards against causes thousands.
 */
const MAX_ELECTIONS = 2 * PARTITIONS;

function elections(cluster: QueueCluster): number {
  return cluster.servers.flatMap(({ process }) => process.lines("stderr"))
    .filter((line) => line.includes("became leader")).length;
}

/** Sends messages one after another. `stop` fails if any of them could not be sent. */
function probe(client: Client): { stop: () => Promise<void> } {
  const producer = client.producer();
  let isRunning = true;
  const work = (async () => {
    while (isRunning) {
      await producer.send("probe", { value: utf8("x") });
      await sleep(20);
    }
    await producer.stop();
  })();
  return {
    stop: async () => {
      isRunning = false;
      await work;
    },
  };
}

processes.test("members that join in large batches share a hundred partitions, and leaders stay in place", async (harness) => {
  const cluster = await QueueCluster.started(harness);
  await cluster.createTopic("probe");
  await cluster.createTopic("t", PARTITIONS);
  // The coordinator partitions elect their first leaders before the counting starts.
  await cluster.runOk(["consume", "probe", "--group", "first"]);
  await cluster.allOk();
  await cluster.leadersSettled();
  const bootstrap = cluster.bootstrap.split(",");
  const newClient = () => Client.unconnected({ bootstrap });
  const clients = [newClient()];
  const before = elections(cluster);
  const probing = probe(clients[0]);
  const consumers: Consumer[] = [];
  let mostHeld = 0;
  for (const size of STAGES) {
    while (consumers.length < size) {
      const client = newClient();
      clients.push(client);
      const consumer = client.consumer("g", ["t"]);
      consumers.push(consumer);
      void consumer.next();
    }
    const minimum = Math.floor(PARTITIONS / size);
    await eventually(`a group of ${size} to be settled`, () => {
      const shares = consumers.map(({ assigned }) => assigned.length);
      const held = shares.reduce((sum, share) => sum + share, 0);
      mostHeld = Math.max(mostHeld, held);
      const even = shares.every((share) => share === minimum || share === minimum + 1);
      return (even && held === PARTITIONS);
    });
  }
  await probing.stop();
  await Promise.all(consumers.map((consumer) => consumer.stop()));
  for (const client of clients) client.close();
  assert(mostHeld <= PARTITIONS, `${mostHeld} were held: two members had one partition`);
  const elected = elections(cluster) - before;
  assert(elected <= MAX_ELECTIONS, `${elected} leaders were elected`);
});
