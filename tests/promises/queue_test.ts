/**
 * These tests check each of the README's promises about the queue once, on one cluster of real
 * processes.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { Client } from "trilog/client";
import { assertAccessible, launch, openPage } from "../integration/browser.ts";
import { withoutDuplicates } from "../integration/kafka/client.ts";
import { kafkaClients } from "../integration/kafka/present.ts";
import { eventually, ROOT } from "../../tools/harness/harness.ts";
import { RetryingClient } from "../e2e/http_client.ts";
import { asText, numberedLines } from "../../tools/harness/queue_cluster.ts";
import { sharedCluster } from "../e2e/shared_cluster.ts";
import { findChromium } from "../../tools/harness/programs.ts";

const COUNT = 100;
const text = asText(numberedLines(0, COUNT));

const test = sharedCluster({ http: true });
const connect = ({ bootstrap }) => Client.connect({ bootstrap: bootstrap.split(",") }, 60_000);

test("messages go from each Kafka client to trilog's and back", async ({ harness, cluster }) => {
  const servers = cluster.brokerAddresses;
  const clients = await kafkaClients(harness, { servers, login: null });
  const sent = numberedLines(0, COUNT).sort();
  for (const [topic, client] of clients) {
    await cluster.createTopic(topic);
    const load = { topic, codec: "gzip", first: 0, count: COUNT, pauseMs: 0 };
    assertEquals(await client.produce(load), "failed 0", topic);
    const consumed = await cluster.runOk(["consume", topic]);
    assertEquals(withoutDuplicates(client, consumed.trimEnd().split("\n").sort()), sent, topic);
    assertEquals(withoutDuplicates(client, await client.since(topic, 0)), sent, topic);
  }
});

test("a group resumes at its committed offsets", async ({ cluster, topic, group }) => {
  await cluster.createTopic(topic);
  await cluster.runOk(["produce", topic], text);
  const consume = ["consume", topic, "--group", group];
  const first = await cluster.runOk([...consume, "--max", "30"]);
  assertEquals(first + await cluster.runOk(consume), text);
  assertEquals(await cluster.runOk(consume), "");
});

test("a retried HTTP request does not consume a second message", async ({ cluster, topic }) => {
  const http = cluster.managers.map(({ http }) => new RetryingClient([http!]));
  await cluster.createTopic(topic);
  await cluster.runOk(["produce", topic], "one\ntwo\n");
  const { consumer_id } = await http[0].sendWithRetries("POST /consumer/register", { topic });
  const take = async (manager: number, request_id: string) => {
    const words = { topic, consumer_id, request_id };
    return (await http[manager].sendWithRetries("POST /consumer/consume", words)).message;
  };
  const taken = [await take(0, "a"), await take(1, "a"), await take(2, "b"), await take(0, "c")];
  assertEquals(taken, ["one", "one", "two", null]);
});

test("a failure has a stable code, and its exit status", async ({ cluster, topic }) => {
  const { code, stdout, stderr } = await cluster.run(["produce", topic, "--json"], text);
  assertEquals([code, stdout, JSON.parse(stderr).code], [1, "", "no_such_topic"]);
});

const chromium = findChromium();
test("the dashboard's first page is live, accessible and without errors", async ({ cluster }) => {
  const [{ http }] = cluster.managers;
  await using browser = await launch(chromium);
  const { page, errors } = await openPage(await browser.newContext(), `http://${http}/`);
  await page.waitForSelector("main.live .headline.fine");
  await assertAccessible(page, "the first page");
  assertEquals(errors, []);
}, chromium === null);

test("a workflow continues after its last stored step when its worker is killed", async ({ harness, cluster, topic }) => {
  using stack = new DisposableStack();
  const client = stack.adopt(await connect(cluster), (one) => one.close());
  const program = [Deno.execPath(), "run", "-A", join(ROOT, "tests/promises/stuck_worker.ts")];
  const first = harness.startCommand(...program, cluster.bootstrap, topic);
  const queue = client.queue(topic, { leaseMs: 2_000 });
  const job = await queue.add(null);
  await first.line("stdout", /^shipping/);
  await first.kill();
  queue.process(async (job) => [
    await job.step("charge", () => "the second worker"),
    await job.step("ship", () => "the second worker"),
  ], { stopOnSignal: false });
  assertEquals(await job.result(), ["the first worker", "the second worker"]);
});

test("jobs are added and run while their leader is frozen", async ({ cluster, topic }) => {
  using stack = new DisposableStack();
  const client = stack.adopt(await connect(cluster), (one) => one.close());
  const queue = client.queue(topic);
  queue.process(({ data }) => data * 2, { stopOnSignal: false });
  const double = async (number: number) => await (await queue.add(number)).result();
  assertEquals(await double(1), 2);
  const { process } = await cluster.leader(topic);
  process.signal("SIGSTOP");
  try {
    assertEquals(await Promise.all([2, 3, 4].map(double)), [4, 6, 8]);
  } finally {
    process.signal("SIGCONT");
  }
  assertEquals(await double(5), 10);
  await cluster.allOk();
}, Deno.build.os === "windows");

test("a dead broker is explained, and all data survives kill -9 of every server", async ({ cluster, topic }) => {
  await cluster.createTopic(topic);
  await cluster.runOk(["produce", topic], text);
  await cluster.brokers[1].process.kill();
  await eventually(
    "b2 to be missed",
    async () => /b2/.test((await cluster.run(["explain"])).stdout),
  );
  await cluster.runOk(["produce", topic], "with two of three\n");
  await cluster.crashAll();
  assertStringIncludes(await cluster.runOk(["consume", topic]), `${text}with two of three\n`);
});
