/** These tests check the HTTP API on a cluster of real processes. */

import { assert, assertEquals } from "@std/assert";
import { type HttpResponse, RetryingClient, sendRequest } from "../http_client.ts";
import { assertFails, eventually, freeAddress, processes } from "../../../tools/harness/harness.ts";
import { QueueCluster, type Server } from "../../../tools/harness/queue_cluster.ts";
import { sharedCluster } from "../shared_cluster.ts";

const test = sharedCluster({ http: true });

/** Sends a request, asserts that it succeeds, and returns the response. */
async function requestOk(server: Server, line: string, parameters?: object): Promise<HttpResponse> {
  const answer = await sendRequest(server.http!, line, parameters);
  assertEquals([answer.http, answer.status], [200, "success"], answer.text);
  return answer;
}

/** Asserts that a request fails with this HTTP status and error code. */
async function assertRefused(
  http: number,
  code: string,
  server: Server,
  line: string,
  body?: object,
) {
  const answer = await sendRequest(server.http!, line, body);
  assertEquals([answer.http, answer.code], [http, code]);
  assertEquals([answer.status, typeof answer.message], ["failure", "string"]);
}

test("every route works on every manager, and each manager sees the changes made through the others", async ({ cluster }) => {
  const { managers } = cluster;
  for (const [at, manager] of managers.entries()) {
    const others = [1, 2].map((step) => managers[(at + step) % managers.length]);
    const topic = `route${at}`;
    await requestOk(manager, "POST /topics", { name: topic, number_of_partitions: 2 });
    await assertRefused(409, "topic_exists", others[0], "POST /topics", { name: topic });
    assert((await requestOk(others[0], "GET /topics")).topics.includes(topic));
    const registered = await requestOk(manager, "POST /producer/register", { topic });
    const { producer_id, partition_count } = registered;
    assertEquals(partition_count, 2);
    const { consumer_id } = await requestOk(others[0], "POST /consumer/register", { topic });
    const places = [];
    for (const message of ["a", "b", "ü"]) {
      const parameters = { topic, producer_id, message };
      const { partition, offset } = await requestOk(manager, "POST /producer/produce", parameters);
      places.push([partition, offset]);
    }
    assertEquals(places, [[0, 0], [1, 0], [0, 1]]);
    const consumer = { topic, consumer_id };
    // The first request about a consumer waits until the coordinator partitions are created.
    const retryingClient = new RetryingClient([others[1].http!]);
    const { size, partitions } = await retryingClient.sendWithRetries("GET /size", consumer);
    assertEquals([size, partitions], [3, { "0": 2, "1": 1 }]);
    const first = await requestOk(manager, "GET /consumer/consume", consumer);
    assertEquals([first.message, first.partition, first.offset], ["a", 0, 0]);
    const query = `GET /consumer/consume?topic=${topic}&consumer_id=${consumer_id}&partition=0`;
    assertEquals((await requestOk(others[0], query)).message, "ü");
    assertEquals((await requestOk(others[1], "GET /consumer/consume", consumer)).message, "b");
    assertEquals((await requestOk(others[1], "GET /consumer/consume", consumer)).message, null);
    await requestOk(others[0], "DELETE /producer", { producer_id });
    await requestOk(others[1], "DELETE /consumer", { consumer_id });
    await assertRefused(404, "no_such_consumer", manager, "GET /size", consumer);
    await requestOk(others[0], "DELETE /topics", { name: topic });
    await assertRefused(404, "no_such_topic", manager, "GET /size", consumer);
  }
});

test("failures have a code and a status, and no client can harm a manager", async ({ cluster, topic }) => {
  const [manager, other] = cluster.managers;
  const { producer_id } = await requestOk(manager, "POST /producer/register", { topic });
  await requestOk(manager, "POST /topics", { name: `${topic}-other` });
  const usual = { topic, producer_id, message: "m" };
  const produce = (http: number, code: string, more: object) =>
    assertRefused(http, code, other, "POST /producer/produce", { ...usual, ...more });
  await produce(400, "wrong_topic", { topic: `${topic}-other` });
  await produce(404, "no_such_topic", { topic: "none" });
  await produce(404, "no_such_producer", { producer_id: 99 });
  await produce(404, "no_such_partition", { partition: 1 });
  await produce(400, "invalid_argument", { message: 7 });
  await produce(413, "message_too_large", { message: "x".repeat(1_100_000) });
  // Only declare the length. A client that is still sending could see the reset before the
  // response.
  const announced = { "content-length": "30000000" };
  const huge = await sendRequest(other.http!, "POST /producer/produce", {}, announced);
  assertEquals([huge.http, huge.code], [413, "message_too_large"]);
  await assertRefused(404, "no_such_topic", other, "POST /consumer/register", { topic: "none" });
  await assertRefused(400, "invalid_topic", other, "POST /topics", { name: "../x" });
  await assertRefused(404, "no_such_route", other, "GET /nothing");
  assertEquals((await sendRequest(other.http!, "PATCH /topics")).http, 405);
  const connection = await Deno.connect({ port: Number(other.http!.split(":")[1]) });
  await connection.write(new TextEncoder().encode("\x16\x03\x01 hello\r\n\r\n"));
  connection.close();
  assert((await requestOk(other, "GET /topics")).topics.includes(topic));
});

async function assertServersShown(cluster: QueueCluster, manager: Server): Promise<void> {
  const writer = await cluster.leadingManager();
  const status = await requestOk(manager, "GET /managers");
  assertEquals(status.writer, writer.id);
  assertEquals(status.managers.map((one: { id: string }) => one.id), ["m1", "m2", "m3"]);
  assert(status.managers.every((one: { alive: boolean }) => one.alive), status.text);
  const { brokers } = await requestOk(manager, "GET /brokers");
  assertEquals(brokers.map((one: { id: string }) => one.id), ["b1", "b2", "b3"]);
  for (const broker of brokers) {
    assertEquals([broker.alive, broker.partitions_hosted], [true, ["t/0"]]);
  }
  const led = brokers.flatMap((one: { partitions_led: string[] }) => one.partitions_led);
  assertEquals(led, ["t/0"]);
  const health = await requestOk(manager, "GET /health");
  assertEquals([health.manager, health.live, health.ready], [manager.id, true, true]);
}

processes.test("the servers are shown, and metrics count what happened", async (harness) => {
  const cluster = await QueueCluster.started(harness, { http: true });
  const { managers } = cluster;
  const client = new RetryingClient(managers.map(({ http }) => http!));
  const topic = "t";
  const { producer_id } = await client.sendWithRetries("POST /producer/register", { topic });
  for (const message of "01234") {
    const parameters = { topic, producer_id, message, request_id: message };
    await client.sendWithRetries("POST /producer/produce", parameters);
  }
  // Wait for the coordinator partitions, which must not appear in any of the following results.
  await cluster.waitForCoordinatorPartitions();
  // Probes and scrapes time out after one second, and leaders may change between two checks.
  for (const manager of managers) {
    await eventually("the servers", () => assertServersShown(cluster, manager).then(() => true));
  }
  const sum = await eventually("the counts of all servers", async () => {
    const { text, headers } = await sendRequest(managers[2].http!, "GET /metrics");
    assert(String(headers["content-type"]).startsWith("text/plain"), "Prometheus's format");
    const sum = (name: string) =>
      [...text.matchAll(new RegExp(`^${name}(?:\\{[^}]*\\})? (\\S+)$`, "gm"))]
        .reduce((sum, [, value]) => sum + Number(value), 0);
    assertEquals([sum("trilog_up"), sum("trilog_partition_end_offset")], [6, 5]);
    return sum;
  });
  assertEquals(sum("trilog_produced_messages_total"), 5);
  assert(sum("trilog_commit_seconds_count") >= 6);
  assert(sum("trilog_leader_changes_total") >= 2);
  assert(sum("trilog_disk_sync_seconds_count") > 0);
});

processes.test("a broker is drained and removed over HTTP without losing messages", async (harness) => {
  const cluster = await QueueCluster.started(harness, { http: true, brokers: 4 });
  const [manager, other] = cluster.managers;
  const topic = "t";
  await requestOk(manager, "POST /topics", { name: topic, number_of_partitions: 2 });
  const { producer_id } = await requestOk(manager, "POST /producer/register", { topic });
  const messages = Array.from({ length: 6 }, (_, at) => `m${at}`);
  for (const message of messages) {
    await requestOk(other, "POST /producer/produce", { topic, producer_id, message });
  }
  const brokerOf = async () => {
    const { brokers } = await requestOk(manager, "GET /brokers");
    return brokers.find(({ id }: { id: string }) => id === "b1");
  };
  await assertRefused(404, "no_such_broker", other, "POST /brokers/drain", { broker: "b9" });
  await requestOk(other, "POST /brokers/drain", { broker: "b1" });
  assertEquals((await brokerOf()).draining, true);
  await eventually("b1 to be empty", async () => {
    const { replicas_held, partitions_led } = await brokerOf();
    return replicas_held + partitions_led.length === 0;
  });
  // The removal is refused until the broker has deleted its files.
  await eventually("b1 to be removed", async () => {
    const { http } = await sendRequest(other.http!, "POST /brokers/remove", { broker: "b1" });
    return http === 200;
  });
  assertEquals(await brokerOf(), undefined);
  const { consumer_id } = await requestOk(manager, "POST /consumer/register", { topic });
  const consumed: string[] = [];
  const client = new RetryingClient([other.http!]);
  for (;;) {
    const parameters = { topic, consumer_id, request_id: `${consumed.length}` };
    const { message } = await client.sendWithRetries("GET /consumer/consume", parameters);
    if (message === null) break;
    consumed.push(message);
  }
  assertEquals(consumed.sort(), messages);
});

processes.test("without a quorum of managers writes get 503, and stale reads still work", async (harness) => {
  const cluster = await QueueCluster.started(harness, { http: true });
  const [manager, ...others] = cluster.managers;
  await requestOk(manager, "POST /topics", { name: "t" });
  await eventually(
    "the topic to be known everywhere",
    async () => (await sendRequest(manager.http!, "GET /topics?stale=true")).topics.includes("t"),
  );
  await cluster.kill(...others);
  const { http, status, headers } = await sendRequest(manager.http!, "POST /topics", { name: "u" });
  assertEquals([http, status, headers["retry-after"]], [503, "failure", "1"]);
  const health = await sendRequest(manager.http!, "GET /health");
  assertEquals([health.http, health.live, health.ready], [503, true, false]);
  assertEquals((await sendRequest(manager.http!, "GET /health/live")).http, 200);
  assertEquals((await sendRequest(manager.http!, "GET /topics?stale=true")).topics, ["t"]);
  cluster.restart(...others);
  await eventually("writes to go on", async () => {
    const { http } = await sendRequest(manager.http!, "POST /topics", { name: "v" });
    return http === 200 || http === 409;
  });
  assertEquals((await sendRequest(manager.http!, "GET /health")).http, 200);
});

processes.test("if a token is set, every request except a health probe needs it", async (harness) => {
  const file = harness.temporaryPath("token");
  Deno.writeTextFileSync(file, "s3cret\n", { mode: 0o600 });
  const managerFlags = ["--token-file", file, "--no-start-closed"];
  const cluster = new QueueCluster(harness, { http: true, managers: 1, brokers: 0, managerFlags });
  const [manager] = cluster.managers;
  const { stdout } = await harness.run(["token", "client", "--token-file", file]);
  const right = { authorization: `Bearer ${stdout.trim()}` };
  const topics = await eventually("the manager to serve", async () => {
    const answer = await sendRequest(manager.http!, "GET /topics", undefined, right);
    return answer.http === 200 ? answer.topics : null;
  });
  assertEquals(topics, []);
  for (const line of ["GET /topics", "POST /topics", "GET /metrics"]) {
    assertEquals((await sendRequest(manager.http!, line)).http, 401);
    const wrong = { authorization: "Bearer s3cret" };
    const { http, code, message } = await sendRequest(manager.http!, line, undefined, wrong);
    assertEquals([http, code], [401, "unauthorized"]);
    assert(message.includes("trilog token client"), message);
  }
  assertEquals((await sendRequest(manager.http!, "GET /health")).http, 200);
});

processes.test("a publicly reachable HTTP port needs a token, and a port that is in use stops the manager", async (harness) => {
  const address = freeAddress();
  const words = ["manager", "--id", "m1", "--listen", address, "--peers", `m1=${address}`];
  const start = (http: string) =>
    harness.run([...words, "--data", harness.temporaryDirectory(), "--http", http]);
  assertFails(await start("0.0.0.0:0"), 2, "--token-file");
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const taken = await start(`127.0.0.1:${listener.addr.port}`);
  listener.close();
  assertFails(taken, 2, "Cannot serve HTTP");
});

processes.test("a broker with --http is ready when it is registered, and one with a taken name is not", async (harness) => {
  const [own, twins] = [freeAddress(), freeAddress()];
  const brokerFlags = ["--http", own];
  const cluster = new QueueCluster(harness, { managers: 1, brokers: 1, brokerFlags });
  const isWell = (http: string, line: string) =>
    eventually(line, async () => (await sendRequest(http, line).catch(() => null))?.ready || null);
  await isWell(own, "GET /health/ready");
  const place = ["--listen", freeAddress(), "--data", harness.temporaryDirectory()];
  const flags = [...place, "--managers", cluster.bootstrap, "--http", twins];
  const twin = harness.start("broker", "--id", "b1", ...flags);
  await twin.line("stderr", /b1.*broker with that name is still sending heartbeats/);
  await isWell(twins, "GET /health");
  assertEquals((await sendRequest(twins, "GET /health/ready")).http, 503);
  await isWell(own, "GET /health/ready");
});
