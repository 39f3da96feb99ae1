/**
 * This helper builds batches that are small only when compressed, like those that kafkajs makes
 * from one `send`.
 */

import { Buffer } from "node:buffer";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { BATCH_HEADER_BYTES, writeBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { compress, type Compression } from "../../../lib/protocol/batch/compression.ts";
import { requirePackage } from "../../support/packages.ts";

const encodeRecord = requirePackage("kafkajs", "src/protocol/recordBatch/record/v0/index.js");

const FIRST_MS = 1_700_000_000_000;

/** Returns the value of the message with this number, which has about 700 bytes. */
export function lineOf(at: number): string {
  return `${at} GET /orders/${at * 7_919 % 10_007} 200 ${"the same in every line ".repeat(30)}`;
}

/**
 * Returns a batch of messages that each have a key and a header. By default, it has no producer id.
 */
export function largeBatch(
  count: number,
  compression: Compression,
  producerId = -1,
  textOf: (at: number) => string = lineOf,
): Uint8Array {
  const records = Array.from({ length: count }, (_, at): Uint8Array =>
    encodeRecord({
      offsetDelta: at,
      timestampDelta: at,
      key: Buffer.from(`key ${at}`),
      value: Buffer.from(textOf(at)),
      headers: { number: Buffer.from(String(at)) },
    }).buffer);
  const packed = compress(compression, concatBytes(records));
  const batch = concatBytes([new Uint8Array(BATCH_HEADER_BYTES), packed]);
  const times = { baseTimestampMs: FIRST_MS, maxTimestampMs: FIRST_MS + count - 1 };
  const producer = { producerId, producerEpoch: 0, baseSequence: 0 };
  writeBatchHeader(batch, { compression, count, ...times, ...producer });
  return batch;
}
