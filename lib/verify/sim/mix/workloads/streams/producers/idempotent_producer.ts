/**
 * This module implements an idempotent Kafka producer for one partition, which handles responses as
 * librdkafka 2 or the Java client 4 does. Both clients raise their epoch after some errors and send
 * all unacknowledged batches again, which the partition then cannot recognise as duplicates.
 */

import { utf8 } from "../../../../../../base/encoding/bytes.ts";
import { type Clock } from "../../../../../../base/time/clock.ts";
import { limits } from "../../../../../../base/limits.ts";
import { BatchBuilder } from "../../../../../../protocol/batch/batch_writer.ts";
import { kafkaError } from "../../../../../../gateways/kafka/wire/error_codes.ts";
import type { ProducerIdentity } from "../../../../../../protocol/mod.ts";
import { RETRIABLE } from "../kafka/session.ts";

/**
 * The client that a producer imitates.
 *
 * - `librdkafka` takes the success of a batch for the success of all earlier ones. After a failure,
 *   it waits for all responses and then sends all batches again. Error 45 is fatal for its oldest
 *   batch, and raises its epoch for any other (`rd_kafka_handle_idempotent_Produce_error`).
 * - `java` needs a response for each batch, and retries only its oldest one. New batches follow that
 *   retry, however many have succeeded since. Error 45 raises its epoch for the batch behind the last
 *   acknowledged one, and is retried for any other (`TransactionManager.canRetry`).
 */
export type KafkaClientKind = "librdkafka" | "java";

/** The path to the leader of one partition. */
export interface ProducerConnection {
  /** Sends a batch once. Resolves with the error code, or with null if no response arrived. */
  produce(batch: Uint8Array): Promise<number | null>;
  /** Waits briefly, and looks up the leader again. */
  backOff(): Promise<unknown>;
}

interface Batch {
  /** The position among all batches of the producer, which a new epoch does not change. */
  readonly number: number;
  readonly value: string;
  readonly onDelivered: () => void;
  state: "unsent" | "in_flight" | "failed";
}

export class IdempotentProducer {
  /** The error code that the real client would have reported to its application. */
  failure: number | null = null;
  private added = 0;
  private pending: Batch[] = [];
  /** The number of the batch that has the sequence number 0 in the current epoch. */
  private firstOfEpoch = 0;
  /** The number that follows the highest acknowledged batch. */
  private nextToAcknowledge = 0;
  private inFlight = 0;
  private isBackingOff = false;
  private needsBackoff = false;
  private needsEpoch = false;

  constructor(
    private readonly client: KafkaClientKind,
    private identity: ProducerIdentity,
    private readonly connection: ProducerConnection,
    private readonly clock: Clock,
  ) {}

  get isIdle(): boolean {
    return this.pending.length === 0 || this.failure !== null;
  }

  /** Sends a batch of one message. */
  add(value: string, onDelivered: () => void): void {
    this.pending.push({ number: this.added++, value, onDelivered, state: "unsent" });
    this.sendMore();
  }

  private sendMore(): void {
    if (this.isBackingOff || this.failure !== null) return;
    if (this.needsBackoff) {
      if (this.client === "java" || this.inFlight === 0) void this.backOff();
      return;
    }
    if (this.needsEpoch) this.raiseEpoch();
    for (const [at, batch] of this.pending.entries()) {
      if (this.inFlight === limits.producerInflight) return;
      if (this.client === "java" && batch.state === "failed" && at > 0) return;
      if (batch.state !== "in_flight") void this.attempt(batch);
    }
  }

  private async backOff(): Promise<void> {
    this.isBackingOff = true;
    this.needsBackoff = false;
    await this.connection.backOff();
    this.isBackingOff = false;
    this.sendMore();
  }

  /** An idempotent producer raises its epoch without asking a broker. */
  private raiseEpoch(): void {
    this.needsEpoch = false;
    this.identity = { ...this.identity, producerEpoch: this.identity.producerEpoch + 1 };
    this.firstOfEpoch = this.nextToAcknowledge = this.pending[0]?.number ?? this.added;
  }

  private async attempt(batch: Batch): Promise<void> {
    const { identity } = this;
    const builder = new BatchBuilder();
    builder.add(null, utf8(batch.value), this.clock.wallMs());
    const baseSequence = batch.number - this.firstOfEpoch;
    batch.state = "in_flight";
    this.inFlight += 1;
    const code = await this.connection.produce(builder.finish({ ...identity, baseSequence }));
    this.inFlight -= 1;
    if (code === kafkaError.none || code === kafkaError.duplicateSequenceNumber) {
      this.acknowledge(batch);
    } else if (this.pending.includes(batch)) {
      batch.state = "failed";
      this.needsBackoff = true;
      this.handleError(batch, code, identity === this.identity);
    }
    this.sendMore();
  }

  private acknowledge({ number }: Batch): void {
    this.nextToAcknowledge = Math.max(this.nextToAcknowledge, number + 1);
    const isDelivered = (other: Batch) =>
      this.client === "librdkafka" ? other.number <= number : other.number === number;
    for (const { onDelivered } of this.pending.filter(isDelivered)) onDelivered();
    this.pending = this.pending.filter((other) => !isDelivered(other));
  }

  private handleError({ number }: Batch, code: number | null, isCurrentEpoch: boolean): void {
    if (code === null || code === kafkaError.kafkaStorageError || RETRIABLE.includes(code)) return;
    if (code === kafkaError.outOfOrderSequenceNumber) {
      const isNext = number === this.nextToAcknowledge;
      if (this.client === "java") {
        this.needsEpoch ||= isNext && isCurrentEpoch;
        return;
      }
      this.needsEpoch = true;
      if (!isNext) return;
    }
    this.failure ??= code;
  }
}
