/** These tests check the conversion of reruns into copies with generated batches. */

import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import { concatBytes, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { BATCH_HEADER_BYTES } from "../../../lib/protocol/batch/batch_header.ts";
import { openRecords, validateBatch } from "../../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { compressions } from "../../../lib/protocol/batch/compression.ts";
import { RerunCopier } from "../../../lib/broker/produce/rerun_copies.ts";

const SEEDS = 200;
const ONLY = "trilog-only-group";
const COPY = "trilog-copy-group";

const header = (key, text) => ({ key, value: text === null ? null : utf8(text) });
const RESERVATION = header(ONLY, "pay/pay");
const RERUN_ID = header("trilog-id", "a~rerun-x");
/** None of these headers replaces one of the two that make a rerun. */
const NEAR_MISSES = [
  ...[header(ONLY, "payments/pay"), header(ONLY, null), header(COPY, "pay/pay")],
  ...[header(`${ONLY}s`, "pay/pay"), header(`\uFEFF${ONLY}`, "pay/pay"), header("note", ONLY)],
  ...[header("trilog-id", "a"), header("trilog-id", "a~rerun-"), header("trilog-id", null)],
  ...[header("", ""), header("é".repeat(100), "x".repeat(200))],
];

function bytesFrom(prng) {
  const noise = Uint8Array.from({ length: prng.below(300) }, () => prng.below(256));
  return prng.pick([null, noise, noise, utf8(ONLY.repeat(prng.below(20)))]);
}

function messageFrom(prng) {
  const marks = [RESERVATION, RESERVATION, RERUN_ID].filter(() => prng.chance(0.5));
  const others = NEAR_MISSES.filter(() => prng.chance(0.1));
  return {
    key: bytesFrom(prng),
    value: bytesFrom(prng),
    timestampMs: prng.below(1_000_000),
    headers: prng.shuffled([...marks, ...others]),
    isRerun: marks.includes(RESERVATION) && marks.includes(RERUN_ID),
  };
}

function copyOf(message) {
  if (!message.isRerun) return message;
  const headers = message.headers.map((one) => one.key === ONLY ? { ...one, key: COPY } : one);
  return { ...message, headers };
}

function batchOf(messages, options) {
  const builder = new BatchBuilder();
  for (const { key, value, timestampMs, headers } of messages) {
    builder.add(key, value, timestampMs, headers);
  }
  return builder.finish(options);
}

/** Returns what a batch holds however it is compressed. Throws if its checksum is wrong. */
function contentOf(batch) {
  const header = validateBatch(batch);
  const { bytes, at, end } = openRecords(batch, header);
  const records = concatBytes([bytes.subarray(at, end)]);
  return { ...header, crc: null, sizeBytes: null, compression: null, records };
}

Deno.test("a converted batch is valid, and differs only in the reserving headers of its reruns", async () => {
  const copier = new RerunCopier("pay");
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const prng = new Prng(seed);
    const messages = Array.from({ length: 1 + prng.below(5) }, () => messageFrom(prng));
    const options = {
      compression: prng.pick(compressions),
      producerId: prng.below(1_000),
      producerEpoch: prng.below(10),
      baseSequence: prng.below(1_000),
      isTransactional: prng.chance(0.3),
    };
    const batch = batchOf(messages, options);
    const sent = batch.slice();
    const expected = contentOf(batchOf(messages.map(copyOf), options));
    const label = `seed ${seed}`;
    const small = copier.convert(batch);
    for (const copy of [small, await copier.convertLarge(batch, () => Promise.resolve())]) {
      assertEquals(contentOf(copy), expected, label);
      assert(copy.length <= BATCH_HEADER_BYTES + expected.records.length, label);
    }
    assertEquals(batch, sent, label);
    if (!messages.some(({ isRerun }) => isRerun)) assertStrictEquals(small, batch, label);
  }
});

Deno.test("a header of a rerun keeps a name that is not valid UTF-8", () => {
  // The varints give the number of headers, and the length of each name and value.
  const part = (bytes) => [2 * bytes.length, ...bytes];
  const named = (name) => {
    const parts = [[0xff], [], utf8(name), RESERVATION.value, utf8(RERUN_ID.key), RERUN_ID.value];
    const headers = Uint8Array.of(2 * 3, ...parts.flatMap(part));
    return batchOf([{ key: null, value: null, timestampMs: 7, headers }]);
  };
  assertEquals(new RerunCopier("pay").convert(named(ONLY)), named(COPY));
});
