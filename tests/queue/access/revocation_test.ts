/** What is open when a right ends: requests that wait for messages, and streams. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { kafkaError } from "../../../lib/queue/kafka/error_codes.ts";
import {
  fetchMethod,
  grantMethod,
  registerMethod,
  removeUserMethod,
  userDirectoryMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { eventually } from "../../real_time.ts";
import { fetchRequest } from "../kafka/client.ts";
import { WholeCluster } from "./whole_cluster.ts";

const deadlineMs = 120_000;
const maxWaitMs = 60_000;
const topic = "orders";

function basic(user: string) {
  return { authorization: `Basic ${btoa(`${user}:${user}`)}` };
}

async function produce({ httpAddress }: WholeCluster, producer_id: number): Promise<void> {
  const answer = await fetch(`http://${httpAddress}/producer/produce`, {
    method: "POST",
    headers: basic("root"),
    body: JSON.stringify({ topic, producer_id, message: "secret" }),
  });
  assertEquals((await answer.json()).status, "success");
}

Deno.test("attack: requests and streams that were open before outlive a user's rights", async () => {
  await using cluster = await WholeCluster.start();
  const grant = { right: "admin", topics: "*" } as const;
  const granting = { requestId: "grant", user: "alice", grant, granted: true };
  await cluster.ask("root", grantMethod, granting);
  const producer = { requestId: "p", kind: "producer", topic, partition: null } as const;
  const { id } = await cluster.ask("root", registerMethod, producer);
  const broker = cluster.leader();
  const alice = { kind: "user", name: "alice" } as const;
  const mayConsume = () => broker.access.allows(alice, "consume", topic);
  await eventually("the broker knows the right", () => mayConsume());

  const { groupId, epoch } = broker.served(topic, 0)!;
  const waits = { offset: 0, maxBytes: 1_000, minBytes: 1, maxWaitMs };
  const request = { groupId, epoch, ...waits, isolation: "committed" } as const;
  const fetched = cluster.client("alice")
    .call(broker.address, fetchMethod.name, fetchMethod.request.encode(request), { deadlineMs });
  const refused = assertRejects(() => fetched, TrilogError, "alice has no right consume");
  const atOnce = { knownVersion: 0, maxWaitMs: 0 };
  const { version: knownVersion } = await cluster.ask("root", userDirectoryMethod, atOnce);
  const directory = cluster.ask("alice", userDirectoryMethod, { knownVersion, maxWaitMs });
  const hidden = assertRejects(() => directory, TrilogError, "alice has no right admin");
  const events = await fetch(`http://${cluster.httpAddress}/dashboard/events`, {
    headers: basic("alice"),
    signal: AbortSignal.timeout(deadlineMs),
  });
  assertEquals(events.status, 200);
  {
    using client = await cluster.kafkaClient("alice");
    const waiting = fetchRequest(0, { topic, maxWaitMs, maxBytes: 1_000 });
    const read = await client.send("Fetch", 11, waiting);
    await eventually("both wait", () => broker["fetching"].waiting > 0);
    await cluster.ask("root", removeUserMethod, { requestId: "remove", user: "alice" });
    await eventually("the broker knows of it", () => !mayConsume());
    await produce(cluster, id);
    const { responses: [{ partitions: [{ errorCode, records }] }] } = await read();
    assertEquals([errorCode, records?.length], [kafkaError.topicAuthorizationFailed, 0]);
  }
  await Promise.all([refused, hidden]);
  // The stream ends; it would go on with the cluster's news otherwise.
  await events.text();
});
