/** This module implements a program that sends bursts of batches, and often replaces its producer. */

import { sleep } from "../../../base/clock.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import { ClientProcess } from "../deployment/clients.ts";
import { KafkaSession, responseOrNull } from "../transactions/kafka_session.ts";
import { TOPIC } from "./options.ts";
import { IdempotentProducer, type KafkaClientKind, type ProducerConnection } from "./producer.ts";

const MAX_BURST_BATCHES = 8;
const MAX_BURST_INTERVAL_MS = 300;
const SOFTWARE = {
  librdkafka: { softwareName: "librdkafka", softwareVersion: "2.16.0" },
  java: { softwareName: "apache-kafka-java", softwareVersion: "4.1.0" },
} as const;

export class ProducingProgram extends ClientProcess {
  /** All producers so far. Only the last one is in use. */
  readonly producers: IdempotentProducer[] = [];
  /** Whether the program starts no further bursts. */
  isSuspended = false;
  private isInBurst = false;
  private readonly imitated = this.random.pick<KafkaClientKind>(["librdkafka", "java"]);
  private readonly session = new KafkaSession(
    this,
    this.random.pick([300, 1_000, 3_000]),
    undefined,
    SOFTWARE[this.imitated],
  );

  get isIdle(): boolean {
    return !this.isInBurst && (this.producers.at(-1)?.pendingCount ?? 0) === 0;
  }

  async run(): Promise<never> {
    const { random, clock } = this;
    for (;; await sleep(clock, random.between(1, MAX_BURST_INTERVAL_MS))) {
      if (this.isSuspended || !this.isIdle) continue;
      this.isInBurst = true;
      if (this.producers.length === 0 || random.chance(0.4)) await this.replaceProducer();
      for (let left = random.between(1, MAX_BURST_BATCHES); left > 0; left -= 1) {
        this.producers.at(-1)!.add();
        if (random.chance(0.3)) await sleep(clock, random.between(1, 30));
      }
      this.isInBurst = false;
    }
  }

  private async replaceProducer(): Promise<void> {
    const { session, producers, imitated, clock } = this;
    const request = { transactionalId: null, transactionTimeoutMs: 0 };
    for (;; await session.backOff()) {
      const response = await responseOrNull(
        session.cluster.callAnyBroker("InitProducerId", 1, request),
      );
      if (response?.errorCode !== kafkaError.none) continue;
      const { producerId, producerEpoch } = response;
      const name = `${this.name}.${producers.length + 1}`;
      const identity = { producerId, producerEpoch };
      producers.push(
        new IdempotentProducer(name, imitated, identity, connectionOf(session), clock),
      );
      return;
    }
  }
}

function connectionOf({ cluster }: KafkaSession): ProducerConnection {
  return {
    async produce(batch) {
      const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records: [batch] }] }];
      const request = { acks: -1, timeoutMs: 30_000, topicData };
      const response = await responseOrNull(cluster.callLeader(TOPIC, 0, "Produce", 7, request));
      return response?.responses[0].partitionResponses[0].errorCode ?? null;
    },
    refresh: () => responseOrNull(cluster.refresh()),
  };
}
