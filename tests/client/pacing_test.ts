/** These tests check how a producer paces its batches across many partitions, on virtual time. */

import { assert } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { Prng } from "../../lib/base/prng.ts";
import { validateBatch } from "../../lib/protocol/batch/batch_reader.ts";
import type { PartitionAccess } from "../../lib/client/connection/access.ts";
import { Producer } from "../../lib/client/producer/producer.ts";
import type { Route } from "../../lib/client/connection/routing.ts";
import type { produceMethod, RequestOf } from "../../lib/protocol/mod.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { topicOf } from "./topic_metadata.ts";

/**
 * A topic whose brokers process batches sequentially in 0.2 ms each, and need `syncMs` for an
 * fsync.
 */
class BusyTopic implements PartitionAccess {
  readonly clock = new VirtualClock();
  readonly random = new Prng(1);
  batches = 0;
  messages = 0;
  /** The first of the partitions that never answer. */
  dead: number;
  private freeAtMs = 0;

  constructor(private readonly partitions = 64, private readonly syncMs = 2) {
    this.dead = partitions;
  }

  topic(name: string) {
    return Promise.resolve(topicOf(name, this.partitions));
  }

  partitionCount(): number {
    return this.partitions;
  }

  route(_topic: string, partition: number): Promise<Route> {
    return Promise.resolve({ raftGroupId: `p/1/${partition}`, epoch: 0, address: "b1:1" });
  }

  async askLeader<_Request, Reply>(
    route: Route,
    _method: unknown,
    request: unknown,
  ): Promise<Reply> {
    if (Number(route.raftGroupId.slice("p/1/".length)) >= this.dead) {
      return await new Promise(() => {});
    }
    this.batches += 1;
    this.messages += validateBatch((request as RequestOf<typeof produceMethod>).batch).count;
    this.freeAtMs = Math.max(this.freeAtMs, this.clock.nowMs) + 0.2;
    const answeredMs = this.freeAtMs + this.syncMs - this.clock.nowMs;
    await sleep(this.clock, answeredMs);
    return { baseOffset: 0, timeMs: 1, duplicate: false } as Reply;
  }

  noteFailure(): null {
    return null;
  }

  /**
   * Keeps `inFlight` messages in flight, spread evenly over the live partitions. Returns the
   * highest latency.
   */
  async produce(inFlight: number, forMs: number): Promise<number> {
    const producer = new Producer(this, {});
    await producer.prepare("t");
    let sent = 0;
    let longestMs = 0;
    const send = () => {
      const sentAtMs = this.clock.nowMs;
      producer.enqueue("t", { value: utf8("message"), partition: sent % this.dead }, () => {
        longestMs = Math.max(longestMs, this.clock.nowMs - sentAtMs);
        send();
      });
      sent += 1;
    };
    for (let partition = this.dead; partition < this.partitions; partition += 1) {
      producer.enqueue("t", { value: utf8("message"), partition }, () => {});
    }
    for (let count = 0; count < inFlight; count += 1) send();
    await this.clock.runTo(forMs);
    return longestMs;
  }
}

for (const [partitions, minimum] of [[64, 14], [500, 2.5]]) {
  Deno.test(`when ${partitions} partitions are busy, messages are sent in larger batches instead of one by one`, async () => {
    const topic = new BusyTopic(partitions);
    await topic.produce(1_000, 1_000);
    const size = topic.messages / topic.batches;
    assert(size > minimum, `${size} messages in a batch, where 1,000 are under way`);
  });
}

Deno.test("with several batches in flight, a batch waits until the previous one of its partition is acknowledged", async () => {
  const topic = new BusyTopic(8, 8);
  await topic.produce(1_000, 1_000);
  const size = topic.messages / topic.batches;
  assert(size > 80, `${size} messages in a batch, where 125 of each partition are under way`);
});

Deno.test("partitions whose broker does not answer delay the others for at most 200 ms", async () => {
  const topic = new BusyTopic();
  topic.dead = 24;
  const longestMs = await topic.produce(10, 190);
  assert(longestMs > 90 && longestMs < 110, `${longestMs} ms beside batches that may come back`);
  await topic.clock.runTo(300);
  const before = topic.messages;
  await topic.clock.runTo(400);
  const count = topic.messages - before;
  assert(count > 200, `${count} messages in 100 ms`);
});
