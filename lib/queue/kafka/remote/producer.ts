/**
 * Sends record batches to a Kafka cluster elsewhere. Batches are numbered where the cluster gives
 * producers an id: then one that is repeated, since its outcome was not known, is stored once.
 */

import type { Clock } from "../../../base/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { Retry } from "../../../base/retry.ts";
import { NO_PRODUCER, renumberBatch } from "../../batch/batch_header.ts";
import { type BatchBuilder } from "../../batch/batch_writer.ts";
import type { Compression } from "../../batch/compression.ts";
import { kafkaError } from "../error_codes.ts";
import type { RemoteCluster } from "./cluster.ts";

const PRODUCE_VERSION = 3;
const PAUSE_MS = 100;
/** Sequence numbers wrap around. */
const SEQUENCES = 2 ** 31;

/** Codes that another attempt, perhaps at another broker, may not meet. */
const TEMPORARY: readonly number[] = [
  kafkaError.unknownTopicOrPartition,
  kafkaError.leaderNotAvailable,
  kafkaError.notLeaderOrFollower,
  kafkaError.requestTimedOut,
  kafkaError.notEnoughReplicas,
  kafkaError.notEnoughReplicasAfterAppend,
  kafkaError.kafkaStorageError,
];
/** Codes that end a producer's numbering. */
const UNKNOWN_PRODUCER: readonly number[] = [
  kafkaError.outOfOrderSequenceNumber,
  kafkaError.invalidProducerEpoch,
  kafkaError.unknownProducerId,
];

interface Identity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export class RemoteProducer {
  private identity: Identity | null = null;
  private readonly sequences = new Map<string, number>();
  /** Partitions whose last batch failed, and may have been stored under its sequence number. */
  private readonly inDoubt = new Set<string>();

  constructor(
    private readonly cluster: RemoteCluster,
    private readonly clock: Clock,
    private readonly patienceMs: number,
  ) {}

  /**
   * Resolves when the batch is on all replicas that are in sync, with the offset of its first
   * message; below 0 where the cluster does not say. One call for a partition at a time. Rejects with
   * the refusal, or after the patience with the last failure.
   */
  async send(
    topic: string,
    partition: number,
    builder: BatchBuilder,
    compression: Compression,
  ): Promise<number> {
    const place = `${topic}/${partition}`;
    // With the same sequence number this batch would be acknowledged as a duplicate, and be lost.
    if (this.inDoubt.has(place)) this.forgetIdentity();
    const { count } = builder;
    const batch = builder.finish({ compression });
    const retry = new Retry(this.clock, this.clock.monotonicMs() + this.patienceMs);
    const ending = await retry.run(async () => {
      const identity = this.identity ??= await this.newIdentity();
      const baseSequence = this.sequences.get(place) ?? 0;
      if (identity.producerId !== NO_PRODUCER) {
        renumberBatch(batch, identity.producerId, baseSequence, identity.producerEpoch);
      }
      const { code, offset } = await this.produce(topic, partition, batch);
      if (UNKNOWN_PRODUCER.includes(code)) this.forgetIdentity();
      if (code !== kafkaError.none && code !== kafkaError.duplicateSequenceNumber) {
        throw refused(place, code);
      }
      this.sequences.set(place, (baseSequence + count) % SEQUENCES);
      return offset;
    }, ({ retryable }) => retryable ? PAUSE_MS : null);
    if (ending.kind === "answered") return ending.answer;
    this.inDoubt.add(place);
    throw ending.error!;
  }

  private forgetIdentity(): void {
    this.identity = null;
    this.sequences.clear();
    this.inDoubt.clear();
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
      const answer = await this.cluster.askLeader(
        topic,
        partition,
        "Produce",
        PRODUCE_VERSION,
        request,
      );
      const [{ errorCode, baseOffset }] = answer.responses[0].partitionResponses;
      if (TEMPORARY.includes(errorCode)) await this.cluster.refresh([topic]).catch(() => {});
      return { code: errorCode, offset: baseOffset };
    } catch (thrown) {
      await this.cluster.refresh([topic]).catch(() => {});
      throw thrown;
    }
  }

  private async newIdentity(): Promise<Identity> {
    const request = { transactionalId: null, transactionTimeoutMs: 0 };
    const answer = await this.cluster.askAny("InitProducerId", 0, request);
    return answer.errorCode === kafkaError.none
      ? answer
      : { producerId: NO_PRODUCER, producerEpoch: -1 };
  }
}

function refused(place: string, code: number): TrilogError {
  const isTemporary = TEMPORARY.includes(code) || UNKNOWN_PRODUCER.includes(code);
  const name = Object.entries(kafkaError).find(([, known]) => known === code)?.[0] ?? "unknown";
  return new TrilogError(
    isTemporary ? "unavailable" : "invalid_argument",
    `Cannot write to ${place} of the target: error ${code} (${name})`,
  );
}
