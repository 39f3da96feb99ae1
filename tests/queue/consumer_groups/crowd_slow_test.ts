/** A consumer group that grows by a crowd while others produce. */

import { assert } from "@std/assert";
import { utf8 } from "../../../lib/base/bytes.ts";
import { Client } from "../../../lib/queue/client/client.ts";
import type { Consumer } from "../../../lib/queue/client/consumer.ts";
import { eventually, processes, sleep } from "../../e2e/harness.ts";
import { QueueCluster } from "../../e2e/queue_cluster.ts";

const PARTITIONS = 100;
/** Members after each stage. */
const STAGES = [20, 40, 60];
/**
 * On a quiet machine no leader is elected. A broker that a busy one stops for a second loses a third
 * of the partitions, and gets them back. Without what this test is about there were thousands.
 */
const MOST_ELECTIONS = 2 * PARTITIONS;

function elections(cluster: QueueCluster): number {
  return cluster.servers.flatMap(({ process }) => process.lines("stderr"))
    .filter((line) => line.includes("became leader")).length;
}

/** Sends one message after the other; `stop` fails where one did not get through. */
function probe(client: Client): { stop: () => Promise<void> } {
  const producer = client.producer();
  let going = true;
  const work = (async () => {
    while (going) {
      await producer.send("probe", { value: utf8("x") });
      await sleep(20);
    }
    await producer.stop();
  })();
  return {
    stop: async () => {
      going = false;
      await work;
    },
  };
}

processes.test("members that join in crowds share a hundred partitions, and leaders stay", async (harness) => {
  const cluster = await QueueCluster.started(harness);
  await cluster.createTopic("probe");
  await cluster.createTopic("t", PARTITIONS);
  // The homes of groups elect their first leaders before any are counted.
  await cluster.done(["consume", "probe", "--group", "first"]);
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
    const least = Math.floor(PARTITIONS / size);
    await eventually(`a group of ${size} to be settled`, () => {
      const shares = consumers.map(({ assigned }) => assigned.length);
      const held = shares.reduce((sum, share) => sum + share, 0);
      mostHeld = Math.max(mostHeld, held);
      const even = shares.every((share) => share === least || share === least + 1);
      return (even && held === PARTITIONS);
    });
  }
  await probing.stop();
  await Promise.all(consumers.map((consumer) => consumer.stop()));
  for (const client of clients) client.close();
  assert(mostHeld <= PARTITIONS, `${mostHeld} were held: two members had one partition`);
  const elected = elections(cluster) - before;
  assert(elected <= MOST_ELECTIONS, `${elected} leaders were elected`);
});
