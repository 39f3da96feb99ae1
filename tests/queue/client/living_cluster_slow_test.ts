/**
 * These tests check that one long-lived client keeps working while servers fail and topics change.
 */

import { assert, assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Client } from "../../../lib/queue/client/client.ts";
import { eventually, type Harness, nowMs, processes } from "../../e2e/harness.ts";
import { QueueCluster } from "../../e2e/queue_cluster.ts";
import { rejectsWith } from "../../support/refusals.ts";

/** Starts a cluster with a topic `t` that has a leader, and connects a client. */
async function started(
  harness: Harness,
  managers = 1,
): Promise<{ cluster: QueueCluster; client: Client }> {
  const cluster = await QueueCluster.withTopic(harness, 1, { managers });
  await cluster.leader("t");
  const client = await Client.connect({ bootstrap: cluster.bootstrap.split(",") });
  harness.defer(() => client.close());
  return { cluster, client };
}

/** Returns all messages of a partition. */
async function messages(client: Client, topic: string, partition = 0): Promise<string[]> {
  const end = await client.offset(topic, partition, "latest");
  const reader = client.reader(topic, partition, { from: 0 });
  const texts: string[] = [];
  while (reader.offset < end) {
    texts.push(...(await reader.next()).records.map(({ value }) => textOf(value!)));
  }
  return texts;
}

processes.test("a hung leader delays clients little longer than its replacement takes, and nothing is stored twice", async (harness) => {
  const { cluster, client } = await started(harness);
  const producer = client.producer();
  let sent = 0;
  let longestMs = 0;
  let going = true;
  const feeding = (async () => {
    while (going) {
      const startMs = nowMs();
      await producer.send("t", { value: utf8(`${sent++}`) });
      longestMs = Math.max(longestMs, nowMs() - startMs);
    }
  })();
  await eventually("messages to flow", () => sent > 50);
  // Elections take 300 to 600 ms, and occasionally seconds on a busy machine. A client that waited
  // for its attempt to time out would take 3 s each time.
  await eventually("a hang that costs less than an attempt", async () => {
    const leader = await eventually("the first replica to lead", async () => {
      const { partitions: [{ leader, replicas }] } = await cluster.status();
      return cluster.brokers.find(({ id }) => id === leader && id === replicas[0]);
    });
    longestMs = 0;
    leader.process.signal("SIGSTOP");
    const before = sent;
    await eventually("messages to flow again", () => sent > before + 50);
    leader.process.signal("SIGCONT");
    assert(longestMs < 2_000, `the longest send took ${longestMs} ms`);
    return true;
  });
  going = false;
  await feeding;
  assertEquals(await messages(client, "t"), Array.from({ length: sent }, (_, at) => `${at}`));
  await producer.stop();
});

processes.test("a running client discovers added partitions and recreated topics", async (harness) => {
  const { cluster, client } = await started(harness);
  const producer = client.producer();
  const reader = client.reader("t", 0, { from: 0 });
  const restarting = client.reader("t", 0, { from: 0, onReplaced: "restart" });
  for (let count = 0; count < 5; count += 1) await producer.send("t", { value: utf8("old") });
  assertEquals((await reader.next()).records.length, 5);
  assertEquals((await restarting.next()).records.length, 5);

  await cluster.runOk(["topic", "alter", "t", "--partitions", "8"]);
  const last = await producer.send("t", { value: utf8("to the last"), partition: 7 });
  assertEquals(last, { partition: 7, offset: 0 });
  await eventually("keys to be spread over all partitions", async () => {
    const key = utf8(`key ${Math.random()}`);
    return (await producer.send("t", { key, value: utf8("spread") })).partition > 1;
  });

  await cluster.runOk(["topic", "delete", "t"]);
  await cluster.createTopic("t");
  const again = await producer.send("t", { value: utf8("new"), partition: 0 });
  assertEquals(again, { partition: 0, offset: 0 });
  assertEquals(await messages(client, "t"), ["new"]);
  await rejectsWith("topic_replaced", async () => {
    for (;;) await reader.next();
  });
  let { records } = await restarting.next();
  while (records.length === 0) ({ records } = await restarting.next());
  assertEquals(records.map(({ value }) => textOf(value!)), ["new"]);
  await producer.stop();
});

processes.test("without a manager quorum messages still flow, and operations that need one name the missing managers", async (harness) => {
  const { cluster } = await started(harness, 3);
  await cluster.managers[0].process.kill();
  assertEquals((await cluster.run(["produce", "t"], "one\n")).code, 0);
  await cluster.managers[1].process.kill();
  assertEquals((await cluster.run(["produce", "t"], "two\n")).code, 0);
  // The remaining manager must first detect that the others are gone.
  await eventually("the missing managers to be named", async () => {
    const { code, stderr } = await cluster.run(["topic", "create", "u"]);
    assert(code !== 0);
    assert(stderr.includes("no manager quorum"), stderr);
    for (const { id, address } of cluster.managers.slice(0, 2)) {
      assert(stderr.includes(`${id} (${address})`), stderr);
    }
    return true;
  });
});
