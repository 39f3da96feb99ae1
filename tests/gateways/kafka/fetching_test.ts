/** These tests check the Fetch handler's treatment of offset gaps, memory and pooled buffers. */

import { assert, assertEquals } from "@std/assert";
import { int64At } from "../../../lib/base/encoding/bytes.ts";
import { field, readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { crc32c } from "../../../lib/base/encoding/crc32c.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { isMarker } from "../../../lib/gateways/kafka/fetch/abort_markers.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { fetchHandler, UnreadResponses } from "../../../lib/gateways/kafka/fetch/fetching.ts";
import { sleep } from "../../../tools/harness/waiting.ts";
import { batchWith } from "../../protocol/batch/support.ts";
import { PartitionWorld } from "../../broker/partition_world.ts";
import { fetchRequest } from "./client.ts";
import { HOST, PEER } from "./peer.ts";
import { withClient } from "./world.ts";

/** Returns a function that fetches up to `maxBytes` bytes of batches from an offset. */
function fetcherOf(world: PartitionWorld, maxBytes: number) {
  const handler = fetchHandler({ ...HOST, served: () => world.partition }, new UnreadResponses());
  return async (fetchOffset: number): Promise<readonly Uint8Array[]> => {
    const request = { ...fetchRequest(fetchOffset, { maxBytes }), sessionEpoch: -1 };
    const response = await handler(request as never, { version: 11, clientId: null, peer: PEER });
    return response!.responses[0].partitions[0].records as readonly Uint8Array[];
  };
}

Deno.test("a client reaches the end offset when an unclean recovery has skipped the last offsets", async () => {
  const world = new PartitionWorld();
  for (let at = 0; at < 3; at += 1) world.append(1_000);
  world.applier.command({ kind: "advance", offset: 10 });
  const fetch = fetcherOf(world, 1);
  assertEquals((await fetch(2)).map((batch) => readBatchHeader(batch).baseOffset), [2]);
  const [marker] = await fetch(3);
  assertEquals([isMarker(marker), int64At(marker, field.baseOffset)], [true, 9]);
  assertEquals(await fetch(10), []);
});

withClient.test("a response omits a topic that was listed without partitions", async (client) => {
  const { responses } = await client.ask("Fetch", 11, fetchRequest(0, { partitions: [] }));
  assertEquals(responses, []);
});

Deno.test("concurrent fetches do not fill the memory with messages", async () => {
  const world = new PartitionWorld();
  for (let at = 0; at < 20; at += 1) world.append(1_000);
  const maxBytes = 4 * 1024 * 1024;
  const fetch = fetcherOf(world, maxBytes);
  let answered = 0;
  const responses = Array.from({ length: 100 }, async () => {
    assertEquals((await fetch(0)).length, 15);
    answered += 1;
  });
  for (let round = 0; round < 50; round += 1) await Promise.resolve();
  assert(answered < 12, `${answered} answers of 4 MiB in one turn`);
  await Promise.all(responses);
});

withClient.test("unread responses are not overwritten by later fetches", async (client, world) => {
  const values = [1, 2, 3, 4].map((byte) => new Uint8Array(900_000).fill(byte));
  for (const value of values) await client.produce(batchWith([{ value }]));
  await using readers = new AsyncDisposableStack();
  const responses = [];
  // Each released buffer is reused by the next fetch.
  for (const fetchOffset of [0, 1, 2, 3, 0, 1, 2, 3]) {
    const request = fetchRequest(fetchOffset, { maxBytes: 1 });
    responses.push(await readers.use(await world.client("b1")).send("Fetch", 11, request));
  }
  for (const [at, response] of responses.entries()) {
    const [{ records }] = (await response()).responses[0].partitions;
    const [{ value }] = recordsOf(records!);
    assertEquals(crc32c(value!), crc32c(values[at % values.length]));
  }
});

Deno.test("only the first batch of a response exceeds its size limit", async () => {
  const world = new PartitionWorld();
  for (let at = 0; at < 3; at += 1) world.append(1_000);
  const [{ length }] = await fetcherOf(world, 1)(0);
  const handler = fetchHandler({ ...HOST, served: () => world.partition }, new UnreadResponses());
  const batchCounts = async (maxBytes: number, partitionMaxBytes: number) => {
    const options = { maxBytes, partitionMaxBytes, partitions: [0, 1, 2] };
    const request = { ...fetchRequest(0, options), sessionEpoch: -1 };
    const response = await handler(request as never, { version: 11, clientId: null, peer: PEER });
    return response!.responses[0].partitions.map(({ records }) => records!.length);
  };
  assertEquals(await batchCounts(0, length), [1, 0, 0]);
  assertEquals(await batchCounts(10 * length, 1), [1, 0, 0]);
  assertEquals(await batchCounts(4.5 * length, 10 * length), [3, 1, 0]);
});

Deno.test("a failed read barrier and a duplicate affect only their partitions, in a request of any size", async () => {
  const [healthy, deposed] = [new PartitionWorld(), new PartitionWorld()];
  healthy.append(1_000);
  deposed.replica.readBarrier = async () => {
    await sleep(1);
    throw new TrilogError("not_leader", "Cannot read");
  };
  const served = (_: string, index: number) => [healthy, deposed][index]?.partition;
  const handler = fetchHandler({ ...HOST, served }, new UnreadResponses());
  const { none, notLeaderOrFollower, invalidRequest } = kafkaError;
  for (const duplicates of [1, 1_000]) {
    const request = fetchRequest(0, { maxBytes: 1 });
    const [topic] = request.topics;
    const first = { ...topic.partitions[0], currentLeaderEpoch: -1 };
    const second = { ...first, partition: 1, fetchOffset: 5 };
    const partitions = [first, second, ...Array.from({ length: duplicates }, () => first)];
    const listed = { ...request, sessionEpoch: -1, topics: [{ ...topic, partitions }] };
    const response = await handler(listed as never, { version: 11, clientId: null, peer: PEER });
    const codes = response!.responses[0].partitions.map(({ errorCode }) => errorCode);
    assertEquals(codes, [none, notLeaderOrFollower, ...Array(duplicates).fill(invalidRequest)]);
  }
});
