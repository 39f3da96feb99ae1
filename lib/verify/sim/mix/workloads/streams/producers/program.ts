/** This module implements a program that sends bursts of batches, and often replaces its producer. */

import { TrilogError } from "../../../../../../base/errors.ts";
import { kafkaError } from "../../../../../../gateways/kafka/wire/error_codes.ts";
import type { Call } from "../../../history.ts";
import type { Sending } from "../../../messages.ts";
import type { Session } from "../../../session.ts";
import type { MixWorld } from "../../../world.ts";
import { DENIED, KafkaSession, responseOrNull, SOFTWARE } from "../kafka/session.ts";
import {
  IdempotentProducer,
  type KafkaClientKind,
  type ProducerConnection,
} from "./idempotent_producer.ts";

/** The topic to which all programs write. They use only its first partition. */
export const TOPIC = "batches";
const POLL_MS = 50;

export interface Burst {
  /** The pause after each batch. */
  readonly pausesMs: readonly number[];
  readonly isNewProducer: boolean;
}

interface NamedProducer {
  readonly name: string;
  readonly sinceMs: number;
  readonly producer: IdempotentProducer;
}

export class ProducingProgram {
  private readonly kafka: KafkaSession;
  private current: NamedProducer | null = null;
  /** The number of bursts that have not ended. */
  bursts = 0;

  constructor(
    private readonly world: MixWorld,
    readonly session: Session,
    private readonly client: KafkaClientKind,
  ) {
    const timeoutMs = session.random.pick([300, 1_000, 3_000, 10_000]);
    this.kafka = new KafkaSession(session, timeoutMs, undefined, SOFTWARE[client]);
    this.kafka.maxBackoffMs = session.random.pick([20, 20, 400]);
  }

  /** Resolves when the producer has delivered all its batches, or has failed. */
  send({ pausesMs, isNewProducer }: Burst): Promise<Call> {
    const { world, session } = this;
    this.bursts += 1;
    return session.send(TOPIC, "kafka", async () => {
      const isUsable = this.current?.producer.failure === null;
      if (!isUsable || (isNewProducer && this.bursts === 1)) {
        this.current = await this.newProducer();
      }
      const { name, producer, sinceMs } = this.current!;
      for (const pauseMs of pausesMs) {
        this.add(name, producer);
        if (pauseMs > 0) await session.sleep(pauseMs);
      }
      while (!producer.isIdle) await session.sleep(POLL_MS);
      this.bursts -= 1;
      if (producer.failure === null) return;
      const evidence = `${name}, which imitates ${this.client}, got error ${producer.failure}`;
      if (!DENIED.includes(producer.failure)) {
        const excuse = world.history.lossSince(sinceMs, ({ topic }) => topic === TOPIC)?.excuse ??
          null;
        world.judge.requireExcuse(excuse, "No error is fatal to a Kafka producer", () => evidence);
      }
      throw new TrilogError("outcome_unknown", evidence);
    });
  }

  private add(sender: string, producer: IdempotentProducer): void {
    const { world } = this;
    const sending: Sending = { startMs: world.nowMs, effectUntilMs: Infinity, outcome: "unknown" };
    producer.add(world.messages.create(TOPIC, sending, { sender }).body, () => {
      sending.outcome = "done";
      sending.effectUntilMs = world.nowMs;
      world.operations.add("acknowledged");
    });
  }

  private async newProducer(): Promise<NamedProducer> {
    const { world, kafka, client, session: { name, clock } } = this;
    const request = { transactionalId: null, transactionTimeoutMs: 0 };
    for (;; await kafka.backOff()) {
      const response = await responseOrNull(
        kafka.cluster.callAnyBroker("InitProducerId", 1, request),
      );
      if (response?.errorCode !== kafkaError.none) continue;
      const { producerId, producerEpoch } = response;
      const identity = { producerId, producerEpoch };
      world.operations.add("producers");
      return {
        name: `${name}.${world.operations.get("producers")}`,
        sinceMs: world.nowMs,
        producer: new IdempotentProducer(client, identity, connectionOf(kafka), clock),
      };
    }
  }
}

function connectionOf(kafka: KafkaSession): ProducerConnection {
  return {
    async produce(batch) {
      const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records: [batch] }] }];
      const request = { acks: -1, timeoutMs: 30_000, topicData };
      const sent = kafka.cluster.callLeader(TOPIC, 0, "Produce", 7, request);
      return (await responseOrNull(sent))?.responses[0].partitionResponses[0].errorCode ?? null;
    },
    backOff: () => kafka.backOff(),
  };
}
