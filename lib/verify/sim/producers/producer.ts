/**
 * This module implements an idempotent Kafka producer with five batches in flight. Like librdkafka,
 * it takes the success of a batch for the success of all earlier ones, and fails if its oldest batch
 * is out of order.
 */

import { utf8 } from "../../../base/bytes.ts";
import { limits } from "../../../base/limits.ts";
import { BatchBuilder } from "../../../queue/batch/batch_writer.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import type { ProducerIdentity } from "../../../queue/protocol/mod.ts";
import { BrokenInvariant } from "../oracle.ts";
import { type KafkaSession, responseOrNull, RETRIABLE } from "../transactions/kafka_session.ts";
import { TOPIC } from "./options.ts";

/**
 * After a failure, librdkafka waits for all responses and then sends all batches again. The Java
 * client retries one batch at a time, and may turn to a new leader with batches in flight.
 */
export type RetryStyle = "librdkafka" | "java";

interface Batch {
  readonly sequence: number;
  state: "unsent" | "in_flight" | "failed";
}

export class IdempotentProducer {
  /** The number of batches that were added. Each has one message, `NAME SEQUENCE`. */
  added = 0;
  /** The number of batches that the producer has reported as delivered. */
  delivered = 0;
  failure: Error | null = null;
  private readonly pending: Batch[] = [];
  private inFlight = 0;
  private isBackingOff = false;
  private hasFailure = false;

  constructor(
    readonly name: string,
    private readonly session: KafkaSession,
    private readonly identity: ProducerIdentity,
    private readonly style: RetryStyle,
  ) {}

  get pendingCount(): number {
    return this.pending.length;
  }

  add(): void {
    this.pending.push({ sequence: this.added++, state: "unsent" });
    this.sendMore();
  }

  private sendMore(): void {
    if (this.isBackingOff || this.failure !== null) return;
    if (this.hasFailure) {
      if (this.style === "java" || this.inFlight === 0) void this.backOff();
      return;
    }
    for (const [at, batch] of this.pending.slice(0, limits.producerInflight).entries()) {
      if (this.style === "java" && batch.state === "failed" && at > 0) return;
      if (batch.state !== "in_flight") void this.attempt(batch);
    }
  }

  private async backOff(): Promise<void> {
    this.isBackingOff = true;
    this.hasFailure = false;
    await this.session.backOff();
    this.isBackingOff = false;
    this.sendMore();
  }

  private async attempt(batch: Batch): Promise<void> {
    const wasOldest = batch === this.pending[0];
    batch.state = "in_flight";
    this.inFlight += 1;
    const code = await this.send(batch);
    this.inFlight -= 1;
    if (code === kafkaError.none) {
      this.delivered = Math.max(this.delivered, batch.sequence + 1);
      this.pending.splice(0, this.pending.indexOf(batch) + 1);
    } else if (this.pending.includes(batch)) {
      batch.state = "failed";
      this.hasFailure = true;
      const isOldest = wasOldest || (this.style === "librdkafka" && batch === this.pending[0]);
      const isRetried = code === null || code === kafkaError.kafkaStorageError ||
        RETRIABLE.includes(code) || (code === kafkaError.outOfOrderSequenceNumber && !isOldest);
      const message =
        `producers: batch ${batch.sequence} of ${this.name} got the fatal error ${code}`;
      if (!isRetried) this.failure ??= new BrokenInvariant(message);
    }
    this.sendMore();
  }

  /** Resolves with the error code, or with null if no response arrived. */
  private async send({ sequence }: Batch): Promise<number | null> {
    const { cluster, process } = this.session;
    const builder = new BatchBuilder();
    builder.add(null, utf8(`${this.name} ${sequence}`), process.clock.wallMs());
    const records = [builder.finish({ ...this.identity, baseSequence: sequence })];
    const topicData = [{ name: TOPIC, partitionData: [{ index: 0, records }] }];
    const request = { acks: -1, timeoutMs: 30_000, topicData };
    const response = await responseOrNull(cluster.callLeader(TOPIC, 0, "Produce", 7, request));
    return response?.responses[0].partitionResponses[0].errorCode ?? null;
  }
}
