/** These tests check the HTTP routes of producers, including retries and recreated topics. */

import { assertEquals, assertNotEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { pack, type Packable, unpack } from "../../../lib/base/encoding/msgpack.ts";
import { limits } from "../../../lib/base/limits.ts";
import {
  FIRST_SINGLE_BATCH_PRODUCER_ID,
  readBatchHeader,
} from "../../../lib/protocol/batch/batch_header.ts";
import type { ApiClient, Exchange } from "../../../lib/gateways/http/exchange.ts";
import { Parameters } from "../../../lib/gateways/http/schema/parameters.ts";
import { Registrations } from "../../../lib/gateways/registrations/cache.ts";
import type { PartitionMachine } from "../../../lib/partition/machine.ts";
import { MAX_REQUESTS, RequestTable } from "../../../lib/partition/requests.ts";
import { sentBy } from "../../partition/support.ts";
import { Api } from "./api_fixture.ts";

Deno.test("each registration gets a new id and creates a missing topic", async () => {
  const api = await Api.start();
  const first = await api.done("POST /producer/register", { topic: "t" });
  assertEquals([first.producer_id, first.partition_count], [1, 1]);
  assertEquals(await api.producer("t"), 2);
  await api.topic("wide", 3);
  const third = await api.done("POST /producer/register", { topic: "wide" });
  assertEquals([third.producer_id, third.partition_count], [3, 3]);
});

Deno.test("a retried registration with a request id gets the original id", async () => {
  const api = await Api.start();
  const register = (more: object) => api.done("POST /producer/register", { topic: "t", ...more });
  const first = await register({ request_id: "r" });
  assertEquals((await register({ request_id: "r" })).producer_id, first.producer_id);
  assertNotEquals((await register({ request_id: "s" })).producer_id, first.producer_id);
  await api.topic("u");
  const other = await api.done("POST /producer/register", { topic: "u", request_id: "r" });
  assertNotEquals(other.producer_id, first.producer_id);
});

/** Makes a partition remember as many requests as it can. */
function fillRequests(machine: PartitionMachine, nowMs: number): void {
  const table = new RequestTable();
  const header = readBatchHeader(sentBy(0, 0));
  for (let id = 0; id < MAX_REQUESTS; id += 1) {
    table.accept({ ...header, producerId: FIRST_SINGLE_BATCH_PRODUCER_ID + id }, 0, nowMs);
  }
  const [version, index, times, producers, , ...rest] = unpack(machine.snapshot()) as Packable[];
  machine.restore(pack([version, index, times, producers, table.store(), ...rest]));
}

Deno.test("if a partition can remember no more requests, new ones get 503 and are not stored", async () => {
  const api = await Api.start();
  const producer_id = await api.producer("t");
  await api.sleep(1_000);
  const [{ machine }] = api.replicasOf("t", 0);
  fillRequests(machine, api.client.clock.wallMs());
  const parameters = { topic: "t", producer_id, message: "m", request_id: "r" };
  const response = await api.ask("POST /producer/produce", parameters);
  assertEquals([response.http, response.code, response.headers["retry-after"]], [
    503,
    "unavailable",
    "1",
  ]);
  assertStringIncludes(response.message, `the limit of ${MAX_REQUESTS} requests`);
  assertEquals(machine.endOffset, 0);
});

Deno.test("messages go to partitions round robin, or to the one that is named", async () => {
  const api = await Api.start();
  await api.topic("t", 3);
  const id = await api.producer("t");
  const other = await api.producer("t");
  assertEquals(await api.produce("t", id, "a"), "0@0");
  assertEquals(await api.produce("t", id, "b"), "1@0");
  assertEquals(await api.produce("t", other, "x"), "0@1");
  assertEquals(await api.produce("t", id, "c"), "2@0");
  assertEquals(await api.produce("t", id, "d"), "0@2");
  assertEquals(await api.produce("t", id, "e", { partition: 2 }), "2@1");
  const parameters = { topic: "t", producer_id: id, message: "f", partition: 3 };
  await api.assertFails(404, "no_such_partition", "POST /producer/produce", parameters);
});

Deno.test("a producer id must exist, belong to the topic and be a producer's", async () => {
  const api = await Api.start();
  const id = await api.producer("t");
  await api.topic("u");
  await api.consumer("t");
  const refused = (topic: string, producer_id: unknown) =>
    api.refused("POST /producer/produce", { topic, producer_id, message: "m" });
  assertEquals(await refused("u", id), [400, "wrong_topic"]);
  assertEquals(await refused("none", id), [404, "no_such_topic"]);
  assertEquals(await refused("t", 99), [404, "no_such_producer"]);
  assertEquals(await refused("t", "x"), [400, "invalid_argument"]);
});

Deno.test("an empty message is accepted, and one that is too large, missing or not a string is refused", async () => {
  const api = await Api.start();
  const id = await api.producer("t");
  assertEquals(await api.produce("t", id, ""), "0@0");
  const refused = (message: unknown) =>
    api.refused("POST /producer/produce", { topic: "t", producer_id: id, message });
  assertEquals(await refused("x".repeat(limits.largeMessageBytes + 1)), [413, "message_too_large"]);
  assertEquals(await refused(undefined), [400, "invalid_argument"]);
  assertEquals(await refused({ a: 1 }), [400, "invalid_argument"]);
  assertEquals(await api.produce("t", id, "x".repeat(limits.messageBytes)), "0@1");
});

Deno.test("the metadata of a topic that was recreated or has grown is refreshed first", async () => {
  const api = await Api.start();
  const { client } = api;
  await api.topic("t");
  const picture = async () => new Map([["t", await api.settle(client.topic("t"))]]);
  const old = await picture();
  await api.done("DELETE /topics", { name: "t" });
  await api.topic("t");
  const id = await api.producer("t");
  client.cachedTopics = old;
  client.refreshes = 0;
  assertEquals(await api.produce("t", id, "m"), "0@0");
  assertEquals(client.refreshes, 1);
  client.cachedTopics = await picture();
  await api.addPartitions("t", 2);
  // The producer's registration is cached for half a second.
  await api.sleep(510);
  assertEquals(await api.produce("t", id, "n"), "1@0");
  assertEquals(client.refreshes, 2);
  assertEquals(await api.produce("t", id, "o"), "0@1");
  assertEquals(client.refreshes, 2, "what is right is not asked for again");
});

Deno.test("a response that is lost inside the cluster does not duplicate the message", async () => {
  const api = await Api.start();
  const id = await api.producer("t");
  api.client.repeated = 1;
  assertEquals(await api.produce("t", id, "a"), "0@0");
  assertEquals(await api.produce("t", id, "a"), "0@1");
});

Deno.test("a retry with the same request id returns the same partition and offset", async () => {
  const api = await Api.start();
  await api.topic("t", 4);
  const id = await api.producer("t");
  const partitionRefs = new Map<string, string>();
  for (let at = 0; at < 40; at += 1) {
    const request_id = `r${at}`;
    partitionRefs.set(request_id, await api.produce("t", id, `m${at}`, { request_id }));
  }
  await api.addPartitions("t", 7);
  for (const [request_id, partitionRef] of partitionRefs) {
    assertEquals(await api.produce("t", id, "again", { request_id }), partitionRef);
  }
  const used = new Set([...partitionRefs.values()].map((partitionRef) => partitionRef[0]));
  assertEquals(used.size, 4, "request ids spread over all partitions");
  const other = await api.producer("t");
  assertNotEquals(
    await api.produce("t", other, "x", { request_id: "r0" }),
    partitionRefs.get("r0"),
  );
});

Deno.test("after a lost response the client's retry does not duplicate the message", async () => {
  const api = await Api.start();
  const id = await api.producer("t");
  const parameters = { topic: "t", producer_id: id, message: "m", request_id: "1" };
  api.client.lostResponses = 1;
  await api.assertFails(503, "outcome_unknown", "POST /producer/produce", parameters);
  assertEquals((await api.done("POST /producer/produce", parameters)).offset, 0);
  assertEquals(await api.produce("t", id, "n", { request_id: "2" }), "0@1");
});

Deno.test("a deleted producer is gone, and its id is not reused", async () => {
  const api = await Api.start();
  const id = await api.producer("t");
  await api.done(`DELETE /producer?producer_id=${id}`, {});
  await api.assertFails(404, "no_such_producer", "DELETE /producer", { id });
  const parameters = { topic: "t", producer_id: id, message: "m" };
  await api.assertFails(404, "no_such_producer", "POST /producer/produce", parameters);
  assertEquals(await api.producer("t"), id + 1);
});

Deno.test("a topic's producers are deleted with it, and do not return when it is recreated", async () => {
  const api = await Api.start();
  const id = await api.producer("t");
  await api.done("DELETE /topics", { name: "t" });
  assertEquals(api.metadata.producers.size, 0);
  await api.topic("t");
  const parameters = { topic: "t", producer_id: id, message: "m" };
  await api.assertFails(404, "no_such_producer", "POST /producer/produce", parameters);
});

Deno.test("attack: a name of a mebibyte is not remembered", async () => {
  const asked: string[] = [];
  const managers = { request: ({ name }: { name: string }) => Promise.reject(asked.push(name)) };
  const registrations = new Registrations({ managers } as unknown as ApiClient);
  const body = utf8(JSON.stringify({ topic: "x".repeat(2 ** 20), producer_id: 1 }));
  const exchange = { parameters: Parameters.of({ query: "", body }) } as Exchange;
  const use = () => registrations.use(exchange, "producer", () => Promise.resolve());
  const { code, message } = await assertRejects(use, TrilogError);
  assertEquals([code, asked], ["no_such_topic", []]);
  assertEquals(message, "Cannot use producer 1: there is no topic of that name");
});
