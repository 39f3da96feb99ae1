/** These tests check which partition the producer chooses for each message. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { partitionOfKey } from "../../lib/protocol/batch/murmur2.ts";
import { Partitioner } from "../../lib/client/producer/partitioner.ts";

Deno.test("a key always goes to the same partition, the one that Kafka chooses", () => {
  const partitioner = new Partitioner(new Prng(1));
  for (let key = 0; key < 100; key += 1) {
    const bytes = utf8(`key-${key}`);
    assertEquals(partitioner.choose("logs", 7, bytes), partitionOfKey(bytes, 7));
  }
});

Deno.test("messages without a key stay on a partition until its batch is ready", () => {
  const partitioner = new Partitioner(new Prng(1));
  const first = partitioner.choose("logs", 3, null);
  for (let message = 1; message < 8; message += 1) {
    assertEquals(partitioner.choose("logs", 3, null), first);
  }
  partitioner.batchReady("logs", first, 3);
  assertEquals(partitioner.choose("logs", 3, null), (first + 1) % 3);
  partitioner.batchReady("logs", first, 3);
  assertEquals(partitioner.choose("logs", 3, null), (first + 1) % 3, "another's batch");
});

Deno.test("twenty messages without a key reach several partitions, thousands fill batches", () => {
  const partitioner = new Partitioner(new Prng(1));
  const choices = Array.from({ length: 5_000 }, () => partitioner.choose("logs", 4, null));
  assertEquals(new Set(choices.slice(0, 20)).size, 2);
  const changes = choices.filter((partition, at) => at > 0 && partition !== choices[at - 1]);
  assertEquals(changes.length, 9);
});

Deno.test("closing batches in turn visits every partition equally", () => {
  const partitioner = new Partitioner(new Prng(2));
  const visits = [0, 0, 0, 0, 0];
  for (let batch = 0; batch < 50; batch += 1) {
    const chosen = partitioner.choose("logs", 5, null);
    visits[chosen] += 1;
    partitioner.batchReady("logs", chosen, 5);
  }
  assertEquals(visits, [10, 10, 10, 10, 10]);
});

Deno.test("producers do not all start on the same partition, and each topic has its own rotation", () => {
  const starts = new Set<number>();
  for (let seed = 0; seed < 40; seed += 1) {
    starts.add(new Partitioner(new Prng(seed)).choose("logs", 4, null));
  }
  assertEquals(starts.size, 4);
  const partitioner = new Partitioner(new Prng(3));
  assert(partitioner.choose("wide", 1000, null) < 1000);
  assertEquals(partitioner.choose("narrow", 1, null), 0);
});
