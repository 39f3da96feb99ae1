/** These tests check the conversion of legacy message sets to record batches. */

import { assert, assertEquals } from "@std/assert";
import { crc32 } from "node:zlib";
import { concatBytes, displayText, utf8, viewOf } from "../../../lib/base/encoding/bytes.ts";
import { type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { recordsOf, validateBatch } from "../../../lib/protocol/batch/batch_reader.ts";
import { compress } from "../../../lib/protocol/batch/compression.ts";
import { batchOfMessageSet, isMessageSet } from "../../../lib/protocol/batch/message_set.ts";
import { throwsWith } from "../../support/refusals.ts";
/** The recorded sets were written by kafka-python 2.0.2. */
import recorded from "./recorded.json" with { type: "json" };

const ARRIVED_MS = 1_800_000_000_000;

for (const { magic, compression, set } of recorded.old) {
  Deno.test(`a set of format ${magic}, compression ${compression}, becomes a batch`, () => {
    assert(isMessageSet(Uint8Array.fromBase64(set)));
    const batch = batchOfMessageSet(Uint8Array.fromBase64(set), ARRIVED_MS);
    assert(!isMessageSet(batch));
    const header = validateBatch(batch);
    assertEquals([header.compression, header.count, header.producerId], [compression, 3, -1]);
    const read = [...recordsOf(batch)];
    assertEquals(read.map(({ key }) => key && displayText(key)), ["key 0", null, "key 2"]);
    assertEquals(read.map(({ value }) => value && displayText(value)), [
      "value 0 ".repeat(20),
      "value 1 ".repeat(20),
      null,
    ]);
    const times = [1_700_000_000_000, 1_700_000_000_050, 1_700_000_009_999];
    const expected = magic === 0 ? times.map(() => ARRIVED_MS) : times;
    assertEquals(read.map(({ timestampMs }) => timestampMs), expected);
  });
}

/** Returns a message of format 0 without a key. */
function message(value: Uint8Array, attributes = 0): Uint8Array {
  const bytes = new Uint8Array(26 + value.length);
  const view = viewOf(bytes);
  view.setInt32(8, bytes.length - 12);
  bytes[17] = attributes;
  view.setInt32(18, -1);
  view.setInt32(22, value.length);
  bytes.set(value, 26);
  return sealed(bytes);
}

function sealed(bytes: Uint8Array): Uint8Array {
  viewOf(bytes).setUint32(12, crc32(bytes.subarray(16)));
  return bytes;
}

function refused(set: Uint8Array, because: string, code: ErrorCode = "invalid_batch"): void {
  throwsWith(code, () => batchOfMessageSet(set, 0), because);
}

Deno.test("a set that is corrupt, truncated or too large is refused with the reason", () => {
  const one = message(utf8("value"));
  assertEquals(validateBatch(batchOfMessageSet(concatBytes([one, one]), 5)).count, 2);
  refused(new Uint8Array(0), "no records");
  refused(one.subarray(0, one.length - 1), "cut off");
  refused(concatBytes([one, one.subarray(0, 5)]), "cut off");
  const changed = one.slice();
  changed[27] ^= 1;
  refused(changed, "checksum");
  const longer = one.slice();
  viewOf(longer).setInt32(22, 6);
  refused(sealed(longer), "overrun");
  const shorter = one.slice();
  viewOf(shorter).setInt32(22, 4);
  refused(sealed(shorter), "disagree");
  const twice = message(compress("gzip", message(compress("gzip", one), 1)), 1);
  refused(twice, "more than once");
  const packed = message(compress("gzip", one), 1);
  assertEquals(validateBatch(batchOfMessageSet(concatBytes([one, packed]), 5)).count, 2);
  refused(concatBytes([packed, packed]), "several compressed messages");
  const large = message(new Uint8Array(limits.largeMessageBytes));
  refused(concatBytes([large, large]), "full", "message_too_large");
});

Deno.test("any corruption of a set gives a batch or a refusal", () => {
  const random = new Prng(31);
  const sets = recorded.old.map(({ set }) => Uint8Array.fromBase64(set));
  for (let run = 0; run < 5_000; run += 1) {
    const set = random.pick(sets).slice();
    set[random.below(random.chance(0.5) ? 40 : set.length)] = random.below(256);
    // With a valid checksum, the corruption reaches the later checks.
    if (random.chance(0.8)) viewOf(set).setUint32(12, crc32(set.subarray(16)));
    try {
      validateBatch(batchOfMessageSet(set, 0));
    } catch (thrown) {
      assert(thrown instanceof TrilogError && thrown.code === "invalid_batch", String(thrown));
    }
  }
});
