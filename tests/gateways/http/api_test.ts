/**
 * These tests check the HTTP API's routing, error statuses and reference, and its routes for topics
 * and servers.
 */

import { assert, assertAlmostEquals, assertEquals, assertStringIncludes } from "@std/assert";
import { ClientClosedError, type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import type { Declaration } from "../../../lib/gateways/http/schema/declaration.ts";
import { REFERENCE, type RouteName, ROUTES } from "../../../lib/gateways/http/schema/reference.ts";
import { Api } from "./api_fixture.ts";

Deno.test("an unknown path gets 404, and an unsupported method gets 405 with the allowed methods", async () => {
  const api = await Api.start();
  await api.assertFails(404, "no_such_route", "GET /nothing");
  await api.assertFails(404, "no_such_route", "GET /topics/");
  await api.assertFails(404, "no_such_route", "GET /__proto__");
  const response = await api.ask("PUT /topics");
  assertEquals([response.http, response.status, response.code], [405, "failure", "no_such_route"]);
  assertEquals(response.headers.allow, "POST, GET, DELETE, HEAD");
});

Deno.test("HEAD is answered like GET if the route changes nothing", async () => {
  const api = await Api.start();
  assertEquals((await api.ask("HEAD /topics")).http, 200);
  assertEquals((await api.ask("HEAD /health")).http, 200);
  const consume = await api.ask("HEAD /consumer/consume", { topic: "t", consumer_id: 1 });
  assertEquals([consume.http, consume.headers.allow], [405, "POST, GET"]);
});

Deno.test("a misspelled parameter is refused before anything happens", async () => {
  const api = await Api.start();
  const { producer_id } = await api.ask("POST /producer/register", { topic: "web" });
  const message = { topic: "web", producer_id, message: "pay 5" };
  const wrong = await api.ask("POST /producer/produce", { ...message, requestId: "a1" });
  assertEquals([wrong.http, wrong.code], [400, "invalid_argument"]);
  assertStringIncludes(wrong.message, "did you mean request_id?");
  const topic = await api.ask("POST /topics", { name: "t", partitions: 4 });
  assertStringIncludes(topic.message, "did you mean number_of_partitions?");
  assertEquals((await api.ask("GET /topics")).topics, ["web"]);
  // Clients send parameters of other routes, and probes add their own.
  assertEquals((await api.ask("DELETE /producer", { producer_id, topic: "web" })).http, 200);
  assertEquals((await api.ask("GET /health?probe=lb")).http, 200);
});

Deno.test("two messages with different numeric request ids of 19 digits are both stored", async () => {
  const api = await Api.start();
  const { producer_id } = await api.ask("POST /producer/register", { topic: "web" });
  const produce = async (id: string) => {
    const body = `{"topic":"web","producer_id":${producer_id},"message":"m","request_id":${id}}`;
    return (await api.ask("POST /producer/produce", undefined, { body })).offset;
  };
  assertEquals(await produce("1448231907301539841"), 0);
  assertEquals(await produce("1448231907301539842"), 1);
  assertEquals(await produce("1448231907301539841"), 0);
});

Deno.test("the reference lists every route, and each route takes what it says", async () => {
  const api = await Api.start();
  const response = await api.ask("GET /");
  const routes = response.routes as unknown as Record<string, { readonly takes: string[] }>;
  assertEquals(routes, JSON.parse(JSON.stringify(REFERENCE)));
  for (const [line, { takes }] of Object.entries(routes)) {
    // These routes need a group or a topic, so job_routes_test.ts sends requests to them.
    const needsNone = takes.every((name) => name.startsWith("[") || name.includes("="));
    const needsOne = (ROUTES[line as RouteName] as Declaration).rules?.needsOneOf !== undefined;
    const isAboutJobs = / \/groups| \/queues|\/schedules| \/topics\/\{topic\}$/.test(line);
    if (line === "GET /metrics" || (isAboutJobs && needsNone && !needsOne)) continue;
    // The response is a stream, which store_watch_test.ts reads.
    if (line === "GET /watch") continue;
    const numbered = line.replace("/partitions/{partition}", "/partitions/0");
    const response = await api.ask(numbered.replaceAll(/\{\w+\}/g, "missing"));
    if (line === "GET /kv/{key}") assertEquals(response.code, "no_such_key");
    // The backup may have lacked the topic, which is an answer to this route's question.
    else if (line.endsWith("/origin")) {
      assertEquals([response.http, response.end_offsets], [200, []]);
    } else if (line.includes("{topic}") && needsNone && !needsOne) {
      assertEquals(response.code, "no_such_topic", line);
    } else if (needsNone && !needsOne) assertEquals(response.http, 200, line);
    else {
      const named = /^Cannot use parameter (\w+):/.exec(String(response.message))?.[1];
      assert(takes.some((name) => /\w+/.exec(name)![0] === named), `${line}: ${response.message}`);
    }
  }
});

Deno.test("with a token every route but /health needs it, and none without", async () => {
  const api = await Api.start({ token: "s3cret" });
  const wrong = ["", "Bearer", "Bearer wrong", "Bearer s3cre", "Basic s3cret", "s3cret"];
  for (const authorization of wrong) {
    for (const line of ["GET /topics", "GET /", "GET /metrics", "GET /nothing"]) {
      const response = await api.ask(line, undefined, { headers: { authorization } });
      assertEquals([response.http, response.code], [401, "unauthorized"], authorization);
      assertEquals(
        response.headers["www-authenticate"],
        'Bearer, Basic realm="trilog", charset="UTF-8"',
      );
    }
  }
  for (const authorization of ["Bearer s3cret", "bearer  s3cret"]) {
    assertEquals(await api.admits({ authorization }), 200);
  }
  for (const line of ["GET /health", "GET /health/live", "GET /health/ready"]) {
    assertEquals((await api.ask(line)).http, 200);
  }
  assertEquals((await (await Api.start()).ask("GET /topics")).http, 200);
});

Deno.test("each error has its HTTP status, and a temporary one has a Retry-After header", async () => {
  const expected: [ErrorCode, number][] = [
    ["no_such_topic", 404],
    ["topic_exists", 409],
    ["unavailable", 503],
    ["outcome_unknown", 503],
    ["not_enough_brokers", 503],
    ["overloaded", 503],
    ["disk_full", 503],
    ["invalid_topic", 400],
    ["offset_out_of_range", 400],
    ["message_too_large", 413],
    ["internal", 500],
  ];
  const api = await Api.start();
  for (const [code, http] of expected) {
    api.client.failure = new TrilogError(code, "Cannot test: it fails");
    const response = await api.ask("GET /topics");
    assertEquals([response.http, response.code, response.status], [http, code, "failure"]);
    assertEquals(response.message, "Cannot test: it fails");
    assertEquals(response.headers["retry-after"], http === 503 ? "1" : undefined);
  }
  // A stopping server has closed its own client, but another server can answer.
  api.client.failure = new ClientClosedError("s1:9001");
  assertEquals((await api.ask("GET /topics")).http, 503);
});

Deno.test("an internal error is answered too", async () => {
  const api = await Api.start();
  api.client.failure = new TypeError("oh") as TrilogError;
  await api.assertFails(500, "internal", "GET /topics");
});

Deno.test("a request that takes too long is answered, and its work is cancelled", async () => {
  const api = await Api.start();
  await api.topic("t");
  const consumer = await api.consumer("t");
  const { release } = api.client.holdNextDequeue();
  const parameters = { topic: "t", consumer_id: consumer, request_id: "r" };
  const startMs = api.cluster.nowMs;
  await api.assertFails(503, "outcome_unknown", "GET /consumer/consume", parameters);
  assertAlmostEquals(api.cluster.nowMs - startMs, limits.responseMs + 1_000, 20);
  release();
  assertEquals(await api.consume("t", consumer, { request_id: "s" }), null);
});

Deno.test("topics are created once, listed and deleted", async () => {
  const api = await Api.start();
  assertEquals((await api.done("POST /topics", { name: "b" })).message.includes("b"), true);
  await api.done("POST /topics", { topic_name: "a", number_of_partitions: 3 });
  await api.assertFails(409, "topic_exists", "POST /topics", { name: "a" });
  assertEquals((await api.ask("GET /topics")).topics, ["a", "b"]);
  assertEquals((await api.ask("GET /topics?stale=true")).topics, ["a", "b"]);
  assertEquals(api.metadata.topics.get("a")!.partitions.length, 3);
  await api.done("DELETE /topics", { name: "a" });
  await api.assertFails(404, "no_such_topic", "DELETE /topics?name=a");
  assertEquals((await api.ask("GET /topics")).topics, ["b"]);
});

Deno.test("invalid names and counts are refused by the managers themselves", async () => {
  const api = await Api.start();
  for (const name of ["", "..", "a/b", "x".repeat(250), "a\nb"]) {
    await api.assertFails(400, "invalid_topic", "POST /topics", { name });
    await api.assertFails(400, "invalid_topic", "POST /producer/register", { topic: name });
  }
  for (const number_of_partitions of [0, 1025]) {
    const parameters = { name: "t", number_of_partitions };
    await api.assertFails(400, "invalid_argument", "POST /topics", parameters);
  }
  assertEquals((await api.ask("GET /topics")).topics, []);
});

Deno.test("brokers are shown with what they lead and host, managers with the leader", async () => {
  const api = await Api.start({ cluster: { managers: 3, brokers: 3 } });
  await api.topic("t", 2);
  await api.sleep(3_000);
  const { brokers, managers } = api.cluster.deployment;
  const [{ last_heartbeat_ms, ...broker }] = (await api.ask("GET /brokers")).brokers;
  assert(last_heartbeat_ms >= 0 && last_heartbeat_ms < 2_000);
  const isLed = (partition: number) =>
    brokers[0].broker!.servedReplica("t", partition)!.replica.isLeader;
  assertEquals(broker, {
    id: "b1",
    address: brokers[0].address,
    rack: "",
    alive: true,
    draining: false,
    replicas_held: 2,
    partitions_led: [0, 1].filter(isLed).map((partition) => `t/${partition}`),
    partitions_hosted: ["t/0", "t/1"],
  });
  const { writer, managers: shown } = await api.ask("GET /managers");
  const isWriter = (one: { writer: boolean }) => one.writer;
  assertEquals(shown.filter(isWriter).map(({ id }: { id: string }) => id), [writer]);
  const at = shown.findIndex((one: { writer: boolean }) => !isWriter(one));
  const { last_heartbeat_ms: silentMs, ...follower } = shown[at];
  assert(silentMs >= 0 && silentMs < 2_000);
  assertEquals(follower, {
    id: `m${at + 1}`,
    address: managers[at].address,
    role: "follower",
    writer: false,
    alive: true,
    entries_behind: 0,
  });
});

Deno.test("a broker is drained, returned to service and removed by name", async () => {
  const three = await Api.start({ cluster: { brokers: 3 } });
  await three.topic("t");
  await three.assertFails(404, "no_such_broker", "POST /brokers/drain", { broker: "b9" });
  await three.assertFails(503, "not_enough_brokers", "POST /brokers/drain", { broker: "b1" });
  const api = await Api.start({ cluster: { brokers: 4 } });
  await api.topic("t");
  assert((await api.done("POST /brokers/drain", { broker: "b1" })).message.includes("b1"));
  assert(api.metadata.draining.has("b1"));
  assertEquals((await api.ask("GET /brokers")).brokers[0].draining, true);
  await api.done("POST /brokers/drain?cancel", { broker: "b1" });
  assert(!api.metadata.draining.has("b1"));
  assertEquals((await three.refused("POST /brokers/remove", { broker: "b1" }))[0] >= 400, true);
  const unused = await Api.start({ cluster: { brokers: 4 } });
  // A running broker would exit at its removal.
  unused.cluster.deployment.brokers[3].stop("kill");
  await unused.done("POST /brokers/remove", { broker: "b4" });
  assertEquals(unused.metadata.brokers.has("b4"), false);
});

Deno.test("a manager without a quorum is live but not ready", async () => {
  const gone = new TrilogError("unavailable", "Cannot reach a quorum: m1 at 10.0.0.1 is silent");
  const api = await Api.start({ observation: { name: "m2", ready: () => Promise.reject(gone) } });
  for (const path of ["/health", "/health/ready"]) {
    const { http, status, live, ready, headers, message } = await api.ask(`GET ${path}`);
    assertEquals([http, status, live, ready], [503, "failure", true, false]);
    assertEquals(message.includes("10.0.0.1"), false, "probes need no login");
    assertEquals(headers["retry-after"], "1");
  }
  const { http, live, manager } = await api.ask("GET /health/live");
  assertEquals([http, live, manager], [200, true, "m2"]);
  assert((await (await Api.start()).ask("GET /health")).ready);
});
