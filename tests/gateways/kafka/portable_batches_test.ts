/** These tests check that Fetch returns only compressed data that all of Kafka's clients can read. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { concatBytes, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  BATCH_HEADER_BYTES,
  readBatchHeader,
  writeBatchHeader,
} from "../../../lib/protocol/batch/batch_header.ts";
import {
  recordsOf,
  validateBatch,
  validateStored,
} from "../../../lib/protocol/batch/batch_reader.ts";
import { compress, compressions } from "../../../lib/protocol/batch/compression.ts";
import { isPortable, portableCopy } from "../../../lib/protocol/batch/portable_compression.ts";
import { fetchHandler, UnreadResponses } from "../../../lib/gateways/kafka/fetch/fetching.ts";
import recorded from "../../protocol/batch/recorded.json" with { type: "json" };
import { batchWith, randomBytes } from "../../protocol/batch/support.ts";
import {
  checksummedZstd,
  compressedAs,
  framedSnappy,
  INDEPENDENT,
  linkedLz4,
  littleEndian,
  lz4Block,
  lz4Frame,
  lz4Literals,
  lz4Stored,
  UNPORTABLE_FORMS,
} from "../../protocol/batch/unportable_forms.ts";
import { PartitionWorld } from "../../broker/partition_world.ts";
import { type FetchOptions, fetchRequest } from "./client.ts";
import { HOST, PEER } from "./peer.ts";

const LINKED_LZ4 = { compression: "lz4", encode: linkedLz4 } as const;

/** Returns the batches of each partition. All partitions have the log of `world`. */
async function fetch(world: PartitionWorld, offset: number, options: FetchOptions = {}) {
  const handler = fetchHandler({ ...HOST, served: () => world.partition }, new UnreadResponses());
  const request = { ...fetchRequest(offset, options), sessionEpoch: -1 };
  const response = await handler(request as never, { version: 11, clientId: null, peer: PEER });
  return response!.responses[0].partitions.map(({ records }) => records as readonly Uint8Array[]);
}

function plainBatch(valueBytes: number): Uint8Array {
  return batchWith([1, 2].map((fill) => ({ value: new Uint8Array(valueBytes).fill(fill) })));
}

function contentOf(batch: Uint8Array) {
  return [...recordsOf(batch)].map(({ value }) => value!.toBase64());
}

for (const [name, form] of Object.entries(UNPORTABLE_FORMS)) {
  Deno.test(`${name} is accepted, and fetched in the usual form`, async () => {
    const plain = plainBatch(form.valueBytes);
    const batch = compressedAs(plain, form);
    validateBatch(batch);
    const world = new PartitionWorld();
    for (const stored of [plain, batch, plain]) world.appendBatch(stored);
    const [fetched] = await fetch(world, 0, { maxBytes: 4_000_000 });
    assertEquals(fetched.map((one) => validateBatch(one).baseOffset), [0, 2, 4]);
    assertEquals(contentOf(fetched[1]), contentOf(plain));
    assert(!isPortable(batch) && isPortable(fetched[1]));
  });
}

Deno.test("the batches of ordinary producers are not converted", () => {
  const plain = plainBatch(100_000);
  const gzipped = compress("gzip", randomBytes(new Prng(1), 50_000));
  const batches = [
    ...Object.values(recorded.v2).map((data) => Uint8Array.fromBase64(data)),
    ...compressions.map((compression) =>
      compressedAs(plain, { compression, encode: (records) => compress(compression, records) })
    ),
    compressedAs(plain, { compression: "zstd", encode: checksummedZstd }),
    compressedAs(plain, { compression: "snappy", encode: (all) => framedSnappy(1, [all]) }),
    compressedAs(batchWith([{ value: gzipped }]), {
      compression: "gzip",
      encode: (records) => compress("gzip", records),
    }),
  ];
  assertEquals(batches.filter((batch) => !isPortable(batch)), []);
});

Deno.test("a converted batch keeps its producer, its transaction and the gaps of compaction", async () => {
  const plain = plainBatch(100);
  const producer = { producerId: 7, producerEpoch: 2, baseSequence: 5, isTransactional: true };
  writeBatchHeader(plain, { ...readBatchHeader(plain), ...producer }, 9);
  const stored = compressedAs(plain, LINKED_LZ4);
  const { batch } = await portableCopy(stored, () => Promise.resolve());
  const fieldsOf = (batch: Uint8Array) => ({ ...readBatchHeader(batch), crc: 0, sizeBytes: 0 });
  assertEquals(fieldsOf(batch), fieldsOf(stored));
});

Deno.test("batches that grow in the conversion stay within the limits of a fetch", async () => {
  const pattern = randomBytes(new Prng(1), 60_000);
  const value = concatBytes(Array(10).fill(pattern));
  const batch = compressedAs(batchWith([{ value }]), LINKED_LZ4);
  assert(batch.length < 100_000);
  const world = new PartitionWorld();
  for (let count = 0; count < 4; count += 1) world.appendBatch(batch);
  const offsets = async (offset: number, options: FetchOptions) =>
    (await fetch(world, offset, { partitions: [0, 1], ...options }))
      .map((batches) => batches.map((one) => readBatchHeader(one).baseOffset));
  assertEquals(await offsets(1, { maxBytes: 300_000 }), [[1], []], "the first may be larger");
  assertEquals(await offsets(0, { maxBytes: 4e6, partitionMaxBytes: 1.3e6 }), [[0, 1], [0, 1]]);
  assertEquals(await offsets(0, { maxBytes: 1.9e6, partitionMaxBytes: 1.3e6 }), [[0, 1], [0]]);
});

Deno.test("one fetch decompresses a limited number of bytes", async () => {
  const batch = compressedAs(batchWith([{ value: new Uint8Array(1_000_000) }]), LINKED_LZ4);
  const world = new PartitionWorld();
  for (let count = 0; count < 12; count += 1) world.appendBatch(batch);
  assertEquals((await fetch(world, 0, { maxBytes: 4e6 }))[0].length, 9);
  assertEquals((await fetch(world, 9, { maxBytes: 4e6 }))[0].length, 3);
});

Deno.test("invalid lz4 that a fetch cannot recognise is refused, unless it is stored already", () => {
  const plain = batchWith([{ value: utf8("a".repeat(100)) }]);
  const records = plain.subarray(BATCH_HEADER_BYTES);
  const wrongSize = [INDEPENDENT | 0x08, 0x40, ...littleEndian(records.length + 1), 0, 0, 0, 0];
  const lateMatch = lz4Block(lz4Literals(records.subarray(0, -5)), [1, 0, 0x10, 0]);
  const frames = [
    lz4Frame(wrongSize, [lz4Stored(records)]),
    lz4Frame([INDEPENDENT, 0x40], [lateMatch]),
  ];
  for (const frame of frames) {
    const batch = compressedAs(plain, { compression: "lz4", encode: () => frame });
    assertThrows(() => validateBatch(batch), TrilogError, "lz4");
    validateStored(batch);
  }
});
