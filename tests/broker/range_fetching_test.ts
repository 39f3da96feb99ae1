/**
 * These tests check a coordinator's reads of offset ranges, from a broker of this release and from
 * one that has only `broker.fetch`.
 */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { Prng } from "../../lib/base/prng.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { recordsOf, validateStored } from "../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder, type FinishOptions } from "../../lib/protocol/batch/batch_writer.ts";
import { selectRecords } from "../../lib/protocol/batch/record_selection.ts";
import { fetchRanges } from "../../lib/broker/fetch/range_fetching.ts";
import { QueueMessages } from "../../lib/coordinator/jobs/service/queue_messages.ts";
import { MessageCache } from "../../lib/coordinator/jobs/dispatch/message_cache.ts";
import { encodeCommand } from "../../lib/partition/commands.ts";
import { entriesOfLarge } from "../../lib/partition/pieces.ts";
import { fetchMethod, MAX_FETCHED_RANGES } from "../../lib/protocol/mod.ts";
import { rejectsWith } from "../support/refusals.ts";
import { PartitionWorld } from "./partition_world.ts";

type Ranges = { from: number; to: number }[];
const MIB = 1024 * 1024;
const PARTITION = { topic: "t", partition: 0, raftGroupId: "g" };

class RangeWorld extends PartitionWorld {
  /** The value of each offset, or null if it has no committed message. */
  readonly values: (string | null)[] = [];
  logBytes = 0;
  sentBytes = 0;

  constructor() {
    super();
    this.applier.level = 3;
  }

  send(count: number, options: FinishOptions = {}, valueBytes = 100): void {
    const builder = new BatchBuilder();
    for (let at = 0; at < count; at += 1) {
      const value = String(this.values.length).padEnd(valueBytes);
      this.values.push(options.isTransactional ? null : value);
      builder.add(null, utf8(value), 1_000 + at);
    }
    const batch = builder.finish(options);
    this.logBytes += batch.length;
    const entries = builder.isLarge ? entriesOfLarge({ kind: "batch", batch }) : [batch];
    for (const entry of entries) this.appendBatch(entry);
  }

  sendAborted(count: number): void {
    const producer = { producerId: 2 ** 51 + this.values.length, producerEpoch: 0 };
    this.send(count, { ...producer, baseSequence: 0, isTransactional: true });
    const ended = [{ ...producer, decision: { term: 1, index: 1 }, commit: false }];
    this.appendBatch(encodeCommand({ kind: "close", ended, beganAt: null }));
  }

  /** Returns a cache with the result of one read. */
  async read(ranges: Ranges, maxBytes = 16 * MIB): Promise<MessageCache> {
    const messages = new QueueMessages({
      clock: systemClock,
      offset: () => Promise.resolve(this.partition.startOffset),
      partitionRequest: async (_topic, _partition, method, request) => {
        const response = method === fetchMethod
          ? await this.fetch(request.offset, request.maxBytes)
          : await fetchRanges(this.partition, request, systemClock);
        for (const { length } of response.batches) this.sentBytes += length;
        return response;
      },
    });
    const cache = new MessageCache();
    cache.addRanges(ranges, await messages.readRanges(PARTITION, ranges, maxBytes));
    return cache;
  }
}

function randomRanges(random: Prng, end: number, maxGap: number, maxLength: number): Ranges {
  const ranges = [];
  for (let from = random.below(maxGap); from < end; from += random.below(maxGap)) {
    ranges.push({ from, to: from = Math.min(end, from + 1 + random.below(maxLength)) });
  }
  return ranges;
}

function textAt(cache: MessageCache, offset: number): string | null {
  const found = cache.find(offset);
  return found === null || typeof found === "string"
    ? found
    : new TextDecoder().decode(found.value);
}

Deno.test("a read of ranges tells messages from deleted, absent and unread offsets", async () => {
  for (let seed = 1; seed <= 30; seed += 1) {
    const random = new Prng(seed);
    const world = new RangeWorld();
    for (let batch = 0; batch < 20; batch += 1) {
      const count = random.pick([1, 1, 5, 60]);
      if (random.chance(0.2)) world.sendAborted(count);
      else world.send(count, { compression: random.pick(["none", "none", "lz4"]) });
    }
    const startOffset = random.below(40);
    world.appendBatch(encodeCommand({ kind: "delete_before", offset: startOffset }));
    const ranges = randomRanges(random, world.values.length, 20, random.pick([1, 80]));
    const maxBytes = random.pick([1, 2_000, MIB]);
    const cache = await world.read(ranges, maxBytes);
    assert(cache.has(ranges[0].from), `seed ${seed}`);
    for (const [offset, value] of world.values.entries()) {
      const isWanted = ranges.some(({ from, to }) => from <= offset && offset < to);
      if (maxBytes < MIB && !cache.has(offset)) continue;
      const expected = !isWanted ? null : offset < startOffset ? "lose" : value ?? "pass";
      assertEquals(textAt(cache, offset), expected, `seed ${seed}, offset ${offset}`);
    }
  }
});

Deno.test("a broker reads each batch once, and sends only the requested messages", async () => {
  const world = new RangeWorld();
  for (let batch = 0; batch < 20; batch += 1) world.send(500);
  const ranges = randomRanges(new Prng(1), world.values.length, 100, 1);
  const cache = await world.read(ranges);
  assert(ranges.every(({ from }) => textAt(cache, from) === world.values[from]));
  assertEquals(world.readBytes, world.logBytes);
  assert(world.sentBytes < 150 * ranges.length, `${world.sentBytes} bytes were sent`);
  world.readBytes = 0;
  await world.read([{ from: 700, to: 701 }, { from: 5_000, to: 5_002 }]);
  assertEquals(world.readBytes, world.logBytes / 10);
});

Deno.test("ranges that do not fit into one request are not taken for absent", async () => {
  const world = new RangeWorld();
  world.send(2 * MAX_FETCHED_RANGES + 10, {}, 8);
  const ranges = Array.from(
    { length: MAX_FETCHED_RANGES + 5 },
    (_, at) => ({ from: 2 * at, to: 2 * at + 1 }),
  );
  const cache = await world.read(ranges);
  assert(ranges.every(({ from }) => textAt(cache, from) === world.values[from]));
});

Deno.test("a large message is read with a plain fetch, between the others", async () => {
  const world = new RangeWorld();
  world.send(3);
  world.send(1, {}, 2 * MIB);
  world.send(3);
  const cache = await world.read([{ from: 2, to: 5 }]);
  for (const offset of [2, 3, 4]) assert(textAt(cache, offset) === world.values[offset]);
});

Deno.test("a message that the leader cannot read yet is not taken for absent", async () => {
  const world = new RangeWorld();
  for (const count of [2, 2]) world.send(count);
  await rejectsWith("unavailable", () => world.read([{ from: 4, to: 5 }]));
  world.writtenTo = 2;
  await rejectsWith("unavailable", () => world.read([{ from: 3, to: 4 }]));
});

Deno.test("a broker refuses ranges that are empty, unsorted or too many", async () => {
  const { partition } = new RangeWorld();
  const many = Array.from({ length: MAX_FETCHED_RANGES + 1 }, (_, at) => [at, at + 1]);
  for (const pairs of [[[1, 1]], [[0, 3], [2, 4]], many]) {
    const request = { ranges: pairs.map(([from, to]) => ({ from, to })), maxBytes: 1 };
    await rejectsWith("invalid_argument", () => fetchRanges(partition, request, systemClock));
  }
});

Deno.test("records are selected by their offsets from a compacted batch", () => {
  const builder = new BatchBuilder();
  for (const delta of [1, 4, 5, 9]) builder.add(null, utf8(`v${delta}`), 1_000 + delta, [], delta);
  const batch = builder.finish({ offsets: 12 });
  const selected = selectRecords(batch, [{ from: 2, to: 5 }, { from: 9, to: 10 }]);
  validateStored(selected);
  assertEquals([...recordsOf(selected)], [...recordsOf(batch)].filter((_, at) => at % 2 === 1));
  assertEquals(selectRecords(batch, [{ from: 2, to: 4 }]), null);
});
