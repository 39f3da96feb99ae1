/**
 * These tests check messages that are sent before the metadata of their topic or partition is
 * known.
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { Producer } from "../../lib/client/producer/producer.ts";
import { FakePartition, numbered, prepared } from "./producer_world.ts";

Deno.test("messages that are sent while their topic is being looked up stay in order", async () => {
  for (const turns of [0, 20]) {
    const partition = foundAfter(async () => {
      for (let turn = 0; turn < turns; turn += 1) await undefined;
    });
    const producer = new Producer(partition, {});
    const texts = numbered(100);
    for (const value of texts.slice(0, 98)) {
      await producer.ready();
      void producer.send("t", { value });
    }
    await producer.prepare("t");
    for (const value of texts.slice(98)) producer.enqueue("t", { value }, () => {});
    await partition.settle(producer.stop());
    assertEquals(partition.log, texts);
  }
});

/** Returns a partition whose topic lookup finishes when `delay` has resolved. */
function foundAfter(delay: (partition: FakePartition) => Promise<void>): FakePartition {
  const partition = new FakePartition();
  const topic = partition.topic.bind(partition);
  partition.topic = async (name) => {
    await delay(partition);
    return await topic(name);
  };
  return partition;
}

/**
 * Returns a topic whose second partition must be looked up at the managers, which respond after
 * `responseMs`.
 */
function growing(responseMs: number, grows: boolean) {
  const partition = new FakePartition();
  let count = 1;
  partition.partitionCount = () => count;
  const { route } = partition;
  partition.route = async (_topic?: string, number = 0) => {
    if (number >= count) await sleep(partition.clock, responseMs);
    if (grows) count = 2;
    return await route.call(partition);
  };
  return partition;
}

Deno.test("messages to an unknown partition hold back only those of that partition", async () => {
  for (const grows of [false, true]) {
    const { partition, producer } = await prepared({}, growing(5_000, grows));
    const unknown = ["a", "b"].map((value) => producer.send("t", { value, partition: 1 }));
    const outcomes = Promise.allSettled(unknown);
    await partition.settle(producer.send("t", { value: "to a known one" }));
    assert(partition.clock.nowMs < 100, `${partition.clock.nowMs} ms`);
    await partition.settle(producer.stop());
    const statuses = (await outcomes).map((outcome) =>
      outcome.status === "fulfilled" ? outcome.value.partition : outcome.reason.code
    );
    assertEquals(statuses, Array(2).fill(grows ? 1 : "no_such_partition"));
    assertEquals(partition.log, ["to a known one", ...grows ? ["a", "b"] : []]);
  }
});

Deno.test("a message to a partition that has just become known does not overtake those that waited for it", async () => {
  const { partition, producer } = await prepared({}, growing(5_000, false));
  const first = producer.send("t", { value: "first", partition: 1 });
  await partition.clock.run(10);
  partition.partitionCount = () => 2;
  partition.route = FakePartition.prototype.route;
  let deliveredMs = Infinity;
  producer.enqueue("t", { value: "second", partition: 1 }, () => {
    deliveredMs = partition.clock.nowMs;
  });
  await partition.settle(first);
  await partition.settle(producer.stop());
  assert(deliveredMs < 100, `neither waits for the managers any more: ${deliveredMs} ms`);
  assertEquals(partition.log, ["first", "second"]);
});

Deno.test("messages that wait for their topic count towards the buffer limit, and are copied when sent", async () => {
  const partition = foundAfter((own) => sleep(own.clock, 1_000));
  const producer = new Producer(partition, { bufferBytes: 10_000 });
  const value = new Uint8Array(1_000);
  let sent = 0;
  for (; producer.canSend && sent < 100; sent += 1) {
    value.fill(97 + sent);
    void producer.send("t", { value });
  }
  // A waiting message counts as its 1,000 bytes and 200 of overhead, so the ninth fills the buffer.
  assertEquals(sent, 9);
  value.fill(65);
  await partition.settle(producer.ready());
  await partition.settle(producer.stop());
  assertEquals(partition.log, [..."abcdefghi"].map((letter) => letter.repeat(1_000)));
});

Deno.test("a message waits for its topic as long as a delivery may take, and no longer", async () => {
  for (const awayMs of [20_000, 60_000]) {
    const partition = foundAfter(async (own) => {
      if (own.clock.nowMs >= awayMs) return;
      await sleep(own.clock, 5_000);
      throw new TrilogError("unavailable", "Cannot reach the managers: no manager answers");
    });
    const producer = new Producer(partition, { deliveryMs: 30_000 });
    const outcome = producer.send("t", { value: "a" }).then(() => "sent", ({ code }) => code);
    assertEquals(await partition.settle(outcome), awayMs === 20_000 ? "sent" : "unavailable");
    await partition.settle(producer.stop());
  }
});

Deno.test("the time that a message waits for its topic is a part of its delivery time", async () => {
  const partition = foundAfter((own) => sleep(own.clock, 20_000));
  partition.refusal = new TrilogError("unavailable", "Cannot use t/0: no broker");
  const producer = new Producer(partition, { deliveryMs: 30_000 });
  const failedAt: [string, number][] = [];
  const send = (value: string) =>
    producer.send("t", { value }).catch(({ code }) => {
      failedAt.push([`${value} ${code}`, Math.round(partition.clock.nowMs / 1_000)]);
    });
  void send("early");
  await partition.clock.run(15_000);
  await partition.settle(send("late"));
  assertEquals(failedAt, [["early unavailable", 30], ["late unavailable", 45]]);
  await partition.settle(producer.stop());
});
