/**
 * These tests check that Kafka clients can read from a timestamp, administer the cluster, and
 * exchange messages with other kinds of clients.
 */

import { assertEquals } from "@std/assert";
import { processes, sleep } from "../../../tools/harness/harness.ts";
import { RetryingClient } from "../../e2e/http_client.ts";
import { numberedLines, QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { withoutDuplicates } from "./client.ts";
import { kafkaClients } from "./present.ts";

processes.test("Kafka clients read from a timestamp, and exchange messages with the command line and HTTP", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1, http: true });
  const http = new RetryingClient(cluster.managers.map(({ http }) => http!));
  const servers = cluster.brokerAddresses;
  const clients = await kafkaClients(harness, { servers, login: null });
  await cluster.createTopic("t", 2);
  await cluster.runOk(["produce", "t"], "too old\n");
  await sleep(5);
  const timeMs = Date.now();
  await cluster.runOk(["produce", "t"], "by the command line\n");
  const { producer_id } = await http.sendWithRetries("POST /producer/register", { topic: "t" });
  const message = { topic: "t", producer_id, message: "by HTTP", request_id: "once" };
  await http.sendWithRetries("POST /producer/produce", message);
  for (const [name, client] of clients) {
    assertEquals(await client.since("t", timeMs), ["by HTTP", "by the command line"], name);
  }

  const { consumer_id } = await http.sendWithRetries("POST /consumer/register", { topic: "t" });
  let requests = 0;
  const unread = async (): Promise<string[]> => {
    const request = { topic: "t", consumer_id, request_id: `r${++requests}` };
    const { message } = await http.sendWithRetries("POST /consumer/consume", request);
    return message === null ? [] : [message, ...await unread()];
  };
  assertEquals((await unread()).sort(), ["by HTTP", "by the command line", "too old"]);
  for (const [name, client] of clients) {
    const load = { topic: "t", codec: "gzip", first: 0, count: 100, pauseMs: 0 };
    assertEquals(await client.produce(load), "failed 0");
    const read = withoutDuplicates(client, await unread());
    assertEquals(read.toSorted(), numberedLines(0, 100).sort(), name);
  }
});

processes.test("Kafka clients create, describe, alter and delete topics, and delete groups", async (harness) => {
  const cluster = await QueueCluster.started(harness, { managers: 1 });
  const servers = cluster.brokerAddresses;
  await cluster.createTopic("t");
  await cluster.runOk(["produce", "t"], "one\ntwo\n");
  for (const [name, client] of await kafkaClients(harness, { servers, login: null })) {
    if (client.administer !== null) {
      const seen = await client.administer(`topic-of-${name}`);
      assertEquals(seen, "3 partitions, 60000 ms, 5 partitions, 120000 ms, deleted", name);
    }
    if (client.removeGroup !== null) {
      await cluster.runOk(["consume", "t", "--group", `group-of-${name}`]);
      assertEquals(await client.removeGroup(`group-of-${name}`), "Empty at 2, deleted", name);
    }
  }
});
