/**
 * These tests check searches by timestamp in readable and unreadable logs, and the size limit of
 * offset metadata.
 */

import { assert, assertEquals } from "@std/assert";
import { viewOf } from "../../lib/base/encoding/bytes.ts";
import { limits } from "../../lib/base/limits.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { field, writeInt64 } from "../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import { instantOffsets } from "./instant_offsets.ts";
import { commitKafkaOffset } from "../../lib/coordinator/consumer_groups/offset_service.ts";
import { listOffsets } from "../../lib/broker/fetch/offsets.ts";
import { rejectsWith } from "../support/refusals.ts";
import { MESSAGE_BYTES, PartitionWorld } from "./partition_world.ts";
import { forwardedOffsets } from "../../lib/broker/links/offset_forwarding.ts";

async function offsetAt({ partition }: PartitionWorld, timeMs: number): Promise<number> {
  const request = { raftGroupId: "g", epoch: 1, at: "time", timeMs } as const;
  return (await listOffsets(partition, request)).offset;
}

Deno.test("a search for the timestamp of a deleted message does not read the whole log", async () => {
  const world = new PartitionWorld();
  world.append(9_000);
  for (let message = 1; message < 100; message += 1) world.append(1_000 + message);
  world.applier.command({ kind: "trim", index: 2 });
  assertEquals(await offsetAt(world, 5_000), 100);
  assertEquals(await offsetAt(world, 1_090), 90);
  assert(world.readBytes < 20 * MESSAGE_BYTES, `${world.readBytes} bytes`);
});

Deno.test("a search by timestamp fails if the leader's full disk lacks the messages", async () => {
  const world = new PartitionWorld();
  for (let message = 0; message < 10; message += 1) world.append(1_000 + message);
  world.writtenTo = 6;
  assertEquals(await offsetAt(world, 1_003), 3);
  await rejectsWith("unavailable", () => offsetAt(world, 1_007));
  world.writtenTo = Infinity;
  assertEquals(await offsetAt(world, 1_007), 7);
});

Deno.test("attack: small compressed batches with a false late timestamp make a search block the process", async () => {
  const world = new PartitionWorld();
  const builder = new BatchBuilder();
  builder.add(null, new Uint8Array(MESSAGE_BYTES), 1_000);
  const batch = builder.finish({ compression: "gzip" });
  writeInt64(viewOf(batch), field.maxTimestamp, 9_000);
  for (let count = 0; count < 100; count += 1) world.appendBatch(batch);
  let isOver = false;
  const found = offsetAt(world, 5_000).finally(() => isOver = true);
  let turns = 0;
  for (; !isOver; turns += 1) await new Promise<void>((resolve) => systemClock.nextTurn(resolve));
  assertEquals(await found, 100);
  assert(turns > 10, `${turns} turns for 100 mebibytes`);
});

Deno.test("attack: a client fills the state of a partition with offset metadata", async () => {
  const kept = forwardedOffsets(
    instantOffsets,
    new PartitionWorld().partition,
  );
  const keep = (bytes: number) => {
    const position = {
      raftGroupId: "g",
      epoch: 1,
      group: "group",
      born: 1,
      generation: 1,
      offset: 0,
    };
    const remarks = { metadata: "m".repeat(bytes), leaderEpoch: null };
    return commitKafkaOffset(kept, { ...position, ...remarks, member: "" });
  };
  assertEquals(await keep(limits.offsetMetadataBytes), { offset: 0 });
  await rejectsWith("invalid_argument", () => keep(limits.offsetMetadataBytes + 1));
});
