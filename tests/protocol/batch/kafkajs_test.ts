/** These tests check that kafkajs and trilog can read each other's record batches. */

import { assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { concatBytes, displayText, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { patchBaseOffset } from "../../../lib/protocol/batch/batch_header.ts";
import { recordsOf, validateBatch } from "../../../lib/protocol/batch/batch_reader.ts";
import { type Compression, compressionCodes } from "../../../lib/protocol/batch/compression.ts";
import { crc32c } from "../../../lib/base/encoding/crc32c.ts";
import { murmur2 } from "../../../lib/protocol/batch/murmur2.ts";
import { batchWith, randomBytes, randomMessages } from "./support.ts";
import { requirePackage } from "../../support/packages.ts";

const decodeBatch = requirePackage("kafkajs", "src/protocol/recordBatch/v0/decoder.js");
const encoding = requirePackage("kafkajs", "src/protocol/recordBatch/v0/index.js");
const encodeRecord = requirePackage("kafkajs", "src/protocol/recordBatch/record/v0/index.js");
const Decoder = requirePackage("kafkajs", "src/protocol/decoder.js");
const kafkaCrc32c = requirePackage("kafkajs", "src/protocol/recordBatch/crc32C/index.js");
const kafkaMurmur2 = requirePackage("kafkajs", "src/producer/partitioners/default/murmur2.js");

/** A record as the decoder of kafkajs returns it; the package declares no types for it. */
interface KafkaRecord {
  readonly offset: string;
  readonly timestamp: string;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: Record<string, Uint8Array | null>;
}

const hex = (bytes: Uint8Array | null) => bytes?.toHex() ?? null;

/** Converts a record to strings, so that the results of both readers can be compared. */
function plain({ offset, timestamp, key, value, headers }: KafkaRecord) {
  const named = Object.entries(headers).map(([name, value]) => [name, hex(value)]);
  return {
    offset,
    timestamp,
    key: hex(key),
    value: hex(value),
    headers: Object.fromEntries(named),
  };
}

function readByUs(batch: Uint8Array): KafkaRecord[] {
  return [...recordsOf(batch)].map((record) => ({
    ...record,
    offset: String(record.offset),
    timestamp: String(record.timestampMs),
    headers: Object.fromEntries(record.headers.map(({ key, value }) => [key, value])),
  }));
}

for (const compression of ["none", "gzip"] as const satisfies readonly Compression[]) {
  Deno.test(`kafkajs reads our batches, compression ${compression}`, async () => {
    const random = new Prng(3);
    for (let run = 0; run < 20; run += 1) {
      const messages = randomMessages(random, random.between(1, 40));
      const producer = { producerId: 4_000_000_000_000, producerEpoch: 12, baseSequence: 77 };
      const batch = batchWith(messages, { ...producer, compression });
      patchBaseOffset(batch, 5_000_000_000, 6);
      const decoded = await decodeBatch(new Decoder(Buffer.from(batch)));
      assertEquals(decoded.records.map(plain), readByUs(batch).map(plain));
      assertEquals(decoded.records.length, messages.length);
      assertEquals(decoded.firstOffset, "5000000000");
      assertEquals(decoded.partitionLeaderEpoch, 6);
      assertEquals(decoded.producerId, "4000000000000");
      assertEquals(decoded.producerEpoch, 12);
      assertEquals(decoded.firstSequence, 77);
    }
  });

  Deno.test(`we read the batches of kafkajs, compression ${compression}`, async () => {
    const timestamps = [1_700_000_000_000, 1_700_000_000_050, 1_700_000_009_999];
    const records = timestamps.map((timestamp, at) =>
      encodeRecord({
        offsetDelta: at,
        timestampDelta: timestamp - timestamps[0],
        key: at === 0 ? null : Buffer.from(`key ${at}`),
        value: Buffer.from(`value ${at}, `.repeat(30)),
        headers: at === 2 ? { colour: Buffer.from("blue") } : {},
      })
    );
    const encoded = await encoding.RecordBatch({
      compression: compressionCodes[compression],
      firstTimestamp: timestamps[0],
      maxTimestamp: timestamps[2],
      lastOffsetDelta: 2,
      producerId: 99,
      producerEpoch: 4,
      firstSequence: 1_000,
      records,
    });
    const batch = new Uint8Array(encoded.buffer);
    const header = validateBatch(batch);
    assertEquals(header.compression, compression);
    assertEquals(header.maxTimestampMs, timestamps[2]);
    assertEquals([header.producerId, header.producerEpoch, header.baseSequence], [99, 4, 1_000]);
    const read = [...recordsOf(batch)];
    assertEquals(read.map((record) => record.timestampMs), timestamps);
    assertEquals(read.map(({ key }) => key && displayText(key)), [null, "key 1", "key 2"]);
    assertEquals(displayText(read[1].value!), "value 1, ".repeat(30));
    assertEquals(read[2].headers, [{ key: "colour", value: utf8("blue") }]);
  });
}

Deno.test("checksum and key hash agree with kafkajs on random bytes", () => {
  const random = new Prng(8);
  for (let run = 0; run < 300; run += 1) {
    const bytes = randomBytes(random, random.below(600));
    assertEquals(crc32c(bytes), kafkaCrc32c(Buffer.from(bytes)));
    assertEquals(murmur2(bytes), kafkaMurmur2(Buffer.from(bytes)));
  }
});

Deno.test("consecutive batches in a response are read by kafkajs one by one", async () => {
  const parts = [0, 1].map((at) => {
    const batch = batchWith([{ value: utf8(`batch ${at}`), timestampMs: 5 }]);
    patchBaseOffset(batch, at, 0);
    return batch;
  });
  const decoder = new Decoder(Buffer.from(concatBytes(parts)));
  for (const at of [0, 1]) {
    const { records } = await decodeBatch(decoder);
    assertEquals(records.map((record: KafkaRecord) => record.offset), [String(at)]);
  }
});
