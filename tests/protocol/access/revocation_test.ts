/** This test checks that long polls and streams end when their user is removed. */

import { assertEquals, assertRejects } from "@std/assert";
import { awaitedLater } from "../../../lib/base/async/awaited_later.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import {
  fetchMethod,
  grantMethod,
  removeUserMethod,
  userDirectoryMethod,
} from "../../../lib/protocol/mod.ts";
import { registerMethod } from "../../../lib/protocol/registrations/manager_methods.ts";
import { eventually } from "../../support/real_time.ts";
import { fetchRequest } from "../../gateways/kafka/client.ts";
import { WholeCluster } from "./whole_cluster.ts";

const deadlineMs = 120_000;
const maxWaitMs = 60_000;
const topic = "orders";

function basicAuthorization(user: string) {
  return { authorization: `Basic ${btoa(`${user}:${user}`)}` };
}

async function produce({ httpAddress }: WholeCluster, producer_id: number): Promise<void> {
  const response = await fetch(`http://${httpAddress}/producer/produce`, {
    method: "POST",
    headers: basicAuthorization("root"),
    body: JSON.stringify({ topic, producer_id, message: "secret" }),
  });
  assertEquals((await response.json()).status, "success");
}

Deno.test("removing a user ends that user's waiting requests and open streams", async () => {
  await using cluster = await WholeCluster.start();
  const grant = { right: "admin", topics: "*" } as const;
  const granting = { requestId: "grant", user: "alice", grant, granted: true };
  await cluster.ask("root", grantMethod, granting);
  const producer = { requestId: "p", kind: "producer", topic, partition: null } as const;
  const { id } = await cluster.ask("root", registerMethod, producer);
  const broker = cluster.leader();
  const alice = { kind: "user", name: "alice" } as const;
  const mayConsume = () => broker.access.allows(alice, "consume", topic);
  await eventually("the broker knows that alice may consume", () => mayConsume());

  // Alice starts a native fetch, a long poll for the users, an event stream and a Kafka fetch.
  const { raftGroupId, epoch } = broker.servedReplica(topic, 0)!;
  const waits = { offset: 0, maxBytes: 1_000, minBytes: 1, maxWaitMs };
  const request = { raftGroupId, epoch, ...waits, isolation: "committed" } as const;
  const fetched = cluster.client("alice")
    .call(broker.address, fetchMethod.name, fetchMethod.request.encode(request), { deadlineMs });
  const fetchIsRefused = awaitedLater(
    assertRejects(() => fetched, TrilogError, "alice lacks the consume permission"),
  );
  const withoutWaiting = { knownVersion: 0, maxWaitMs: 0 };
  const { version: knownVersion } = await cluster.ask("root", userDirectoryMethod, withoutWaiting);
  const directory = cluster.ask("alice", userDirectoryMethod, { knownVersion, maxWaitMs });
  const directoryIsRefused = awaitedLater(
    assertRejects(() => directory, TrilogError, "alice lacks the admin permission"),
  );
  const events = await fetch(`http://${cluster.httpAddress}/dashboard/events`, {
    headers: basicAuthorization("alice"),
    signal: AbortSignal.timeout(deadlineMs),
  });
  assertEquals(events.status, 200);
  {
    using client = await cluster.kafkaClient("alice");
    const waiting = fetchRequest(0, { topic, maxWaitMs, maxBytes: 1_000 });
    const readResponse = await client.send("Fetch", 11, waiting);
    await eventually("a fetch waits in the broker", () => broker["fetching"].waiting > 0);
    await cluster.ask("root", removeUserMethod, { requestId: "remove", user: "alice" });
    await eventually("the broker knows that alice was removed", () => !mayConsume());
    // This message wakes both fetches, which must not receive it.
    await produce(cluster, id);
    const { responses: [{ partitions: [{ errorCode, records }] }] } = await readResponse();
    assertEquals([errorCode, records?.length], [kafkaError.topicAuthorizationFailed, 0]);
  }
  await Promise.all([fetchIsRefused, directoryIsRefused]);
  // If the server kept the stream open, this would reject at the deadline.
  await events.text();
});
