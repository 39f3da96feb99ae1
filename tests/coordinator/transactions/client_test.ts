/** These tests check the client library's transactions on a whole cluster. */

import { assertEquals, assertRejects } from "@std/assert";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { Client } from "../../../lib/client/client.ts";
import type { Consumer } from "../../../lib/client/consumer/consumer.ts";
import { createTopicMethod } from "../../../lib/protocol/mod.ts";
import { eventually } from "../../support/real_time.ts";
import { WholeCluster } from "../../protocol/access/whole_cluster.ts";
import { rejectsWith } from "../../support/refusals.ts";

type Test = (client: Client, another: () => Client) => Promise<void>;

async function inCluster(test: Test): Promise<void> {
  await using cluster = await WholeCluster.start();
  const settings = { retentionBytes: 0, retentionMs: 0 };
  const topic = { requestId: "out", name: "out", partitions: 2, settings };
  await cluster.ask("root", createTopicMethod, topic);
  const options = { bootstrap: [cluster.address], user: "root", password: "root" };
  const client = await eventually("a client connects", () => Client.connect(options));
  try {
    await test(client, () => Client.unconnected(options));
  } finally {
    client.close();
  }
}

/** Returns all messages of `out`, once there are at least `count`. */
function seen(client: Client, count: number): Promise<string[]> {
  return eventually(`${count} messages are seen`, async () => {
    const found = await written(client);
    return found.length >= count ? found : null;
  });
}

async function written(client: Client): Promise<string[]> {
  const found: string[] = [];
  for (const partition of [0, 1]) {
    const end = await client.offset("out", partition, "latest");
    const reader = client.reader("out", partition, { from: 0 });
    while (reader.offset < end) {
      found.push(...(await reader.next()).records.map(({ value }) => textOf(value!)));
    }
  }
  return found.sort();
}

Deno.test("a transaction is seen whole, or not at all", async () => {
  await inCluster(async (client) => {
    const both = async (name: string, action: () => void = () => {}) =>
      await client.transaction(async (transaction) => {
        for (const partition of [0, 1]) {
          await transaction.produce("out", { partition, value: `${name}${partition}` });
        }
        action();
        return name;
      });
    assertEquals(await both("a"), "a");
    const fail = () => {
      throw new Error("the program fails");
    };
    await assertRejects(() => both("b", fail), Error, "the program fails");
    await Promise.all([both("c"), both("d")]);
    assertEquals(await seen(client, 6), ["a0", "a1", "c0", "c1", "d0", "d1"]);
  });
});

Deno.test("a consumer's delivered messages are committed with the transaction that processes them", async () => {
  await inCluster(async (client) => {
    const producer = client.producer();
    for (let at = 0; at < 20; at += 1) await producer.send("orders", { value: `${at}` });
    let failures = 0;
    const copy = async (consumer: Consumer, until: number) => {
      for (let count = 0; count < until;) {
        const batch = await consumer.nextBatch(3);
        if (batch === null) return;
        try {
          await client.transaction(async (transaction) => {
            for (const { value, offset } of batch.messages) {
              await transaction.produce("out", { value });
              if (offset === 7 && failures++ < 2) throw new Error("the program fails");
            }
          }, { consumer });
          count += batch.messages.length;
        } catch (thrown) {
          if ((thrown as Error).message !== "the program fails") throw thrown;
        }
      }
    };
    for (const until of [9, 11]) {
      const consumer = client.consumer("copiers", ["orders"], { autoCommit: false });
      await copy(consumer, until);
      await consumer.stop();
    }
    const wanted = Array.from({ length: 20 }, (_, at) => `${at}`).sort();
    assertEquals(await seen(client, wanted.length), wanted);
    await producer.stop();
  });
});

Deno.test("another process with the same id aborts the first one's open transaction", async () => {
  await inCluster(async (client, another) => {
    const id = "pricing";
    const first = client.transaction(async (transaction) => {
      await transaction.produce("out", { value: "old ".repeat(20_000) });
      await transaction.produce("out", { value: "old" });
      const second = another();
      await second.transaction((other) => other.produce("out", { value: "new" }), { id });
      second.close();
    }, { id });
    await rejectsWith("producer_fenced", () => first);
    assertEquals(await seen(client, 1), ["new"]);
  });
});
