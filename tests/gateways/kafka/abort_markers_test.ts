/**
 * These tests check that consumers pass offsets without messages. The consumers are models of the
 * ways in which Kafka's clients advance.
 */

import { assert, assertEquals } from "@std/assert";
import { int32At, int64At, viewOf } from "../../../lib/base/encoding/bytes.ts";
import { TIME_SLICE_MS } from "../../../lib/base/time/clock.ts";
import { crc32c } from "../../../lib/base/encoding/crc32c.ts";
import {
  CRC_START,
  emptyBatch,
  field,
  patchBaseOffset,
} from "../../../lib/protocol/batch/batch_header.ts";
import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { isMarker } from "../../../lib/gateways/kafka/fetch/abort_markers.ts";
import { fetchHandler, UnreadResponses } from "../../../lib/gateways/kafka/fetch/fetching.ts";
import { encodeCommand } from "../../../lib/partition/commands.ts";
import { PartitionWorld } from "../../broker/partition_world.ts";
import { batchOf } from "../../partition/support.ts";
import { fetchRequest } from "./client.ts";
import { HOST, PEER } from "./peer.ts";

const GAP = 500;
const PRODUCER = { producerId: 2 ** 51, producerEpoch: 0 };
/** This limit holds many small batches, but not the large one. */
const MAX_BYTES = 64 * 1024;

/**
 * Builds a partition from the letters of `plan`: m is a message, L a large message, a an aborted
 * batch, c and r the empty batches of compaction and of a restore, and u an unclean recovery's gap.
 * g is a compacted batch of which only the first message remains.
 */
function partitionOf(plan: string) {
  const world = new PartitionWorld();
  world.applier.level = 3;
  const { machine } = world.applier;
  const offsets = { committed: [] as number[], all: [] as number[] };
  let baseSequence = 0;
  for (const step of plan) {
    const from = machine.endOffset;
    if (step === "m" || step === "L") {
      if (step === "m") world.appendBatch(batchOf(1));
      else world.append(1_000);
      offsets.committed.push(from);
      offsets.all.push(from);
    } else if (step === "a") {
      world.appendBatch(batchOf(3, { ...PRODUCER, baseSequence, isTransactional: true }));
      baseSequence += 3;
      const ended = [{ ...PRODUCER, decision: { term: 1, index: baseSequence }, commit: false }];
      world.appendBatch(encodeCommand({ kind: "close", ended, beganAt: null }));
      offsets.all.push(from, from + 1, from + 2);
    } else if (step === "r") {
      world.appendBatch(encodeCommand({ kind: "restore", batch: emptyBatch(from, from + GAP, 0) }));
    } else if (step === "c") {
      world.appendBatch(batchOf(GAP));
      const batch = emptyBatch(from, from + GAP, 0);
      world.appendBatch(encodeCommand({ kind: "place", batch, newestMs: 0, ended: null }));
    } else if (step === "g") {
      world.appendBatch(batchOf(GAP));
      const batch = batchOf(1, { offsets: GAP, compression: "gzip" });
      patchBaseOffset(batch, from, 0);
      world.appendBatch(encodeCommand({ kind: "place", batch, newestMs: 0, ended: null }));
      offsets.committed.push(from);
      offsets.all.push(from);
    } else world.appendBatch(encodeCommand({ kind: "advance", offset: from + GAP }));
    assert(machine.endOffset > from, `step ${step} of ${plan} was refused`);
  }
  return { world, offsets, endOffset: machine.endOffset };
}

function decode(batch: Uint8Array) {
  const baseOffset = int64At(batch, field.baseOffset);
  const end = baseOffset + int32At(batch, field.lastOffsetDelta) + 1;
  assertEquals(viewOf(batch).getUint32(field.crc), crc32c(batch, CRC_START));
  assert(int32At(batch, field.count) > 0, `the batch at offset ${baseOffset} is empty`);
  if (!isMarker(batch)) {
    return { end, records: [...recordsOf(batch)].map(({ offset }) => ({ offset, isData: true })) };
  }
  const zigzagDelta = batch[64];
  return { end, records: [{ offset: baseOffset + (zigzagDelta >> 1 ^ -(zigzagDelta & 1)) }] };
}

const CLIENTS = [
  { name: "Java", version: 12, usesBatchEnd: true, deliversMarkers: false },
  { name: "kafkajs", version: 11, usesBatchEnd: false, deliversMarkers: false },
  { name: "sarama", version: 10, usesBatchEnd: false, deliversMarkers: false },
  { name: "kafka-go", version: 10, usesBatchEnd: true, deliversMarkers: true },
];

/** Reads to the end. Returns the delivered offsets, and the offset of the last record in range. */
async function consume(world: PartitionWorld, client: typeof CLIENTS[0], isolationLevel: number) {
  const handler = fetchHandler({ ...HOST, served: () => world.partition }, new UnreadResponses());
  const context = { version: client.version, clientId: null, peer: { ...PEER } };
  const delivered: number[] = [];
  let [position, lastRecord] = [world.partition.startOffset, -1];
  for (let fetches = 0; position < world.applier.machine.endOffset; fetches += 1) {
    assert(fetches < 10, `${client.name} is still at offset ${position}`);
    const options = { maxBytes: MAX_BYTES, isolationLevel };
    const request = { ...fetchRequest(position, options), sessionEpoch: -1 };
    const response = await handler(request as never, context);
    const [partition] = response!.responses[0].partitions;
    const batches = (partition.records as Uint8Array[]).map(decode);
    assert(batches.length > 0, `no batch at offset ${position}: ${JSON.stringify(partition)}`);
    const records = batches.flatMap(({ records }) => records)
      .filter(({ offset }) => offset >= position);
    for (const record of records) {
      if ("isData" in record || client.deliversMarkers) delivered.push(record.offset);
      lastRecord = record.offset;
    }
    position = client.usesBatchEnd ? batches.at(-1)!.end : Math.max(position, lastRecord) + 1;
  }
  return { delivered, lastRecord, position };
}

const PLANS = "a r mu ma maam maLm rrLm rrr cccL ccmau rmLa mum g cg gg ga gL gcL ggm".split(" ");

Deno.test("every kind of client receives exactly the messages, and reaches the end offset", async () => {
  for (const plan of PLANS) {
    const { world, offsets, endOffset } = partitionOf(plan);
    for (const client of CLIENTS) {
      for (const [isolationLevel, expected] of [offsets.all, offsets.committed].entries()) {
        const { delivered, position } = await consume(world, client, isolationLevel);
        const label = `${client.name} reads ${plan} at isolation level ${isolationLevel}`;
        assertEquals({ delivered, position }, { delivered: expected, position: endOffset }, label);
      }
    }
  }
});

Deno.test("librdkafka, which commits only past records, finds a record at the last offset", async () => {
  const librdkafka = { ...CLIENTS[0], name: "librdkafka", version: 11 };
  for (const plan of PLANS) {
    const { world, endOffset } = partitionOf(plan);
    assertEquals((await consume(world, librdkafka, 1)).lastRecord, endOffset - 1, plan);
  }
});

Deno.test("a client that delivers markers receives none after it seeks back into a gap", async () => {
  const { world } = partitionOf("r");
  const handler = fetchHandler({ ...HOST, served: () => world.partition }, new UnreadResponses());
  const context = { version: 4, clientId: null, peer: { ...PEER } };
  for (const position of [0, 100]) {
    const request = { ...fetchRequest(position), sessionEpoch: -1 };
    const { records } = (await handler(request as never, context))!.responses[0].partitions[0];
    const expected = { end: GAP, records: [{ offset: position - 1 }] };
    assertEquals((records as Uint8Array[]).map(decode), [expected]);
  }
});

Deno.test("a fetch yields to the event loop while it looks for the gaps of many partitions", async () => {
  const { world } = partitionOf("g");
  let [nowMs, turns] = [0, 0];
  const clock = Object.assign(Object.create(HOST.clock), {
    monotonicMs: () => nowMs += TIME_SLICE_MS,
    nextTurn: (callback: () => void) => (turns += 1, HOST.clock.nextTurn(callback)),
  });
  const host = { ...HOST, clock, served: () => world.partition };
  const partitions = Array.from({ length: 20 }, (_, index) => index);
  const request = { ...fetchRequest(0, { partitions }), sessionEpoch: -1 };
  const context = { version: 11, clientId: null, peer: { ...PEER } };
  await fetchHandler(host, new UnreadResponses())(request as never, context);
  assert(turns >= partitions.length / 2, `${turns} turns`);
});
