/** These tests check the Kafka protocol at the wire level against real brokers. */

import { assertEquals } from "@std/assert";
import { displayText } from "../../../lib/base/encoding/bytes.ts";
import { BATCH_MAGIC, readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { batchesIn, recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { clientToken } from "../../../lib/consensus/net/handshake/keys.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import type { KafkaRequestInput } from "../../../lib/gateways/kafka/messages/mod.ts";
import { largeBatch, lineOf } from "../../protocol/batch/large_batch.ts";
import { batchWith } from "../../protocol/batch/support.ts";
import { REAL } from "../../broker/cluster.ts";
import { batchOf, batchOfBytes, sentBy } from "../../partition/support.ts";
import { root } from "../../manager/metadata/fixture.ts";
import { type FetchOptions, produceRequest, type RawKafkaClient } from "./client.ts";
import { KafkaWorld, withClient } from "./world.ts";
import recorded from "../../protocol/batch/recorded.json" with { type: "json" };

/** A producer id from the range that Kafka clients get. */
const PRODUCER = 2 ** 51 + 7;

/** Fetches from an offset. In the result, `from` lists the base offset of each batch. */
async function fetch(client: RawKafkaClient, fetchOffset: number, options?: FetchOptions) {
  const [{ errorCode, highWatermark, records }] = await client.fetch(fetchOffset, options);
  const batches = [...batchesIn(records!)];
  const from = batches.map((one) => readBatchHeader(one).baseOffset);
  return { errorCode, highWatermark, batches, from };
}

/** The first and last version of each API, by key, that Kafka clients are known to need. */
const VERSIONS: Readonly<Record<number, readonly [from: number, to: number]>> = {
  ...{ 0: [0, 13], 1: [4, 18], 2: [0, 11], 3: [0, 13], 8: [1, 10], 9: [1, 10] },
  ...{ 10: [0, 6], 11: [0, 9] },
  ...{ 12: [0, 4], 13: [0, 5], 14: [0, 5], 15: [0, 6], 16: [0, 5], 17: [0, 1], 18: [0, 5] },
  ...{ 19: [0, 7], 20: [0, 6], 21: [0, 2], 22: [0, 5], 23: [0, 4], 32: [0, 4], 33: [0, 2] },
  ...{ 36: [0, 2], 37: [0, 3], 42: [0, 3], 44: [0, 1], 47: [0, 0], 60: [0, 2] },
  ...{ 24: [0, 3], 25: [0, 4], 26: [0, 4], 28: [0, 4], 65: [0, 0] },
  ...{ 29: [0, 3], 30: [0, 3], 31: [0, 3], 35: [0, 4], 43: [0, 2], 45: [0, 1], 46: [0, 0] },
  ...{ 48: [0, 1], 49: [0, 1], 50: [0, 0], 51: [0, 0], 55: [0, 2], 61: [0, 0], 66: [0, 2] },
  ...{ 68: [0, 1], 69: [0, 1], 74: [0, 1], 76: [1, 1], 77: [1, 1], 78: [1, 2], 79: [1, 2] },
  ...{ 75: [0, 0], 90: [0, 1], 91: [0, 0], 92: [0, 0] },
};

withClient.test("a broker offers the versions that clients need, and no others", async (client) => {
  const { apiKeys } = await client.ask("ApiVersions", 3, {});
  const offered = apiKeys.map(({ apiKey, minVersion, maxVersion }) => {
    return [apiKey, [minVersion, maxVersion]];
  });
  assertEquals(Object.fromEntries(offered), VERSIONS);
});

withClient.test(
  "batches are returned unchanged except for the offset and the leader epoch",
  async (client, world) => {
    const batches = [batchOf(3), batchOf(2)];
    assertEquals(await client.produce(batches[0]), [kafkaError.none, 0]);
    assertEquals(await client.produce(batches[1], 1), [kafkaError.none, 3]);
    const fetched = await fetch(client, 0);
    assertEquals([fetched.from, fetched.highWatermark], [[0, 3], 5]);
    const { term } = world.brokers.partition("b1")!.replica.raft;
    fetched.batches.forEach((batch, at) => {
      assertEquals(readBatchHeader(batch).leaderEpoch, term);
      assertEquals(batch.subarray(16), batches[at].subarray(16));
    });
  },
);

withClient.test("a fetch returns the batch that contains its offset, and never truncates the first batch", async (client) => {
  for (const count of [3, 2, 4]) await client.produce(batchOf(count));
  assertEquals((await fetch(client, 4)).from, [3, 5]);
  assertEquals((await fetch(client, 0, { partitionMaxBytes: 1 })).from, [0]);
  assertEquals((await fetch(client, 0, { maxBytes: 1, partitionMaxBytes: 1_000_000 })).from, [0]);
  assertEquals((await fetch(client, 9)).from, []);
  assertEquals((await fetch(client, 10)).errorCode, kafkaError.offsetOutOfRange);
});

Deno.test("a fetch at the end waits for the next message", async () => {
  await using world = await KafkaWorld.start(1);
  using consumer = await world.client("b1");
  using producer = await world.client("b1");
  const waiting = fetch(consumer, 0, { maxWaitMs: 20_000 });
  await producer.produce(batchOf(1));
  assertEquals((await waiting).from, [0]);
});

Deno.test("a fetch waits until it has the minimum bytes or its wait time expires", async () => {
  await using world = await KafkaWorld.start(1);
  using consumer = await world.client("b1");
  using producer = await world.client("b1");
  await producer.produce(batchOf(1));
  assertEquals((await fetch(consumer, 0, { minBytes: 1_000, maxWaitMs: 50 })).from, [0]);
  const waiting = fetch(consumer, 0, { minBytes: 1_000, maxWaitMs: 20_000 });
  await producer.produce(batchOf(1));
  await producer.produce(batchOfBytes(1_000));
  assertEquals((await waiting).from, [0, 1, 2]);
});

withClient.test("only a fetch that continues a session needs a known session id", async (client) => {
  const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 1, isolationLevel: 0, topics: [] };
  const codeOf = async (sessionId: number, sessionEpoch: number) =>
    (await client.ask("Fetch", 7, { ...request, sessionId, sessionEpoch })).errorCode;
  assertEquals(await codeOf(5, 1), kafkaError.fetchSessionIdNotFound);
  assertEquals(await codeOf(5, 0), kafkaError.none, "a new one in its place");
  assertEquals(await codeOf(5, -1), kafkaError.none, "it ends");
  assertEquals(await codeOf(-1, -1), kafkaError.none, "none, as kafka-go says it");
  assertEquals((await client.ask("Fetch", 7, request)).sessionId, 0);
});

withClient.test("retries of an idempotent producer are recognised, gaps are refused", async (client) => {
  const init = (version: number, transactionalId: string | null) =>
    client.ask("InitProducerId", version, { transactionalId, transactionTimeoutMs: 0 });
  const made = await init(1, null);
  assertEquals([made.errorCode, made.producerEpoch], [kafkaError.none, 0]);
  // A producer that the partition has forgotten may continue with any sequence number.
  assertEquals(await client.produce(sentBy(made.producerId, 40, 2)), [kafkaError.none, 0]);
  assertEquals(await client.produce(sentBy(made.producerId, 42)), [kafkaError.none, 2]);
  assertEquals(await client.produce(sentBy(made.producerId, 40, 2)), [kafkaError.none, 0]);
  const behindGap = sentBy(made.producerId, 44);
  assertEquals(await client.produce(behindGap), [kafkaError.outOfOrderSequenceNumber, -1]);
  assertEquals((await init(0, "t")).errorCode, kafkaError.invalidTransactionTimeout);
});

withClient.test("many requests of a connection are in flight at once, and are answered in order", async (client) => {
  const reads = [];
  for (let sequence = 0; sequence < 20; sequence += 1) {
    reads.push(await client.send("Produce", 7, produceRequest(sentBy(PRODUCER, sequence))));
    // These two requests get no response, which must not disturb the order of the others.
    await client.send("Produce", 7, produceRequest(batchOf(1), 0));
  }
  const metadata = await client.send("ApiVersions", 0, {});
  const offsets = [];
  for (const read of reads) {
    const { responses } = await read();
    const [{ errorCode, baseOffset }] = responses[0].partitionResponses;
    offsets.push(errorCode === kafkaError.none ? baseOffset : -errorCode);
  }
  assertEquals(offsets, Array.from({ length: 20 }, (_, at) => 2 * at));
  assertEquals((await metadata()).errorCode, kafkaError.none);
});

Deno.test("invalid requests are refused with the codes that clients expect", async () => {
  await using world = await KafkaWorld.start(2);
  {
    using client = await world.client("b1");
    assertEquals(await client.produce(batchOf(1), 2), [kafkaError.invalidRequiredAcks, -1]);
    const broken = batchOf(1);
    broken[broken.length - 1] ^= 1;
    assertEquals(await client.produce(broken), [kafkaError.corruptMessage, -1]);
    const large = new Uint8Array(1_200_000).fill(BATCH_MAGIC);
    assertEquals(await client.produce(large), [kafkaError.messageTooLarge, -1]);
  }
  using client = await world.client("b2");
  assertEquals(await client.produce(batchOf(1)), [kafkaError.notLeaderOrFollower, -1]);
  assertEquals((await fetch(client, 0)).errorCode, kafkaError.notLeaderOrFollower);
});

withClient.test("a request with large batches for many partitions is streamed partition by partition", async (client) => {
  const large = batchOfBytes(1_000_000);
  const request = (acks: number): KafkaRequestInput<"Produce"> => ({
    acks,
    timeoutMs: 1_000,
    topicData: [
      { name: "g", partitionData: Array(5).fill({ index: 0, records: [large] }) },
      { name: "g", partitionData: [{ index: 0, records: [large, large, large, large] }] },
      { name: "none", partitionData: [{ index: 7, records: [batchOf(1)] }] },
    ],
  });
  const outcomes = async (version: number) => {
    const { responses } = await client.ask("Produce", version, request(-1));
    return responses.map(({ name, partitionResponses }) => [
      name,
      ...partitionResponses.map(({ errorCode, baseOffset }) => errorCode || baseOffset),
    ]);
  };
  const { messageTooLarge, unknownTopicOrPartition } = kafkaError;
  const refused = [["g", messageTooLarge], ["none", unknownTopicOrPartition]];
  assertEquals(await outcomes(7), [["g", 0, 1, 2, 3, 4], ...refused]);
  await client.send("Produce", 7, { ...request(0), topicData: request(0).topicData.slice(0, 1) });
  assertEquals(await outcomes(2), [["g", 10, 11, 12, 13, 14], ...refused]);
  assertEquals(await outcomes(12), [["g", 15, 16, 17, 18, 19], ...refused]);
  await client.send("Produce", 7, request(0));
  assertEquals(await client.read(), null);
});

Deno.test("a batch that is large only when decompressed is stored, and the order of requests is kept", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  using client = await world.client("b1");
  const count = 4_000;
  const large = largeBatch(count, "gzip");
  const reads = [];
  for (const batch of [batchOf(1), large, batchOf(2), large, batchOf(3)]) {
    reads.push(await client.send("Produce", 7, produceRequest(batch)));
  }
  const responses = [];
  for (const read of reads) {
    const [{ errorCode, baseOffset }] = (await read()).responses[0].partitionResponses;
    responses.push([errorCode, baseOffset]);
  }
  const offsets = [0, 1, count + 1, count + 3, 2 * count + 3];
  assertEquals(responses, offsets.map((offset) => [kafkaError.none, offset]));
  const { batches: [last] } = await fetch(client, 2 * count + 2);
  assertEquals(displayText([...recordsOf(last)].at(-1)!.value!), lineOf(count - 1));
  const numbered = largeBatch(count, "gzip", PRODUCER);
  assertEquals(await client.produce(numbered), [kafkaError.none, 2 * count + 6]);
  await client.send("Produce", 7, produceRequest(large, 0));
  assertEquals(await client.produce(batchOf(1)), [kafkaError.none, 4 * count + 6]);
});

Deno.test("a large batch is abandoned when its client disconnects, unless it expects no response", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  const count = 4_000;
  const large = largeBatch(count, "gzip");
  for (const acks of [-1, 0]) {
    using client = await world.client("b1");
    await client.send("Produce", 7, produceRequest(large, acks));
  }
  const { machine } = world.brokers.partition("b1")!;
  await world.brokers.until("the second batch", () => machine.endOffset > 0);
  using client = await world.client("b1");
  assertEquals(await client.produce(batchOf(1)), [kafkaError.none, count]);
});

Deno.test("the client token is the password of the user named token", async () => {
  await using world = await KafkaWorld.start(1);
  world.brokers.managers.users = [root];
  world.brokers.managers.usersVersion = 2;
  const { access } = world.brokers.get("b1").broker;
  await world.brokers.until("the users", () => access.required);
  using client = await world.client("b1");
  assertEquals(await client.logIn("token", "guess"), kafkaError.saslAuthenticationFailed);
  assertEquals(await client.logIn("token", clientToken("")), kafkaError.none);
  assertEquals(await client.produce(batchOf(1)), [kafkaError.none, 0]);
});

withClient.test(
  "offsets are found by special timestamp, by time and by leader epoch",
  async (client, world) => {
    await client.produce(batchOf(3, {}, 5_000));
    await client.produce(batchOf(3, {}, 7_000));
    await client.produce(batchOf(1, {}, 6_000));
    const look = async (timestamp: number, version = 4) => {
      const topics = [{ name: "g", partitions: [{ partitionIndex: 0, timestamp }] }];
      const [found] = (await client.ask("ListOffsets", version, { topics })).topics[0].partitions;
      return version === 0 ? found.oldStyleOffsets : [found.offset, found.timestamp];
    };
    assertEquals(await look(-1), [7, -1]);
    assertEquals(await look(-2), [0, -1]);
    assertEquals(await look(-3), [5, 7_002]);
    assertEquals(await look(5_001), [1, 5_001]);
    assertEquals(await look(6_500), [3, 7_000]);
    assertEquals(await look(9_000), [-1, -1]);
    assertEquals(await look(-1, 0), [7]);
    const { term } = world.brokers.partition("b1")!.replica.raft;
    const endOf = async (leaderEpoch: number) => {
      const topics = [{ topic: "g", partitions: [{ partition: 0, leaderEpoch }] }];
      const [end] = (await client.ask("OffsetForLeaderEpoch", 3, { topics })).topics[0].partitions;
      return [end.leaderEpoch, end.endOffset];
    };
    assertEquals(await endOf(term), [term, 7]);
    assertEquals(await endOf(0), [0, 7], "an offset that was committed with epoch 0 is valid");
  },
);

withClient.test("message sets of old producers are stored as record batches", async (client) => {
  for (const [at, { set, compression }] of recorded.old.entries()) {
    assertEquals(await client.produce(Uint8Array.fromBase64(set), 1, 2), [kafkaError.none, 3 * at]);
    const { batches: [batch] } = await fetch(client, 3 * at);
    assertEquals(readBatchHeader(batch).compression, compression);
  }
});

withClient.test(
  "records are deleted up to an offset, also within a batch",
  async (client, world) => {
    for (const count of [3, 2, 4]) await client.produce(batchOf(count));
    const deleteBefore = async (offset: number) => {
      const topics = [{ name: "g", partitions: [{ partitionIndex: 0, offset }] }];
      const response = await client.ask("DeleteRecords", 1, { topics, timeoutMs: 1_000 });
      const [{ errorCode, lowWatermark }] = response.topics[0].partitions;
      return errorCode === kafkaError.none ? lowWatermark : -errorCode;
    };
    assertEquals(await deleteBefore(4), 4);
    assertEquals((await fetch(client, 0)).errorCode, kafkaError.offsetOutOfRange);
    assertEquals((await fetch(client, 4)).from, [3, 5]);
    assertEquals(await deleteBefore(10), -kafkaError.offsetOutOfRange);
    assertEquals(await deleteBefore(-1), 9);
    assertEquals((await fetch(client, 9)).from, []);
    assertEquals(world.audited, [
      "anonymous: delete messages of g/0 before offset 4: done",
      "anonymous: delete messages of g/0 before offset 9: done",
    ]);
  },
);

Deno.test("metadata lists brokers by node id, and a leader for every partition", async () => {
  await using world = await KafkaWorld.start(2);
  using client = await world.client("b2");
  const all = await client.ask("Metadata", 0, { topics: [] });
  assertEquals(all.brokers.map(({ nodeId }) => nodeId), [1, 2]);
  assertEquals(all.brokers.every(({ host, port }) => host === "127.0.0.1" && port > 0), true);
  assertEquals(all.topics.map(({ name }) => name), ["g"]);
  const [partition] = all.topics[0].partitions;
  assertEquals([partition.leaderId, partition.isrNodes], [1, [1, 2]]);
  assertEquals((await client.ask("Metadata", 8, { topics: [] })).topics, []);
  assertEquals((await client.ask("Metadata", 8, { topics: null })).topics.length, 1);
  assertEquals((await client.ask("Metadata", 8, { topics: null })).controllerId, 2);
});

Deno.test("metadata does not report a leader whose connections have just closed", async () => {
  await using world = await KafkaWorld.start(2);
  using client = await world.client("b2");
  const leader = async () => {
    const { topics } = await client.ask("Metadata", 8, { topics: null });
    return topics[0].partitions[0].leaderId;
  };
  const { raft } = world.brokers.partition("b1")!.replica;
  world.reported = { leader: world.brokers.id("b1"), leaderTerm: raft.term };
  assertEquals(await leader(), 1);
  world.disconnected = world.brokers.ids("b1");
  assertEquals(await leader(), 2, "the broker that answers");
  world.disconnected = [];
  assertEquals(await leader(), 1);
});

Deno.test("while no manager responds, clients get cached metadata without waiting", async () => {
  {
    await using world = await KafkaWorld.start(1);
    using client = await world.client("b1");
    const topicsNow = async () =>
      (await client.ask("Metadata", 8, { topics: null })).topics.map(({ name }) => name);
    assertEquals(await topicsNow(), ["g"]);
    world.managers = "refuse";
    assertEquals(await topicsNow(), ["g"]);
    world.managers = "hang";
    assertEquals([await topicsNow(), await topicsNow()], [["g"], ["g"]]);
  }
  await using world = await KafkaWorld.start(1);
  using client = await world.client("b1");
  const codes = async (name: string) =>
    (await client.ask("Metadata", 8, { topics: [{ name }], allowAutoTopicCreation: true }))
      .topics.map(({ errorCode }) => errorCode);
  assertEquals(await codes("g"), [kafkaError.none]);
  world.managers = "refuse";
  assertEquals(await codes("g"), [kafkaError.none]);
  world.managers = "answer";
  assertEquals(await codes("g"), [kafkaError.none]);
  assertEquals(await codes("later"), [kafkaError.none], "what is new is asked for");
});

Deno.test("a client that violates the protocol loses its connection, and other clients do not", async () => {
  await using world = await KafkaWorld.start(1);
  using sound = await world.client("b1");
  const broken = [
    [0, 0, 0, 8, 0, 99, 0, 0, 0, 0, 0, 1], // This API does not exist.
    [0, 0, 0, 10, 0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff], // This request is truncated.
    [0, 0xff, 0xff, 0xff, 0, 3, 0, 8], // This length exceeds the limit.
    [0, 0xff, 0xff, 0xff, 0, 0, 0, 14], // So does this one, for an unsupported version.
    [0, 0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 0, 0, 0]
      .concat([0x7f, 0xff, 0xff, 0xff]), // This request has too many topics.
  ];
  for (const bytes of broken) {
    using client = await world.client("b1");
    await client.write(Uint8Array.from(bytes));
    assertEquals(await client.read(), null);
  }
  assertEquals(await sound.produce(batchOf(1)), [kafkaError.none, 0]);
});

withClient.test("a batch of many messages is one entry, whatever its size", async (client) => {
  const message = (at: number) => ({ value: new Uint8Array(1_000).fill(at), timestampMs: at });
  const batch = batchWith(Array.from({ length: 900 }, (_, at) => message(at)));
  assertEquals(await client.produce(batch), [kafkaError.none, 0]);
  const fetched = await fetch(client, 899, { partitionMaxBytes: 10 });
  assertEquals(fetched.batches[0].subarray(16), batch.subarray(16));
});
