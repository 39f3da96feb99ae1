/** This helper provides the messages and batches that the batch tests share. */

import { assertEquals } from "@std/assert";
import type { Prng } from "../../../lib/base/prng.ts";
import {
  BatchBuilder,
  type FinishOptions,
  type RecordHeader,
} from "../../../lib/protocol/batch/batch_writer.ts";

/** A message as a test describes it. */
export interface Message {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly timestampMs: number;
  readonly headers: readonly RecordHeader[];
}

/** Returns random bytes. `alphabet` is the number of distinct byte values. */
export function randomBytes(random: Prng, length: number, alphabet = 256): Uint8Array {
  return Uint8Array.from({ length }, () => random.below(alphabet));
}

/**
 * Returns messages with null, empty and ordinary fields, and with timestamps that are not in order.
 */
export function randomMessages(random: Prng, count: number): Message[] {
  const part = () => random.chance(0.2) ? null : randomBytes(random, random.below(200));
  return Array.from({ length: count }, () => ({
    key: part(),
    value: part(),
    timestampMs: 1_700_000_000_000 + random.between(-1_000_000, 2 ** 31),
    headers: Array.from({ length: random.chance(0.7) ? 0 : random.between(1, 4) }, (_, at) => ({
      key: `name ${at} é`,
      value: part(),
    })),
  }));
}

/** Builds a batch. Omitted fields of a message are null, and an omitted timestamp is 0. */
export function batchWith(
  messages: readonly Partial<Message>[],
  options: FinishOptions = {},
  builder = new BatchBuilder(),
): Uint8Array {
  for (const { key = null, value = null, timestampMs = 0, headers } of messages) {
    builder.add(key, value, timestampMs, headers);
  }
  assertEquals(builder.count, messages.length);
  return builder.finish(options);
}
