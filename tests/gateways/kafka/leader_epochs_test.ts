/** These tests check the leader epochs that Kafka clients see across elections and compactions. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { batchesIn } from "../../../lib/protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { UNKNOWN_EPOCH_MS } from "../../../lib/gateways/kafka/cluster/leader_epochs.ts";
import { compactionOf } from "../../../lib/protocol/mod.ts";
import { NAMES } from "../../broker/cluster.ts";
import { fetchRequest, type RawKafkaClient } from "./client.ts";
import { KafkaWorld } from "./world.ts";

const EARLIEST = -2;
const LATEST = -1;

/** Sets up a partition that is led by `b2` and has one message of an earlier term at offset 0. */
async function afterElection(): Promise<KafkaWorld> {
  const world = await KafkaWorld.start(3);
  await write(world, 0);
  await moveLeader(world, "b2");
  return world;
}

async function write({ brokers }: KafkaWorld, baseSequence: number): Promise<void> {
  const builder = new BatchBuilder();
  builder.add(utf8(`key ${baseSequence}`), utf8("value"), 1_000);
  await brokers.deliver(builder.finish({ producerId: 7, producerEpoch: 0, baseSequence }));
}

async function moveLeader({ brokers }: KafkaWorld, name: string, more = {}): Promise<void> {
  brokers.assign([name, ...NAMES.filter((other) => other !== name)], more);
  await brokers.waitForLeader(name);
}

function termAt({ brokers }: KafkaWorld, name: string): number {
  return brokers.partition(name)!.replica.raft.term;
}

async function batchEpochs(client: RawKafkaClient): Promise<number[]> {
  const [{ records }] = await client.fetch(0);
  return [...batchesIn(records!)].map((batch) => readBatchHeader(batch).leaderEpoch);
}

async function listOffset(client: RawKafkaClient, timestamp: number, currentLeaderEpoch = -1) {
  const topics = [{
    name: "g",
    partitions: [{ partitionIndex: 0, timestamp, currentLeaderEpoch }],
  }];
  return (await client.ask("ListOffsets", 4, { topics })).topics[0].partitions[0];
}

async function endOfEpoch(client: RawKafkaClient, leaderEpoch: number, currentLeaderEpoch = -1) {
  const topics = [{ topic: "g", partitions: [{ partition: 0, leaderEpoch, currentLeaderEpoch }] }];
  return (await client.ask("OffsetForLeaderEpoch", 3, { topics })).topics[0].partitions[0];
}

/** Returns the error codes of Fetch, ListOffsets and OffsetForLeaderEpoch. */
async function errorsFor(client: RawKafkaClient, currentLeaderEpoch: number): Promise<number[]> {
  const partitions = [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1, currentLeaderEpoch }];
  const request = { ...fetchRequest(0), topics: [{ topic: "g", partitions }] };
  return [
    (await client.ask("Fetch", 11, request)).responses[0].partitions[0],
    await listOffset(client, LATEST, currentLeaderEpoch),
    await endOfEpoch(client, 1, currentLeaderEpoch),
  ].map(({ errorCode }) => errorCode);
}

Deno.test("batches, offsets and metadata all report the epoch of the current leader", async () => {
  await using world = await afterElection();
  await write(world, 1);
  using client = await world.client("b2");
  const term = termAt(world, "b2");
  assertEquals(await batchEpochs(client), [term, term]);
  for (const timestamp of [EARLIEST, LATEST, 1_000]) {
    assertEquals((await listOffset(client, timestamp)).leaderEpoch, term);
  }
  const { topics } = await client.ask("Metadata", 8, { topics: [{ name: "g" }] });
  assertEquals(topics[0].partitions[0].leaderEpoch, term);
});

Deno.test("epochs never decrease along a compacted partition", async () => {
  await using world = await afterElection();
  const { brokers } = world;
  const compaction = compactionOf([{ name: "cleanup.policy", value: "compact" }]);
  // The second message begins a segment, so the next leader compacts only the first.
  brokers.assign(["b2", "b1", "b3"], { settings: { retentionBytes: 0, retentionMs: 40_000 } });
  await brokers.run(6_000);
  await write(world, 1);
  await moveLeader(world, "b3");
  const servedIn = termAt(world, "b3") - 1;
  await moveLeader(world, "b3", { compaction });
  await brokers.until(
    "a round",
    () => brokers.partition("b3")!.machine.compactedBatches.firstDirtyOffset === 1,
  );
  using client = await world.client("b3");
  const term = termAt(world, "b3");
  assertEquals(await batchEpochs(client), [term, term]);
  assertEquals((await listOffset(client, EARLIEST)).leaderEpoch, term);
  assertEquals((await endOfEpoch(client, servedIn)).endOffset, 2, "no reader sees a truncation");
});

Deno.test("an older current epoch is fenced and a newer one is unknown, at every replica", async () => {
  await using world = await afterElection();
  const term = termAt(world, "b2");
  await world.brokers.until("b1 to follow", () => termAt(world, "b1") === term);
  const { none, notLeaderOrFollower, fencedLeaderEpoch, unknownLeaderEpoch } = kafkaError;
  for (const [name, usual] of [["b2", none], ["b1", notLeaderOrFollower]] as const) {
    using client = await world.client(name);
    assertEquals(await errorsFor(client, -1), Array(3).fill(usual));
    assertEquals(await errorsFor(client, term), Array(3).fill(usual));
    assertEquals(await errorsFor(client, term - 1), Array(3).fill(fencedLeaderEpoch));
    assertEquals(await errorsFor(client, term + 1), Array(3).fill(unknownLeaderEpoch));
  }
});

Deno.test("a client that keeps the epoch of a deleted topic is served, by the leader only", async () => {
  await using world = await afterElection();
  const epoch = termAt(world, "b2") + 5;
  const { none, notLeaderOrFollower, unknownLeaderEpoch } = kafkaError;
  for (const [name, later] of [["b2", none], ["b1", notLeaderOrFollower]] as const) {
    using client = await world.client(name);
    assertEquals(await errorsFor(client, epoch), Array(3).fill(unknownLeaderEpoch));
    await world.brokers.run(UNKNOWN_EPOCH_MS);
    assertEquals(await errorsFor(client, epoch), Array(3).fill(later));
    using another = await world.client(name);
    assertEquals(await errorsFor(another, epoch), Array(3).fill(unknownLeaderEpoch));
  }
});

Deno.test("the undefined epoch and an epoch above the leader's have no end offset", async () => {
  await using world = await afterElection();
  using client = await world.client("b2");
  const term = termAt(world, "b2");
  for (const epoch of [-1, term + 1]) {
    const { errorCode, leaderEpoch, endOffset } = await endOfEpoch(client, epoch, term);
    assertEquals([errorCode, leaderEpoch, endOffset], [kafkaError.none, -1, -1]);
  }
  assertEquals((await endOfEpoch(client, term)).endOffset, 1);
});
