/** These tests check producers whose state the partition has discarded. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import type { TrilogError } from "../../lib/base/errors.ts";
import { limits } from "../../lib/base/limits.ts";
import { Producer } from "../../lib/client/producer/producer.ts";
import { FakePartition, numbered, prepared, produceAll } from "./producer_world.ts";

/** Returns a producer that has sent one message and that the partition has since forgotten. */
async function forgottenProducer(partition: FakePartition): Promise<Producer> {
  const { producer } = await prepared({ deliveryMs: 240_000 }, partition);
  producer.enqueue("t", { value: utf8("first") }, () => {});
  await partition.settle(producer.flush());
  partition.aheadMs += limits.producerMemoryMs + 60_000;
  await produceAll(partition, ["other"]);
  assertEquals(partition.applier.machine.describe().producers, 1);
  return producer;
}

Deno.test("a forgotten producer continues under a new producer id, and none of its sends fails", async () => {
  const partition = new FakePartition();
  const producer = await forgottenProducer(partition);
  const errors: (TrilogError | null)[] = [];
  for (const text of numbered(20)) {
    producer.enqueue("t", { value: utf8(text) }, (error) => errors.push(error));
    await partition.clock.run(1);
  }
  await partition.settle(producer.stop());
  assertEquals(errors, Array(20).fill(null));
  assertEquals(partition.log, ["first", "other", ...numbered(20)]);
});

Deno.test("a producer continues after a recovery that lost its last messages", async () => {
  const { partition, producer } = await prepared();
  const errors: (TrilogError | null)[] = [];
  const send = async (text: string) => {
    producer.enqueue("t", { value: utf8(text) }, (error) => errors.push(error));
    await partition.settle(producer.flush());
  };
  await send("kept");
  const survivor = partition.applier.machine.snapshot();
  await send("lost");
  partition.applier.machine.restore(survivor);
  await send("next");
  assertEquals([errors, partition.applier.machine.endOffset], [[null, null, null], 2]);
});

Deno.test("a forgotten producer stores nothing twice when requests and responses are lost", async () => {
  for (let seed = 1; seed <= 20; seed += 1) {
    const partition = new FakePartition(seed);
    const producer = await forgottenProducer(partition);
    partition.loss = 0.3;
    const texts = numbered(30);
    const codes: (string | undefined)[] = [];
    for (const [at, text] of texts.entries()) {
      producer.enqueue("t", { value: utf8(text) }, (error) => codes[at] = error?.code);
      await partition.clock.run(2);
    }
    await partition.settle(producer.stop());
    const stored = partition.log.slice(2);
    assertEquals(stored, [...new Set(stored)], `seed ${seed}: nothing twice`);
    assertEquals(stored, texts.filter((text) => stored.includes(text)), `seed ${seed}: in order`);
    for (const [at, text] of texts.entries()) {
      const code = codes[at];
      if (code === undefined) assert(stored.includes(text), `seed ${seed}: ${text} is stored`);
      else assertEquals(code, "outcome_unknown", `seed ${seed}`);
    }
  }
});

Deno.test("a retry of a first batch ends before the partition may have forgotten the producer", async () => {
  const partition = new FakePartition();
  partition.loss = 1;
  const startMs = partition.clock.nowMs;
  const results = await produceAll(partition, numbered(1), { deliveryMs: 24 * 3_600_000 });
  assertEquals(results[0].error?.code, "outcome_unknown");
  assert(partition.clock.nowMs - startMs < limits.minProducerMemoryMs);
});
