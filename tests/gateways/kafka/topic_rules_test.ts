/** These tests check how a topic's size and timestamp settings apply to batches. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { recordsOf, validateBatch } from "../../../lib/protocol/batch/batch_reader.ts";
import {
  applyTopicSettings,
  TimestampsRefused,
} from "../../../lib/gateways/kafka/produce/topic_rules.ts";
import { batchWith } from "../../protocol/batch/support.ts";

const NOW_MS = 1_700_000_000_000;

function batchAt(...timesMs: number[]): Uint8Array {
  return batchWith(timesMs.map((timestampMs) => ({ value: new Uint8Array(3), timestampMs })));
}

/** Applies the given topic settings to a batch. */
function applySettings(settings: Readonly<Record<string, string>>, batch: Uint8Array) {
  return applyTopicSettings(
    (name) => settings[name] ?? null,
    "t",
    batch,
    NOW_MS,
  );
}

Deno.test("a topic without these settings accepts every batch unchanged", () => {
  const batch = batchAt(1, NOW_MS + 1e12);
  const before = batch.slice();
  assertEquals(applySettings({}, batch), { batch: before, logAppendTimeMs: -1, rule: null });
});

Deno.test("a topic refuses a batch that is too large, too old or too far in the future", () => {
  const batch = batchAt(NOW_MS);
  assertThrows(
    () => applySettings({ "max.message.bytes": "10" }, batch),
    Error,
    "max.message.bytes is 10",
  );
  const bounds = {
    "message.timestamp.before.max.ms": "1000",
    "message.timestamp.after.max.ms": "500",
  };
  assertEquals(
    applySettings(bounds, batchAt(NOW_MS - 1_000, -1, NOW_MS + 500)).logAppendTimeMs,
    -1,
  );
  const { indexes } = assertThrows(
    () => applySettings(bounds, batchAt(NOW_MS, 5, NOW_MS)),
    TimestampsRefused,
  );
  assertEquals(indexes, [1]);
  assertThrows(
    () => applySettings(bounds, batchAt(NOW_MS - 1_001)),
    Error,
    "timestamp is out of range",
  );
  assertThrows(
    () => applySettings(bounds, batchAt(NOW_MS + 501)),
    Error,
    "timestamp is out of range",
  );
});

Deno.test("messages get the broker's time, and a corrupt batch is still detected", () => {
  const stamped = { "message.timestamp.type": "LogAppendTime" };
  const { batch, logAppendTimeMs } = applySettings(stamped, batchAt(5, 2, 9));
  assertEquals(logAppendTimeMs, NOW_MS);
  assertEquals(validateBatch(batch).maxTimestampMs, NOW_MS);
  const timesMs = [...recordsOf(batch)].map(({ timestampMs }) => timestampMs - NOW_MS);
  assertEquals(timesMs, [0, 0, 0]);
  const damaged = batchAt(5);
  damaged[damaged.length - 1] ^= 1;
  assertThrows(() => applySettings(stamped, damaged), Error, "checksum");
  assert(readBatchHeader(damaged).maxTimestampMs === 5);
});
