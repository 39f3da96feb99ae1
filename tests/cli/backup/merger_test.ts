/** These tests check that merging batches changes no message, and hides no damage. */

import { assert, assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { type Part, readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { BatchMerger, MERGED_BYTES } from "../../../lib/cli/backup/batch_merger.ts";
import { checkRestorable } from "../../../lib/cli/backup/restore_plan.ts";
import { emptyBatch, patchBaseOffset } from "../../../lib/protocol/batch/batch_header.ts";
import { recordsOf, validateStored } from "../../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { deleteTopicMethod } from "../../../lib/protocol/mod.ts";
import { beforeRequests, ONE_SERVER, World } from "../../support/backup_world.ts";
import { throwsWith } from "../../support/refusals.ts";
import { backupFile, batchPart, partitionPart, topicPart } from "./files.ts";
import { batchesOf } from "./streams.ts";

function merged(parts: readonly Part[]): Part[] {
  const result: Part[] = [];
  const merger = new BatchMerger((part) => result.push(part), MERGED_BYTES);
  for (const part of [...parts, { kind: "end", topics: 0, messages: 0 } as const]) merger.add(part);
  return result.slice(0, -1);
}

function randomBatch(random: Prng, offset: number, isExtreme: boolean): Uint8Array {
  if (random.chance(0.1)) return emptyBatch(offset, offset + random.pick([1, 3, 2_000]), 1);
  const times = isExtreme ? [-1, 0, 2 ** 48, -limits.timestampMs, limits.timestampMs] : [1.8e12];
  const timestampMs = random.pick(times);
  const bytesOf = () =>
    random.chance(0.3)
      ? null
      : Uint8Array.from({ length: random.pick([0, 1, 40, 700]) }, () => random.below(256));
  const builder = new BatchBuilder();
  const isTiny = random.chance(0.03);
  let delta = 0;
  for (let left = isTiny ? 240 : random.between(1, 3); left > 0; left -= 1) {
    delta += random.chance(0.1) ? 2 : 0;
    const headers = !isTiny && random.chance(0.3) ? [{ key: "h", value: bytesOf() }] : [];
    const [key, value] = isTiny ? [null, null] : [bytesOf(), bytesOf()];
    builder.add(
      key,
      value,
      timestampMs - Math.sign(timestampMs) * random.below(60),
      headers,
      delta++,
    );
  }
  const compression = random.chance(0.03) ? "gzip" : "none";
  const batch = builder.finish({ compression, offsets: delta + random.pick([0, 0, 2]) });
  patchBaseOffset(batch, offset, 1);
  return batch;
}

/** Returns the valid records, and the ranges of offsets that the batches cover. */
function contentOf(parts: readonly Part[]) {
  const [records, ranges] = [[], []];
  for (const { topic, partition, bytes } of parts) {
    const { baseOffset, offsets, count, maxTimestampMs } = validateStored(bytes);
    const own = [...recordsOf(bytes)].map((record) => ({ topic, partition, ...record }));
    if (count > 0) assertEquals(maxTimestampMs, Math.max(...own.map((one) => one.timestampMs)));
    records.push(...own);
    const [label, last] = [`${topic}/${partition}`, ranges.at(-1)];
    if (last?.label === label && last.to === baseOffset) last.to += offsets;
    else ranges.push({ label, from: baseOffset, to: baseOffset + offsets });
  }
  return { records, ranges };
}

Deno.test("merged batches have the same records and cover the same offsets", () => {
  for (let seed = 1; seed <= 12; seed += 1) {
    const random = new Prng(seed);
    let [topic, partition, offset] = ["a", 0, random.pick([0, 2 ** 40])];
    const parts = Array.from({ length: 200 }, (): Part => {
      if (random.chance(0.02)) offset += random.between(1, 5);
      if (random.chance(0.01)) topic += "a";
      if (random.chance(0.01)) partition += 1;
      const bytes = randomBatch(random, offset, seed % 2 === 0);
      offset += validateStored(bytes).offsets;
      return { kind: "batch", topic, partition, bytes };
    });
    const result = merged(parts);
    assertEquals(contentOf(result), contentOf(parts), `seed ${seed}`);
    assert(result.length < 0.8 * parts.length, `seed ${seed} leaves ${result.length} batches`);
  }
});

Deno.test("merged batches stay small, and stay the same after retention has deleted earlier ones", () => {
  const parts = Array.from({ length: 3_000 }, (_, at) => batchPart("t", at, "x".repeat(50)));
  const [whole, later] = [parts, parts.slice(100)].map(merged);
  assertEquals(whole.length, 12);
  assert(whole.every(({ bytes }) => bytes.length < MERGED_BYTES + 100));
  assertEquals(later.slice(-8), whole.slice(-8));
});

Deno.test("a damaged batch gets no new checksum", () => {
  const part = batchPart("t", 0, "value");
  part.bytes[part.bytes.length - 2] ^= 1;
  throwsWith("invalid_batch", () => merged([part]), "its checksum is wrong");
});

Deno.test("a backup merges batches, and keeps what it has copied of a topic that is deleted", async () => {
  const world = await World.start(1, ONE_SERVER);
  await world.createTopic("t");
  await world.produce("t", "a", "b", "c", "d");
  assertEquals(batchesOf(await world.backUp()).length, 1);
  const backup = world.startBackup({ limits: { fetchBytes: 1 } });
  let fetches = 0;
  beforeRequests(backup, async (method) => {
    if (method !== "broker.backup_fetch" || ++fetches !== 3) return;
    const request = { requestId: world.client.newRequestId(), name: "t" };
    await world.client.managers.request(deleteTopicMethod, request, 5_000);
    await new Promise((resolve) => backup.clock.after(3_000, resolve));
  });
  assertEquals(await world.settle(backup.done), { topics: 1, messages: 2 });
  assertEquals(backup.warnings, ["topic t was deleted before it was copied completely"]);
  assertEquals([...readBackup(backup.file)].at(-1).messages, 2);
});

Deno.test("the check of a file reads its batches once", () => {
  const batches = Array.from({ length: 30 }, (_, at) => batchPart("t", at, "x".repeat(100_000)));
  const bytes = Deno.readFileSync(
    backupFile(topicPart("t"), ...batches, partitionPart("t", 0, 30)),
  );
  let readBytes = 0;
  const readAt = (position: number, into: Uint8Array) => {
    const piece = bytes.subarray(position, position + into.length);
    into.set(piece);
    readBytes += piece.length;
    return piece.length || null;
  };
  const file = { open: () => ({ readAt, [Symbol.dispose]() {} }), toString: () => "file" };
  assertEquals(checkRestorable(file).messages, 30);
  assert(readBytes < bytes.length + 1_000, `${readBytes} of ${bytes.length} bytes`);
});
