/**
 * This module sends record batches to an external Kafka cluster. If the cluster issues producer
 * ids, the batches carry sequence numbers, so a batch that is retried after an unknown outcome is
 * stored only once.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import type { Clock } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { Retry } from "../../../base/async/retry.ts";
import { NO_PRODUCER, renumberBatch } from "../../../protocol/batch/batch_header.ts";
import { type BatchBuilder } from "../../../protocol/batch/batch_writer.ts";
import type { Compression } from "../../../protocol/batch/compression.ts";
import { kafkaError } from "../wire/error_codes.ts";
import type { RemoteCluster } from "./cluster.ts";

const PRODUCE_VERSION = 3;
const RETRY_DELAY_MS = 100;
/** Sequence numbers wrap around at this value. */
const SEQUENCE_MODULUS = 2 ** 31;

/** The error codes after which a retry, possibly at another broker, may succeed. */
const RETRIABLE_CODES: readonly number[] = [
  kafkaError.unknownTopicOrPartition,
  kafkaError.leaderNotAvailable,
  kafkaError.notLeaderOrFollower,
  kafkaError.requestTimedOut,
  kafkaError.notEnoughReplicas,
  kafkaError.notEnoughReplicasAfterAppend,
  kafkaError.kafkaStorageError,
];
/** The error codes after which the producer needs a new id and new sequence numbers. */
const PRODUCER_RESET_CODES: readonly number[] = [
  kafkaError.outOfOrderSequenceNumber,
  kafkaError.invalidProducerEpoch,
  kafkaError.unknownProducerId,
];

interface Identity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** The identity under which a partition is written, and the sequence number of its next batch. */
interface Position {
  readonly identity: Identity;
  readonly sequence: number;
}

export class RemoteProducer {
  /** The identity for partitions that have no position. */
  private identity: Identity | null = null;
  private readonly positions = new Map<string, Position>();

  constructor(
    private readonly cluster: RemoteCluster,
    private readonly clock: Clock,
    private readonly retryTimeoutMs: number,
  ) {}

  /**
   * Sends a batch and resolves when all in-sync replicas have stored it. The result is the offset
   * of the batch's first message, or a negative number if the cluster reports no offset. Only one
   * call per partition may be in flight. Rejects with a permanent error immediately, or with the
   * last temporary error after the timeout.
   */
  async send(
    topic: string,
    partition: number,
    builder: BatchBuilder,
    compression: Compression,
  ): Promise<number> {
    const topicPartition = `${topic}/${partition}`;
    const { count } = builder;
    const batch = builder.finish({ compression });
    const retry = new Retry(this.clock, this.clock.monotonicMs() + this.retryTimeoutMs);
    const result = await retry.run(async () => {
      const { identity, sequence: baseSequence } = this.positions.get(topicPartition) ??
        await this.startSequence(topicPartition);
      if (identity.producerId !== NO_PRODUCER) {
        renumberBatch(batch, identity.producerId, baseSequence, identity.producerEpoch);
      }
      const { code, offset } = await this.produce(topic, partition, batch);
      if (PRODUCER_RESET_CODES.includes(code)) this.abandonSequence(topicPartition);
      if (code !== kafkaError.none && code !== kafkaError.duplicateSequenceNumber) {
        throw produceError(topicPartition, code);
      }
      const sequence = (baseSequence + count) % SEQUENCE_MODULUS;
      this.positions.set(topicPartition, { identity, sequence });
      return offset;
    }, ({ retryable }) => retryable ? RETRY_DELAY_MS : null);
    if (result.kind === "answered") return result.response;
    // The failed batch may have been stored under the sequence number that the next one would use.
    // The broker would then acknowledge that one as a duplicate without storing it.
    this.abandonSequence(topicPartition);
    throw result.error!;
  }

  private async startSequence(topicPartition: string): Promise<Position> {
    const position = { identity: this.identity ??= await this.newIdentity(), sequence: 0 };
    this.positions.set(topicPartition, position);
    return position;
  }

  /**
   * Makes a partition continue under a new id. The other partitions keep theirs, because a batch
   * that they are retrying would otherwise be stored twice.
   */
  private abandonSequence(topicPartition: string): void {
    if (this.positions.get(topicPartition)?.identity === this.identity) this.identity = null;
    this.positions.delete(topicPartition);
  }

  private async produce(
    topic: string,
    partition: number,
    batch: Uint8Array,
  ): Promise<{ readonly code: number; readonly offset: number }> {
    const request = {
      acks: -1,
      timeoutMs: 10_000,
      topicData: [{ name: topic, partitionData: [{ index: partition, records: [batch] }] }],
    };
    try {
      const response = await this.cluster.callLeader(
        topic,
        partition,
        "Produce",
        PRODUCE_VERSION,
        request,
      );
      const [{ errorCode, baseOffset }] = response.responses[0].partitionResponses;
      if (RETRIABLE_CODES.includes(errorCode)) {
        await this.cluster.refresh([topic]).catch(
          ignoreBecause("the next attempt refreshes again"),
        );
      }
      return { code: errorCode, offset: baseOffset };
    } catch (thrown) {
      await this.cluster.refresh([topic]).catch(ignoreBecause("the first error is thrown"));
      throw thrown;
    }
  }

  private async newIdentity(): Promise<Identity> {
    const request = { transactionalId: null, transactionTimeoutMs: 0 };
    const response = await this.cluster.callAnyBroker("InitProducerId", 0, request);
    return response.errorCode === kafkaError.none
      ? response
      : { producerId: NO_PRODUCER, producerEpoch: -1 };
  }
}

function produceError(topicPartition: string, code: number): TrilogError {
  const isTemporary = RETRIABLE_CODES.includes(code) || PRODUCER_RESET_CODES.includes(code);
  const name = Object.entries(kafkaError).find(([, candidate]) => candidate === code)?.[0] ??
    "unknown";
  return new TrilogError(
    isTemporary ? "unavailable" : "invalid_argument",
    `Cannot write to ${topicPartition} of the target: error ${code} (${name})`,
  );
}
