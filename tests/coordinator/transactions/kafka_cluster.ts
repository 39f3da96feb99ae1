/**
 * This module provides a cluster on virtual time, and connections that send single Kafka requests
 * for transactions to it.
 */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import type {
  ApiName,
  DecodedKafkaResponse,
  KafkaRequestInput,
} from "../../../lib/gateways/kafka/messages/mod.ts";
import { COORDINATOR_TOPIC, type ProducerIdentity } from "../../../lib/protocol/mod.ts";
import { readAll } from "../../../lib/verify/sim/deployment/clients.ts";
import type { Machine } from "../../../lib/verify/sim/deployment/machine.ts";
import type { DeploymentOptions } from "../../../lib/verify/sim/deployment/options.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { produceRequest, RawKafkaClient } from "../../gateways/kafka/client.ts";
import { commitOf, NO_MEMBER } from "../../gateways/kafka/groups/fixture.ts";

export const TOPIC = "orders";
export const GROUP = "billing";

export interface Producer extends ProducerIdentity {
  readonly transactionalId: string;
}

export class KafkaCluster {
  private constructor(readonly time: VirtualCluster) {}

  static async start(options: Partial<DeploymentOptions> = {}): Promise<KafkaCluster> {
    const time = await VirtualCluster.start(1, options);
    await time.settle(time.createTopic(TOPIC, 2));
    await time.run(2_000);
    return new KafkaCluster(time);
  }

  /** Returns the broker that leads a partition. */
  leaderOf(topic: string, partition: number): Machine {
    const { deployment } = this.time;
    const { raftGroupId } = deployment.metadata!.topics.get(topic)!.partitions[partition];
    const leads = (broker: Machine) =>
      broker.running &&
      broker.replicas().some(({ group, isLeader }) =>
        isLeader && group.split("@")[0] === raftGroupId
      );
    return deployment.brokers.find(leads)!;
  }

  coordinatorOf({ transactionalId }: Producer): Machine {
    return this.leaderOf(COORDINATOR_TOPIC, coordinatorPartitionOf(transactionalId));
  }

  otherThan(broker: Machine): Machine {
    return this.time.deployment.brokers.find((other) => other !== broker)!;
  }

  /** Connects to the leader of the topic's first partition by default. */
  async connect(broker = this.leaderOf(TOPIC, 0)): Promise<Connection> {
    const { time } = this;
    const client = await time.settle(RawKafkaClient.connect(broker.address, time.program.sockets));
    return new Connection(time, client);
  }

  /** Returns the committed messages of the first partition, once all decisions have arrived. */
  async committed(): Promise<string[]> {
    await this.time.run(1_000);
    const { values } = await this.time.settle(readAll(this.time.program, TOPIC, 0));
    return [...values.values()];
  }
}

/**
 * Each method sends one request and returns its error code. A test models a delayed request by sending it
 * late on a connection that the client would have abandoned.
 */
export class Connection {
  constructor(private readonly time: VirtualCluster, readonly client: RawKafkaClient) {}

  ask<Name extends ApiName>(
    name: Name,
    version: number,
    request: KafkaRequestInput<Name>,
  ): Promise<DecodedKafkaResponse<Name>> {
    return this.time.settle(this.client.ask(name, version, request));
  }

  async init(transactionalId = "copier"): Promise<Producer> {
    const request = { transactionalId, transactionTimeoutMs: 600_000 };
    for (;;) {
      const { errorCode, producerId, producerEpoch } = await this.ask("InitProducerId", 4, request);
      if (errorCode === kafkaError.none) return { transactionalId, producerId, producerEpoch };
      assertEquals(errorCode, kafkaError.concurrentTransactions);
    }
  }

  async addPartition({ transactionalId, producerId, producerEpoch }: Producer): Promise<number> {
    const { resultsByTopicV3AndBelow: [topic] } = await this.ask("AddPartitionsToTxn", 3, {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: [{ name: TOPIC, partitions: [0] }],
    });
    return topic.resultsByPartition[0].partitionErrorCode;
  }

  async addOffsets(producer: Producer): Promise<number> {
    return (await this.ask("AddOffsetsToTxn", 3, { ...producer, groupId: GROUP })).errorCode;
  }

  async end(producer: Producer, outcome: "commit" | "abort"): Promise<number> {
    return (await this.ask("EndTxn", 3, { ...producer, committed: outcome === "commit" }))
      .errorCode;
  }

  batchRequest(producer: Producer, baseSequence: number, value: string) {
    const builder = new BatchBuilder();
    builder.add(null, utf8(value), 1_000);
    const batch = builder.finish({ ...producer, baseSequence, isTransactional: true });
    const { transactionalId } = producer;
    return { ...produceRequest(batch, -1, TOPIC), transactionalId };
  }

  async produce(producer: Producer, baseSequence: number, value: string, version = 9) {
    const request = this.batchRequest(producer, baseSequence, value);
    const { responses } = await this.ask("Produce", version, request);
    return responses[0].partitionResponses[0].errorCode;
  }

  async sendOffset(
    producer: Producer,
    offset: number,
    { member = NO_MEMBER, partition = 0, version = 3 } = {},
  ): Promise<number> {
    const offsets = commitOf(partition, offset, "", TOPIC);
    const request = { ...producer, groupId: GROUP, ...member, ...offsets };
    const { topics } = await this.ask("TxnOffsetCommit", version, request);
    return topics[0].partitions[0].errorCode;
  }

  /** Returns the group's committed offset, once all decisions have arrived. */
  async committedOffset(partition = 0): Promise<number> {
    await this.time.run(1_000);
    const topics = [{ name: TOPIC, partitionIndexes: [partition] }];
    const response = await this.ask("OffsetFetch", 7, { groupId: GROUP, topics });
    return response.topics[0].partitions[0].committedOffset;
  }

  async stateOf({ transactionalId }: Producer): Promise<string> {
    const request = { transactionalIds: [transactionalId] };
    const { transactionStates } = await this.ask("DescribeTransactions", 0, request);
    return transactionStates[0].transactionState;
  }
}

/** Asserts that each request succeeds at its first attempt. */
export async function succeed(...requests: (() => Promise<number>)[]): Promise<void> {
  for (const request of requests) assertEquals(await request(), kafkaError.none, `${request}`);
}

/** Asserts that a request is rejected with `code` once, and that its retry succeeds. */
export async function succeedOnRetry(code: number, request: () => Promise<number>): Promise<void> {
  assertEquals([await request(), await request()], [code, kafkaError.none], `${request}`);
}
