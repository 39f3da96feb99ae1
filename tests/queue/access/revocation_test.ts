/**
 * This test checks that long-poll requests and streams stop when a user's permission is revoked.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { kafkaError } from "../../../lib/queue/kafka/error_codes.ts";
import {
  fetchMethod,
  grantMethod,
  removeUserMethod,
  userDirectoryMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { registerMethod } from "../../../lib/queue/registrations/manager_methods.ts";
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
  const response = await fetch(`http://${httpAddress}/producer/produce`, {
    method: "POST",
    headers: basic("root"),
    body: JSON.stringify({ topic, producer_id, message: "secret" }),
  });
  assertEquals((await response.json()).status, "success");
}

Deno.test("attack: open requests and streams outlive a user's permissions", async () => {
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

  const { raftGroupId, epoch } = broker.servedReplica(topic, 0)!;
  const waits = { offset: 0, maxBytes: 1_000, minBytes: 1, maxWaitMs };
  const request = { raftGroupId, epoch, ...waits, isolation: "committed" } as const;
  const fetched = cluster.client("alice")
    .call(broker.address, fetchMethod.name, fetchMethod.request.encode(request), { deadlineMs });
  const refused = assertRejects(() => fetched, TrilogError, "alice lacks the consume permission");
  const atOnce = { knownVersion: 0, maxWaitMs: 0 };
  const { version: knownVersion } = await cluster.ask("root", userDirectoryMethod, atOnce);
  const directory = cluster.ask("alice", userDirectoryMethod, { knownVersion, maxWaitMs });
  const hidden = assertRejects(() => directory, TrilogError, "alice lacks the admin permission");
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
  // The stream must end. Otherwise it would keep delivering updates about the cluster.
  await events.text();
});
