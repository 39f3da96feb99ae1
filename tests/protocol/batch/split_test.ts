/** These tests check the splitting of large compressed batches. */

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { displayText, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { recordsOf, validateBatch } from "../../../lib/protocol/batch/batch_reader.ts";
import { isSplittable, splitBatch } from "../../../lib/protocol/batch/split.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { largeBatch, lineOf } from "./large_batch.ts";

const COUNT = 4_000;

/** Returns a yield function that counts its calls and rejects after `maxCalls` of them. */
function counted(maxCalls = Infinity) {
  const pauses = { count: 0 };
  const left = new TrilogError("connection_closed", "left");
  return {
    pauses,
    pause: () => ++pauses.count > maxCalls ? Promise.reject(left) : Promise.resolve(),
  };
}

for (const compression of ["gzip", "zstd"] as const) {
  Deno.test(`a large batch is split into small ones with the same messages, ${compression}`, async () => {
    const batch = largeBatch(COUNT, compression);
    assertThrows(() => validateBatch(batch), TrilogError, "when unpacked");
    assert(isSplittable(batch));
    const { pauses, pause } = counted();
    const parts = await splitBatch(batch, pause);
    let next = 0;
    for (const part of parts) {
      const header = validateBatch(part);
      assertEquals([header.compression, header.producerId], [compression, -1]);
      assertEquals(header.maxTimestampMs, 1_700_000_000_000 + next + header.count - 1);
      for (const { offset, key, value, timestampMs, headers } of recordsOf(part)) {
        const at = next + offset;
        assertEquals(displayText(value!), lineOf(at));
        assertEquals([displayText(key!), timestampMs], [`key ${at}`, 1_700_000_000_000 + at]);
        assertEquals(headers, [{ key: "number", value: utf8(String(at)) }]);
      }
      next += header.count;
    }
    assertEquals(next, COUNT);
    assert(pauses.count >= 2 * parts.length - 2, "the event loop goes on in between");
  });

  Deno.test(`a split stops if its yield function rejects or the batch is invalid, ${compression}`, async () => {
    const { pauses, pause } = counted(3);
    await rejectsWith(
      "connection_closed",
      () => splitBatch(largeBatch(COUNT, compression), pause),
    );
    assertEquals(pauses.count, 4);
    const long = (bytes: number) => () => "x".repeat(bytes);
    const refusals: [Uint8Array, string][] = [
      [largeBatch(20, compression, -1, long(1_000_000)), "when unpacked"],
      [largeBatch(2, compression, -1, long(limits.messageBytes + 1)), "a message is larger"],
      [largeBatch(COUNT, compression).fill(1, 100, 200), "cannot be decompressed"],
    ];
    for (const [batch, because] of refusals) {
      await assertRejects(() => splitBatch(batch, counted().pause), TrilogError, because);
    }
  });
}

Deno.test("batches of idempotent producers, and snappy or lz4 batches, are not split", () => {
  assert(!isSplittable(largeBatch(10, "gzip", 7)));
  for (const compression of ["none", "snappy", "lz4"] as const) {
    assert(!isSplittable(largeBatch(10, compression)));
  }
});
