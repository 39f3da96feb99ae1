/** These tests check how a producer batches while a partition's limit of batches in flight is reached. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import type { ProducerOptions } from "../../lib/client/producer/producer_options.ts";
import { FakePartition, numbered, prepared } from "./producer_world.ts";
import { topicOf } from "./topic_metadata.ts";

/** A partition whose responses take a fixed additional time. */
class DistantPartition extends FakePartition {
  private arrived: Promise<unknown> = Promise.resolve();

  constructor(private readonly delayMs: number) {
    super();
  }

  override async askLeader<Request, Reply>(...call: [unknown, unknown, unknown, number]) {
    // Requests arrive in order, as they do on one connection.
    const response = this.arrived.then(() => super.askLeader<Request, Reply>(...call));
    await (this.arrived = response);
    await sleep(this.clock, this.delayMs);
    return response;
  }
}

/** Sends messages at a steady rate, and returns how long each took to succeed or fail. */
async function sendSteadily(partition: FakePartition, options: ProducerOptions, count: number) {
  const { producer } = await prepared(options, partition);
  const { clock } = partition;
  const latencies: number[] = [];
  for (const value of numbered(count)) {
    const startMs = clock.nowMs;
    producer.enqueue("t", { value }, () => latencies.push(clock.nowMs - startMs));
    await clock.run(2);
  }
  await clock.until("all messages have completed", () => latencies.length === count);
  return latencies;
}

for (const [lingerMs, delayMs] of [[0, 30], [5, 400]]) {
  Deno.test(`with a linger time of ${lingerMs} ms, a round trip of ${delayMs} ms causes no growing backlog`, async () => {
    const partition = new DistantPartition(delayMs);
    const longestMs = Math.max(...await sendSteadily(partition, { lingerMs }, 2_000));
    assertEquals(partition.log, numbered(2_000));
    assert(longestMs < 3 * delayMs, `a message took ${longestMs} ms`);
  });
}

Deno.test("a message that joins a waiting batch keeps nearly all of its delivery timeout", async () => {
  const partition = new FakePartition();
  partition.loss = 1;
  const latencies = await sendSteadily(partition, { lingerMs: 0, deliveryMs: 1_000 }, 300);
  const [shortestMs, longestMs] = [Math.min(...latencies), Math.max(...latencies)];
  assert(shortestMs >= 900 && longestMs < 1_700, `from ${shortestMs} to ${longestMs} ms`);
});

Deno.test("messages without a key do not stay with a partition whose batch cannot be sent", async () => {
  const partition = new FakePartition();
  Object.assign(partition, {
    partitionCount: () => 2,
    topic: (name: string) => Promise.resolve(topicOf(name, 1, 2)),
    askLeader: () => sleep(partition.clock, 1_000).then(() => ({ baseOffset: 0 })),
  });
  const { producer } = await prepared({ lingerMs: 0 }, partition);
  const sends = [];
  for (const value of numbered(100)) {
    sends.push(producer.send("t", { value }));
    await partition.clock.run(2);
  }
  const chosen = (await partition.settle(Promise.all(sends))).map((sent) => sent.partition);
  assertEquals(chosen, chosen.map((_, at) => (chosen[0] + at) % 2));
});
