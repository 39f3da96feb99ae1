/**
 * These tests check how Kafka clients see transactions in a partition. The coordinator is a stub
 * that only confirms the participants.
 */

import { assertEquals } from "@std/assert";
import { batchesIn, endOffsetOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { batchOf } from "../../partition/support.ts";
import { produceRequest, type RawKafkaClient } from "./client.ts";
import { withClient } from "./world.ts";

const P = 2 ** 51;
const LATEST = -1;

/** Produces one message, in the transaction of `producerId` if that is given. */
async function produce(client: RawKafkaClient, producerId?: number) {
  const transaction = { producerEpoch: 0, baseSequence: 0, isTransactional: true };
  const batch = batchOf(1, producerId === undefined ? {} : { ...transaction, producerId });
  const request = { ...produceRequest(batch), transactionalId: "t" };
  const { responses } = await client.ask("Produce", 7, request);
  const [{ errorCode, baseOffset }] = responses[0].partitionResponses;
  return [errorCode, baseOffset];
}

/**
 * Reads from the first message on. Returns the reported end of the partition and the offset after
 * the last batch.
 */
async function read(client: RawKafkaClient, isolationLevel: number) {
  const [{ records, lastStableOffset, highWatermark }] = await client.fetch(0, { isolationLevel });
  const listed = await client.ask("ListOffsets", 5, {
    replicaId: -1,
    isolationLevel,
    topics: [{ name: "g", partitions: [{ partitionIndex: 0, timestamp: LATEST }] }],
  });
  const { offset } = listed.topics[0].partitions[0];
  const to = [...batchesIn(records!)].map((batch) => endOffsetOf(batch)).at(-1) ?? 0;
  return { to, offset, lastStableOffset, highWatermark };
}

withClient.test(
  "the isolation level determines whether a Kafka consumer sees open transactions",
  async (client, world) => {
    const open = new Set([P]);
    const { participant } = world.brokers.partition("b1")!;
    participant.coordinators = {
      ...participant.coordinators,
      verifyPartition: ({ producerId }) =>
        Promise.resolve({ open: open.has(producerId), ended: null }),
    };
    assertEquals(await produce(client, P), [kafkaError.none, 0]);
    assertEquals(await produce(client, P + 1), [kafkaError.invalidTransactionState, -1]);
    assertEquals(await produce(client), [kafkaError.none, 1]);
    const ends = { lastStableOffset: 0, highWatermark: 2 };
    assertEquals(await read(client, 0), { to: 2, offset: 2, ...ends });
    assertEquals(await read(client, 1), { to: 0, offset: 0, ...ends });
    const described = await client.ask("DescribeProducers", 0, {
      topics: [{ name: "g", partitionIndexes: [0] }],
    });
    const [producer] = described.topics[0].partitions[0].activeProducers;
    assertEquals([producer.producerId, producer.currentTxnStartOffset], [P, 0]);

    const decision = { term: 1, index: 1 };
    const ended = { producerId: P, producerEpoch: 0, decision, commit: false };
    await participant.close([ended]);
    assertEquals((await read(client, 1)).to, 2);
  },
);
