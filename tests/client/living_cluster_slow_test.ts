/**
 * These tests check that one long-lived client keeps working while servers fail and topics change.
 */

import { assert, assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import type { Clock } from "../../lib/base/time/clock.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { Client } from "../../lib/client/client.ts";
import { ATTEMPT_TIMEOUT_MS } from "../../lib/client/connection/attempt_times.ts";
import { eventually, type Harness, processes } from "../../tools/harness/harness.ts";
import { QueueCluster } from "../../tools/harness/queue_cluster.ts";
import { rejectsWith } from "../support/refusals.ts";

const MESSAGES_PER_STAGE = 10;

/** Starts a cluster with a topic `t` that has a leader, and connects a client. */
async function started(
  harness: Harness,
  { managers = 1, clock = systemClock } = {},
): Promise<{ cluster: QueueCluster; client: Client }> {
  const cluster = await QueueCluster.withTopic(harness, 1, { managers });
  await cluster.leader("t");
  const client = await Client.connect({ bootstrap: cluster.bootstrap.split(","), clock });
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

/**
 * A client with this clock waits for ever where it would wait for an attempt to time out, so it
 * leaves a hung leader only by finding the new one. `failover_slow_test.ts` checks how soon it does.
 */
const CLOCK_WITHOUT_TIMEOUTS: Clock = {
  ...systemClock,
  after: (delayMs, run) =>
    delayMs > 0.8 * ATTEMPT_TIMEOUT_MS ? { cancel() {} } : systemClock.after(delayMs, run),
};

processes.test("a client leaves a hung leader without waiting for a timeout, and nothing is stored twice", async (harness) => {
  const { cluster, client } = await started(harness, { clock: CLOCK_WITHOUT_TIMEOUTS });
  const producer = client.producer();
  let sent = 0;
  let going = true;
  const feed = async () => {
    while (going) await producer.send("t", { value: utf8(`${sent++}`) });
  };
  const hang = async () => {
    await eventually("messages to flow", () => sent > MESSAGES_PER_STAGE);
    const { process } = await cluster.leader("t");
    process.signal("SIGSTOP");
    const before = sent;
    await eventually("messages to flow again", () => sent > before + MESSAGES_PER_STAGE);
    process.signal("SIGCONT");
  };
  await Promise.all([feed(), hang().finally(() => going = false)]);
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
  const { cluster } = await started(harness, { managers: 3 });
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
