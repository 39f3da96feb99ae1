/**
 * These tests check that waiting polls cause almost no requests, and that a failure at any moment
 * neither delays their messages for long nor leaves them hidden.
 */

import { assert, assertEquals } from "@std/assert";
import { ServedPartition } from "../../../lib/broker/served_partition.ts";
import { bodiesOf, TestQueue } from "./queue_world.ts";

const LONG = { waitMs: 20_000 };

/**
 * Runs the cluster until the coordinator has sent the entry that hides a message for a new poll.
 */
async function pollUntilHidden(queue: TestQueue, waitMs: number) {
  const { cluster } = queue.world;
  await queue.counts();
  const { broker, served: { replica } } = queue.coordinator();
  const lentIndex = replica.store.lastIndex() + 1;
  const poll = queue.poll({ waitMs });
  const { brokers } = cluster.deployment;
  const { topic, partition } = queue.coordinator().served;
  // The other follower may receive the entry much later, in a batch.
  const isReplicated = () =>
    brokers.filter(({ broker }) =>
      broker!.servedReplica(topic, partition)!.replica.store.lastIndex() >= lentIndex
    ).length >= 2;
  while (!isReplicated()) await cluster.run(0.05);
  assert(replica.status().commit < lentIndex, "the coordinator has not responded");
  return { broker, poll };
}

for (const isFifo of [false, true]) {
  const kind = isFifo ? "FIFO" : "standard";
  Deno.test(`SQS polls: the next coordinator repeats a lost response of a ${kind} queue`, async () => {
    const queue = await TestQueue.start({ isFifo });
    await queue.send("a1", "b1", "a2");
    const { broker, poll } = await pollUntilHidden(queue, 20_000);
    broker.stop("kill");
    const messages = await queue.world.settle(poll);
    assertEquals(bodiesOf(messages), isFifo ? ["a1", "a2", "b1"] : ["a1", "b1", "a2"]);
    assertEquals(messages.map(({ receiveCount }) => receiveCount), [1, 1, 1]);
    assertEquals(await queue.bodies(), []);
    assertEquals(await queue.delete(...messages), ["done", "done", "done"]);
  });
}

Deno.test("SQS polls: a receive that times out during an outage leaves no message hidden", async () => {
  const queue = await TestQueue.start();
  const { cluster } = queue.world;
  await queue.send("a");
  const { poll } = await pollUntilHidden(queue, 0);
  for (const { process } of cluster.deployment.brokers) process.pause();
  assertEquals(await cluster.settle(poll.catch(({ code }) => code), 10_000), "outcome_unknown");
  for (const { process } of cluster.deployment.brokers) process.resume();
  assertEquals(await queue.bodies(LONG), ["a"]);
});

function leaderOf({ world, name }: TestQueue) {
  for (const broker of world.cluster.deployment.brokers) {
    const served = broker.broker?.servedReplica(name, 0);
    if (served instanceof ServedPartition && served.replica.isLeader) return { broker, served };
  }
  throw new Error("the partition has no leader");
}

/** Returns a queue whose partition is not led by its coordinator. */
async function queueOnTwoBrokers(): Promise<TestQueue> {
  let queue = await TestQueue.start();
  for (let count = 0; leaderOf(queue).broker === queue.coordinator().broker; count += 1) {
    queue = await TestQueue.create(queue.world, `mail${count}`);
  }
  return queue;
}

/** Sends a message, and returns the time from its acknowledgement to the response of a poll. */
async function deliveryMs(queue: TestQueue, poll: ReturnType<TestQueue["poll"]>): Promise<number> {
  const { clock } = queue.world.client;
  await queue.send("a");
  const sentMs = clock.monotonicMs();
  const messages = await queue.world.settle(poll);
  const tookMs = clock.monotonicMs() - sentMs;
  assertEquals(await queue.delete(...messages), ["done"]);
  return tookMs;
}

Deno.test("SQS polls: one fetch follows an idle queue, and wakes its poll at once", async () => {
  const queue = await queueOnTwoBrokers();
  const { cluster } = queue.world;
  const { served } = leaderOf(queue);
  let waits = 0;
  const add = served.changes.add.bind(served.changes);
  served.changes.add = (waiter) => (waits += 1, add(waiter));
  for (let round = 0; round < 3; round += 1) await queue.receive(LONG);
  assert(waits > 0 && waits <= 3, `${waits} fetches in a minute`);
  const poll = queue.poll(LONG);
  await cluster.run(5_000);
  assert(await deliveryMs(queue, poll) < 30);
});

Deno.test("SQS polls: a delayed message reaches an idle poll on time", async () => {
  const queue = await TestQueue.start();
  const { world } = queue;
  const { replica } = queue.coordinator().served;
  for (const visibilityMs of [130, 1_010, 2_090]) {
    await queue.send("a");
    const [{ receipt }] = await queue.receive({ visibilityMs });
    const again = await queue.receive(LONG);
    const lateMs = replica.logTimeMs() - receipt.receivedAtMs - visibilityMs;
    assert(lateMs < 80, `${lateMs} ms late`);
    await world.settle(queue.sqs.delete(again.map(({ receipt }) => receipt)));
  }
});

for (const role of ["partition's leader", "coordinator"] as const) {
  for (const fault of ["hangs", "is killed"] as const) {
    Deno.test(`SQS polls: a waiting poll gets its message soon after the ${role} ${fault}`, async () => {
      const queue = await queueOnTwoBrokers();
      const poll = queue.poll(LONG);
      await queue.world.cluster.run(4_000);
      const { broker } = role === "coordinator" ? queue.coordinator() : leaderOf(queue);
      if (fault === "hangs") broker.process.pause();
      else broker.stop("kill");
      await queue.world.cluster.run(1_500);
      const tookMs = await deliveryMs(queue, poll);
      assert(tookMs < 100, `${tookMs} ms`);
    });
  }
}
