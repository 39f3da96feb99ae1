/** Looking up a time in a partition whose log can be read, or not. */

import { assert, assertEquals } from "@std/assert";
import { viewOf } from "../../../lib/base/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import { field, writeInt64 } from "../../../lib/queue/batch/batch_header.ts";
import { BatchBuilder } from "../../../lib/queue/batch/batch_writer.ts";
import { keepOffset } from "../../../lib/queue/broker/group_offsets.ts";
import { listOffsets } from "../../../lib/queue/broker/offsets.ts";
import { Positions } from "../../../lib/queue/broker/positions.ts";
import { rejectsWith } from "../../refusals.ts";
import { MESSAGE_BYTES, PartitionWorld } from "./partition_world.ts";

async function at({ partition }: PartitionWorld, timeMs: number): Promise<number> {
  const request = { groupId: "g", epoch: 1, at: "time", timeMs } as const;
  return (await listOffsets(partition, request)).offset;
}

Deno.test("a time that only a dropped message had is looked for without reading the whole log", async () => {
  const world = new PartitionWorld();
  world.append(9_000);
  for (let message = 1; message < 100; message += 1) world.append(1_000 + message);
  world.applier.command({ kind: "trim", index: 2 });
  assertEquals(await at(world, 5_000), 100);
  assertEquals(await at(world, 1_090), 90);
  assert(world.readBytes < 20 * MESSAGE_BYTES, `${world.readBytes} bytes`);
});

Deno.test("a time is not looked up among messages that the leader's full disk does not have", async () => {
  const world = new PartitionWorld();
  for (let message = 0; message < 10; message += 1) world.append(1_000 + message);
  world.writtenTo = 6;
  assertEquals(await at(world, 1_003), 3);
  await rejectsWith("unavailable", () => at(world, 1_007));
  world.writtenTo = Infinity;
  assertEquals(await at(world, 1_007), 7);
});

Deno.test("attack: small compressed batches that claim a late time keep a search busy without a pause", async () => {
  const world = new PartitionWorld();
  const builder = new BatchBuilder();
  builder.add(null, new Uint8Array(MESSAGE_BYTES), 1_000);
  const batch = builder.finish({ compression: "gzip" });
  writeInt64(viewOf(batch), field.maxTimestamp, 9_000);
  for (let count = 0; count < 100; count += 1) world.appendBatch(batch);
  let isOver = false;
  const found = at(world, 5_000).finally(() => isOver = true);
  let turns = 0;
  for (; !isOver; turns += 1) await new Promise<void>((resolve) => systemClock.nextTurn(resolve));
  assertEquals(await found, 100);
  assert(turns > 10, `${turns} turns for 100 mebibytes`);
});

Deno.test("attack: a client fills the state of a partition with remarks on offsets", async () => {
  const kept = new Positions(null, () => 1).in(new PartitionWorld().partition);
  const keep = (bytes: number) => {
    const position = { groupId: "g", epoch: 1, group: "group", born: 1, generation: 1, offset: 0 };
    const remarks = { metadata: "m".repeat(bytes), leaderEpoch: null };
    return keepOffset(kept, { ...position, ...remarks, member: "" });
  };
  assertEquals(await keep(limits.offsetMetadataBytes), { offset: 0 });
  await rejectsWith("invalid_argument", () => keep(limits.offsetMetadataBytes + 1));
});
