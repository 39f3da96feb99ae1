/** This module implements a program that sends bursts of batches, and often replaces its producer. */

import { sleep } from "../../../base/clock.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import { ClientProcess } from "../deployment/clients.ts";
import { KafkaSession, responseOrNull } from "../transactions/kafka_session.ts";
import { IdempotentProducer } from "./producer.ts";

const MAX_BURST_BATCHES = 8;
const MAX_BURST_INTERVAL_MS = 300;

export class ProducingProgram extends ClientProcess {
  /** All producers so far. Only the last one is in use. */
  readonly producers: IdempotentProducer[] = [];
  /** Whether the program starts no further bursts. */
  isSuspended = false;
  private isInBurst = false;
  private readonly session = new KafkaSession(this, this.random.pick([300, 1_000, 3_000]));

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
    const { session, producers, random } = this;
    const request = { transactionalId: null, transactionTimeoutMs: 0 };
    for (;; await session.backOff()) {
      const response = await responseOrNull(
        session.cluster.callAnyBroker("InitProducerId", 1, request),
      );
      if (response?.errorCode !== kafkaError.none) continue;
      const { producerId, producerEpoch } = response;
      const name = `${this.name}.${producers.length + 1}`;
      const style = random.pick(["librdkafka", "java"] as const);
      producers.push(new IdempotentProducer(name, session, { producerId, producerEpoch }, style));
      return;
    }
  }
}
