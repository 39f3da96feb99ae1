/** What the tests of the batch codec share. */

import { assertEquals } from "@std/assert";
import type { Prng } from "../../../lib/base/prng.ts";
import {
  BatchBuilder,
  type FinishOptions,
  type RecordHeader,
} from "../../../lib/queue/batch/batch_writer.ts";

/** A message as a test describes it. */
export interface Message {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly timestampMs: number;
  readonly headers: readonly RecordHeader[];
}

/** `alphabet`: how many different bytes there may be. */
export function randomBytes(random: Prng, length: number, alphabet = 256): Uint8Array {
  return Uint8Array.from({ length }, () => random.below(alphabet));
}

/** Messages with null, empty and ordinary parts and timestamps that go both ways. */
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

/** What a message leaves out is null, or 0 for its time. */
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
