/** These tests check that no reader passes a long aborted transaction in one event-loop turn. */

import { assert, assertEquals } from "@std/assert";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { endOffsetOf } from "../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import { pastAborted } from "../../lib/broker/fetch/aborted_runs.ts";
import { BatchReader, FetchService } from "../../lib/broker/fetch/fetching.ts";
import { readableFrom } from "../../lib/broker/fetch/readable_offsets.ts";
import { encodeCommand } from "../../lib/partition/commands.ts";
import { MESSAGE_BYTES, PartitionWorld } from "./partition_world.ts";

const PRODUCER = { producerId: 2 ** 51, producerEpoch: 0 };
const ABORTED = 160;
const MAX_BYTES = 1024 * 1024;
const HALF_BYTES = ABORTED * MESSAGE_BYTES / 2;

/** Returns a partition with `count` aborted batches and one message behind them. */
function partitionWithAbort(count = ABORTED): PartitionWorld {
  const world = new PartitionWorld();
  world.applier.level = 3;
  for (let baseSequence = 0; baseSequence < count; baseSequence += 1) {
    const builder = new BatchBuilder();
    builder.add(null, new Uint8Array(MESSAGE_BYTES), 1_000);
    world.appendBatch(builder.finish({ ...PRODUCER, baseSequence, isTransactional: true }));
  }
  const ended = [{ ...PRODUCER, decision: { term: 1, index: 1 }, commit: false }];
  world.appendBatch(encodeCommand({ kind: "close", ended, beganAt: null }));
  world.append(1_000);
  return world;
}

Deno.test("a long aborted transaction is passed in several fetches", async () => {
  const world = partitionWithAbort();
  for (let offset = 0; offset <= ABORTED;) {
    world.readBytes = 0;
    offset = endOffsetOf((await world.fetch(offset, MAX_BYTES)).batches.at(-1)!);
    assert(world.readBytes < HALF_BYTES, `one fetch read ${world.readBytes} bytes`);
  }
});

Deno.test("the partitions of a fetch share the limit on aborted bytes, which ends its wait", async () => {
  const world = partitionWithAbort(4);
  const readers = Array.from({ length: 40 }, () => new BatchReader(world.partition, 0, MAX_BYTES));
  const signal = () => {
    throw new Error("the fetch waits");
  };
  const maxBytes = 40 * MAX_BYTES;
  const fetchLimits = { minBytes: maxBytes, maxBytes, maxWaitMs: 60_000, signal };
  await new FetchService(systemClock).readUntilEnough(readers, fetchLimits);
  assert(world.readBytes < HALF_BYTES, `one fetch read ${world.readBytes} bytes`);
});

Deno.test("the search for the next message yields to the event loop", async () => {
  const world = partitionWithAbort();
  const readable = readableFrom(world.partition, 0);
  assert(world.readBytes < HALF_BYTES, `one turn read ${world.readBytes} bytes`);
  assertEquals(await readable, 1);
});

Deno.test("an aborted transaction is no lag, and a long one is passed in several calls", () => {
  const world = partitionWithAbort();
  let offset = 0;
  for (let calls = 0; calls < ABORTED; calls += 1) {
    world.readBytes = 0;
    offset = pastAborted(world.partition, 0);
    assert(world.readBytes < HALF_BYTES, `one call read ${world.readBytes} bytes`);
  }
  assertEquals([offset, world.readBytes], [ABORTED, 0]);
  assertEquals(pastAborted(world.partition, ABORTED), ABORTED);
  assertEquals(pastAborted(partitionWithAbort(2).partition, 1), 2);
});
