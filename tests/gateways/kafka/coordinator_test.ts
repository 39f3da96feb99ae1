/**
 * These tests check the transactions of Kafka clients with real brokers and coordinator partitions.
 */

import { assertEquals } from "@std/assert";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import {
  createCoordinatorTopicMethod,
  createTopicMethod,
  deleteTopicMethod,
} from "../../../lib/protocol/mod.ts";
import { eventually } from "../../support/real_time.ts";
import { WholeCluster } from "../../protocol/access/whole_cluster.ts";
import type { RawKafkaClient } from "./client.ts";
import { commitOf, joinOf, NO_MEMBER, subscription } from "./groups/fixture.ts";

const { none, unstableOffsetCommit, producerFenced, invalidTransactionState } = kafkaError;
const id = "copier";
const groupId = "billing";
const name = "orders";

class Producer {
  private constructor(
    private readonly client: RawKafkaClient,
    private readonly producer: { readonly producerId: number; readonly producerEpoch: number },
  ) {}

  static async begin(client: RawKafkaClient): Promise<Producer> {
    const request = { transactionalId: id, transactionTimeoutMs: 60_000 };
    const { producerId, producerEpoch } = await eventually("a producer id", async () => {
      const response = await client.ask("InitProducerId", 5, request);
      return response.errorCode === none ? response : null;
    });
    return new Producer(client, { producerId, producerEpoch });
  }

  async addPartition(): Promise<number> {
    const { resultsByTopicV3AndBelow: [topic] } = await this.client.ask("AddPartitionsToTxn", 3, {
      v3AndBelowTransactionalId: id,
      v3AndBelowProducerId: this.producer.producerId,
      v3AndBelowProducerEpoch: this.producer.producerEpoch,
      v3AndBelowTopics: [{ name, partitions: [0] }],
    });
    return topic.resultsByPartition[0].partitionErrorCode;
  }

  async commitOffset(committedOffset: number, version = 4): Promise<number[]> {
    const request = { transactionalId: id, ...this.producer, groupId };
    const { errorCode } = await this.client.ask("AddOffsetsToTxn", 4, request);
    const commit = { ...request, ...commitOf(0, committedOffset, "", name, 3) };
    const { topics } = await this.client.ask("TxnOffsetCommit", version, commit);
    return [errorCode, topics[0].partitions[0].errorCode];
  }

  async end(committed: boolean): Promise<number> {
    const request = { transactionalId: id, ...this.producer, committed };
    return (await this.client.ask("EndTxn", 4, request)).errorCode;
  }
}

async function offset(client: RawKafkaClient, requireStable: boolean): Promise<[number, number]> {
  const topics = [{ name, partitionIndexes: [0] }];
  const response = await client.ask("OffsetFetch", 7, { groupId, topics, requireStable });
  const { errorCode, committedOffset } = response.topics[0].partitions[0];
  return [errorCode, committedOffset];
}

async function epochOf(client: RawKafkaClient): Promise<number> {
  const topics = [{ name, partitionIndexes: [0] }];
  const response = await client.ask("OffsetFetch", 7, { groupId, topics });
  return response.topics[0].partitions[0].committedLeaderEpoch;
}

async function commitAlone(client: RawKafkaClient, leaderEpoch: number): Promise<number> {
  const request = { groupId, ...NO_MEMBER, ...commitOf(0, 5, "", name, leaderEpoch) };
  const { topics } = await client.ask("OffsetCommit", 8, request);
  return topics[0].partitions[0].errorCode;
}

async function stateOf(client: RawKafkaClient): Promise<string> {
  const response = await client.ask("DescribeTransactions", 0, { transactionalIds: [id] });
  return response.transactionStates[0].transactionState;
}

Deno.test("a Kafka client's transaction with partitions and offsets of a group", async () => {
  await using cluster = await WholeCluster.start();
  await cluster.ask("root", createCoordinatorTopicMethod, { topics: [name] });
  using client = await cluster.kafkaClient("root");
  const first = await Producer.begin(client);
  assertEquals(await stateOf(client), "Empty");
  assertEquals(await first.end(true), invalidTransactionState);
  assertEquals(await first.addPartition(), none);
  assertEquals(await first.commitOffset(5), [none, none]);
  assertEquals(await stateOf(client), "Ongoing");
  assertEquals(await offset(client, true), [unstableOffsetCommit, -1]);
  const all = await client.ask("OffsetFetch", 7, { groupId, topics: null, requireStable: true });
  assertEquals(all.topics[0]?.partitions[0].errorCode, unstableOffsetCommit);
  assertEquals(await offset(client, false), [none, -1]);
  assertEquals(await first.end(true), none);
  const stable = async () => {
    const [errorCode, found] = await offset(client, true);
    return errorCode === none ? found : null;
  };
  assertEquals(await eventually("the offset is stable", stable), 5);
  assertEquals(await epochOf(client), 3, "the leader's epoch is kept with it");
  for (const epoch of [4, -1]) {
    assertEquals([await commitAlone(client, epoch), await epochOf(client)], [none, epoch]);
  }

  assertEquals(await first.addPartition(), none);
  assertEquals(await first.commitOffset(9), [none, none]);
  const second = await Producer.begin(client);
  assertEquals(await first.end(true), producerFenced);
  assertEquals(await eventually("the offset is stable", stable), 5, "it was aborted");
  assertEquals(await second.addPartition(), none);
  const join = { ...joinOf(groupId, subscription(name)), sessionTimeoutMs: 60_000 };
  assertEquals((await client.ask("JoinGroup", 3, join)).errorCode, none);
  // Older clients do not identify their group member.
  assertEquals(await second.commitOffset(7, 2), [none, none]);
  assertEquals(await second.end(true), none);

  const listed = (transactionalIdPattern: string | null) =>
    Promise.all(cluster.brokers.map(async ({ address }) => {
      using client = await cluster.kafkaClient("root", address);
      const request = { stateFilters: [], producerIdFilters: [], transactionalIdPattern };
      const { transactionStates } = await client.ask("ListTransactions", 2, request);
      return transactionStates.map(({ transactionalId }) => transactionalId);
    }));
  assertEquals((await listed(null)).flat(), [id], "one broker lists it");
  assertEquals((await listed(`${id[0]}.*`)).flat(), [id]);
  assertEquals((await listed("no.*")).flat(), []);
});

Deno.test("a recreated topic inherits neither the committed offset nor the epoch of the deleted one", async () => {
  await using cluster = await WholeCluster.start();
  await cluster.ask("root", createCoordinatorTopicMethod, { topics: [name] });
  using client = await cluster.kafkaClient("root");
  await eventually("a commit", async () => await commitAlone(client, 4) === none);
  assertEquals([await offset(client, false), await epochOf(client)], [[none, 5], 4]);
  const settings = { retentionBytes: 0, retentionMs: 0 };
  await cluster.ask("root", deleteTopicMethod, { requestId: "delete", name });
  await cluster.ask("root", createTopicMethod, {
    requestId: "again",
    name,
    partitions: 1,
    settings,
  });
  const committed = await eventually("an answer", async () => {
    const [errorCode, found] = await offset(client, false);
    return errorCode === none ? [found, await epochOf(client)] : null;
  });
  assertEquals(committed, [-1, -1]);
});
