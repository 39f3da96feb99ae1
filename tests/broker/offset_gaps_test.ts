/** These tests check reads of the offsets that an unclean recovery has skipped, or that are deleted. */

import { assertEquals } from "@std/assert";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { endOffsetOf } from "../../lib/protocol/batch/batch_reader.ts";
import { BatchReader, FetchService } from "../../lib/broker/fetch/fetching.ts";
import { fetchRanges } from "../../lib/broker/fetch/range_fetching.ts";
import { rangeForDequeue, readableFrom } from "../../lib/broker/fetch/readable_offsets.ts";
import { CompactionWorld } from "./compaction_world.ts";

const GAP_END = 10;
const MESSAGE = [{ key: "a", value: "1" }];

function begin(world: CompactionWorld, producerId: number): (commit: boolean) => void {
  const producer = { producerId, producerEpoch: 0 };
  world.produce(MESSAGE, { ...producer, baseSequence: 0, isTransactional: true });
  return (commit) => {
    const ended = [{ ...producer, decision: { term: 1, index: 1 }, commit }];
    world.command({ kind: "close", ended, beganAt: null });
  };
}

/** Returns a partition with an aborted message, a message at offset 1, and then a gap. */
function partitionWithGap(): CompactionWorld {
  const world = new CompactionWorld();
  begin(world, 7)(false);
  world.produce(MESSAGE);
  world.command({ kind: "advance", offset: GAP_END });
  return world;
}

Deno.test("a fetch of committed messages stops at an open transaction behind a gap", async () => {
  const world = partitionWithGap();
  const end = begin(world, 8);
  const fetch = async (offset: number) => {
    const { batches, endOffset } = await world.fetch(offset, 10_000);
    return [batches.map(endOffsetOf), endOffset];
  };
  assertEquals(await fetch(1), [[2], GAP_END]);
  assertEquals(await fetch(2), [[], GAP_END]);
  const request = { raftGroupId: "g", epoch: 1, ranges: [{ from: 2, to: 20 }], maxBytes: 10_000 };
  const { batches, readTo } = await fetchRanges(world.partition, request, systemClock);
  assertEquals([batches, readTo], [[], GAP_END]);
  end(true);
  assertEquals(await fetch(2), [[GAP_END + 1], GAP_END + 1]);
});

Deno.test("the search for the next message finds none in a gap at the readable end", async () => {
  for (const hasOpenTransaction of [false, true]) {
    const world = partitionWithGap();
    if (hasOpenTransaction) begin(world, 8);
    assertEquals(await readableFrom(world.partition, 2), 0);
    const range = await rangeForDequeue(world.partition, () => Promise.resolve({ next: 2 }));
    assertEquals([range.endOffset, range.missing.at(-1)], [GAP_END, { from: 2, to: GAP_END }]);
  }
});

Deno.test("a waiting fetch gets no open transaction whose first messages are deleted", async () => {
  const world = new CompactionWorld();
  const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0, isTransactional: true };
  world.produce([...MESSAGE, ...MESSAGE], producer);
  const reader = new BatchReader(world.partition, 0, 10_000);
  const fetched = new FetchService(systemClock).readUntilEnough([reader], {
    minBytes: 1,
    maxBytes: 10_000,
    maxWaitMs: 20,
    signal: () => new AbortController().signal,
  });
  world.command({ kind: "delete_before", offset: 1 });
  await fetched;
  assertEquals([reader.batches, reader.failure?.code], [[], "offset_out_of_range"]);
});
