/**
 * This module implements a transactional producer that uses Kafka's protocol as the Java client and
 * librdkafka do without KIP-890. It keeps the same epoch across transactions, so a late request
 * looks like a current one. Only librdkafka 2 under its usual software name gets a new epoch with
 * each abort. The producer reports the responses that would harm the real client.
 */

import { utf8 } from "../../../../../../base/encoding/bytes.ts";
import { BatchBuilder } from "../../../../../../protocol/batch/batch_writer.ts";
import { kafkaError } from "../../../../../../gateways/kafka/wire/error_codes.ts";
import type {
  DecodedKafkaResponse,
  KafkaRequestInput,
} from "../../../../../../gateways/kafka/messages/mod.ts";
import type { ProducerIdentity } from "../../../../../../protocol/mod.ts";
import type { Message } from "../../../messages.ts";
import {
  type CoordinatorKey,
  KafkaSession,
  responseOrNull,
  RETRIABLE,
  SOFTWARE,
} from "../kafka/session.ts";
import type { TransactionLedger } from "./ledger.ts";
import type { ProcessContext } from "./program.ts";
import { INPUT, OUTPUT } from "./settings.ts";

/**
 * The consumer whose offsets a transaction commits. A consumer that uses no group protocol has the
 * generation -1.
 */
export interface GroupMetadata {
  readonly groupId: string;
  readonly memberId: string;
  readonly generationId: number;
}

interface Batch {
  readonly nextSequence: number;
  readonly bytes: Uint8Array;
}

const NO_IDENTITY: ProducerIdentity = { producerId: -1, producerEpoch: -1 };
const PRODUCE_VERSIONS = { java: 11, librdkafka: 10 } as const;
const MAX_RANDOM_BACKOFF_MS = 60;
const FENCED: readonly number[] = [kafkaError.producerFenced, kafkaError.invalidProducerEpoch];
const SEQUENCE_ERRORS: readonly number[] = [
  kafkaError.outOfOrderSequenceNumber,
  kafkaError.unknownProducerId,
];
/** The shortest time after which a client or a broker gives up on a request and sends it again. */
const MIN_REQUEST_TIMEOUT_MS = 300;

/**
 * A transactional producer. Each step resolves with whether it succeeded, and after a failure the
 * transaction must be aborted.
 */
export class KafkaTransactionalProducer {
  /** The client whose requests and states the producer imitates. */
  readonly client: keyof typeof PRODUCE_VERSIONS;
  private readonly session: KafkaSession;
  private readonly coordinator: CoordinatorKey;
  private readonly transactionTimeoutMs: number;
  /** The maximum number of batches in flight per partition. */
  private readonly maxInFlight: number;
  /** A batch is abandoned after this many attempts without a response. */
  private readonly maxTimeouts: number;
  /**
   * Whether the producer keeps its epoch and reuses the sequence numbers after an abandoned batch,
   * as librdkafka may.
   */
  private readonly reusesSequences: boolean;
  private identity = NO_IDENTITY;
  private needsEpoch = true;
  private readonly sequences = new Map<number, number>();
  /** The partitions that the open transaction has added. */
  private readonly added = new Set<number>();
  private beganAtMs = 0;
  /** Whether a copy of an InitProducerId without a former epoch may still be in the network. */
  private mayFenceItself: boolean;
  private readonly ledger: TransactionLedger;
  private readonly transactionalId: string;
  private readonly isLibrdkafka2: boolean;
  private readonly sinceMs: number;

  constructor(private readonly context: ProcessContext) {
    const { world, ledger, slot, settings: { isLibrdkafka2 }, session: process } = context;
    const transactionalId = this.transactionalId = `id-${slot.name}`;
    this.ledger = ledger;
    this.isLibrdkafka2 = isLibrdkafka2;
    this.sinceMs = world.nowMs;
    this.mayFenceItself = slot.processes.length > 0;
    const { random } = process;
    const timeoutMs = random.pick([MIN_REQUEST_TIMEOUT_MS, 1_000, 3_000, 10_000]);
    const onDisturbance = () => ledger.recordDisturbance();
    const software = isLibrdkafka2 ? SOFTWARE.librdkafka : undefined;
    this.session = new KafkaSession(process, timeoutMs, onDisturbance, software);
    this.coordinator = { key: transactionalId, keyType: 1 };
    this.transactionTimeoutMs = random.pick([3_000, 20_000, 20_000]);
    this.maxInFlight = random.pick([1, 5]);
    this.maxTimeouts = random.pick([1, Infinity]);
    this.reusesSequences = isLibrdkafka2 || random.chance(0.5);
    this.client = isLibrdkafka2 ? "librdkafka" : random.pick(["java", "librdkafka"]);
  }

  disconnect(): Promise<void> {
    return this.session.disconnect();
  }

  /** Obtains a new epoch, unless the current one is still usable after the last transaction. */
  async begin(): Promise<void> {
    const { transactionalId, transactionTimeoutMs, coordinator, session, context: { world } } =
      this;
    this.added.clear();
    while (this.needsEpoch) {
      const request = { transactionalId, transactionTimeoutMs, ...this.identity };
      const startMs = world.nowMs;
      const { code, response: { producerId, producerEpoch } } = await session
        .callCoordinator(coordinator, "InitProducerId", 4, request, ({ errorCode }) => errorCode);
      this.mayFenceItself ||= this.identity === NO_IDENTITY && this.mayHaveCopy(startMs);
      if (FENCED.includes(code)) this.checkFencing();
      // A producer can be fenced by its own late InitProducerId. The application then creates a new
      // producer.
      this.needsEpoch = code !== kafkaError.none;
      this.identity = this.needsEpoch ? NO_IDENTITY : { producerId, producerEpoch };
      this.sequences.clear();
      await session.backOff();
    }
    this.beganAtMs = world.nowMs;
  }

  /** Writes batches to a partition of the output. */
  async produce(partition: number, contents: readonly (readonly Message[])[]): Promise<boolean> {
    if (!await this.addPartition(partition)) return false;
    const batches: Batch[] = [];
    for (const messages of contents) {
      const sequence = batches.at(-1)?.nextSequence ?? this.sequences.get(partition) ?? 0;
      batches.push(this.batchOf(messages, sequence));
    }
    for (let timeouts = 0; batches.length > 0;) {
      const sent = batches.slice(0, this.maxInFlight).map((batch) => this.send(partition, batch));
      const codes = await Promise.all(sent);
      while (codes[0] === kafkaError.none) {
        codes.shift();
        this.sequences.set(partition, batches.shift()!.nextSequence);
      }
      if (codes.length === 0) continue;
      const [code] = codes;
      this.checkBatchFailure(codes);
      if (code !== null && !RETRIABLE.includes(code)) return this.check(code);
      // The Java client retries the batches behind the first failure, but librdkafka aborts.
      const gap = codes.find((later) => later !== null && SEQUENCE_ERRORS.includes(later)) ?? null;
      if (gap !== null && this.client === "librdkafka") return this.check(gap);
      await this.session.backOff();
      if (code === null && ++timeouts >= this.maxTimeouts) {
        this.needsEpoch ||= !this.reusesSequences;
        return false;
      }
    }
    return true;
  }

  /**
   * Adds a group's offsets in a partition of the input to the transaction. Like kafkajs, it sends
   * one request for each without waiting, and retries each after a random delay.
   */
  async sendOffsets(
    group: GroupMetadata,
    partitionIndex: number,
    offsets: readonly number[],
  ): Promise<boolean> {
    const { transactionalId, identity, coordinator, session } = this;
    const { random } = this.context.session;
    const common = { transactionalId, ...identity, ...group };
    const added = await session
      .callCoordinator(coordinator, "AddOffsetsToTxn", 3, common, ({ errorCode }) => errorCode);
    if (!this.check(added.code)) return false;
    const groupCoordinator = { key: group.groupId, keyType: 0 } as const;
    const send = async (committedOffset: number) => {
      const partitions = [{ partitionIndex, committedOffset, committedMetadata: null }];
      const { code } = await session.callCoordinator(
        groupCoordinator,
        "TxnOffsetCommit",
        3,
        { ...common, topics: [{ name: INPUT, partitions }] },
        ({ topics }) => topics[0].partitions[0].errorCode,
        random.between(1, MAX_RANDOM_BACKOFF_MS),
      );
      return code === kafkaError.none;
    };
    await session.addressOf(groupCoordinator);
    if ((await Promise.all(offsets.map(send))).includes(false)) return false;
    // Retries after other errors change the order in Kafka too.
    if (offsets.length === 1 || this.ledger.isUndisturbed) return true;
    this.context.world.judge.excuse("reordered_offsets");
    return await send(offsets.at(-1)!);
  }

  /**
   * Aborts as librdkafka does while its first AddPartitionsToTxn is in flight. It ignores the
   * response to that request, and any error of the abort is fatal. If `disconnects` is true, both
   * requests are sent on new connections.
   */
  async abortWhileAdding(partition: number, disconnects: boolean): Promise<void> {
    if (disconnects) await this.disconnect();
    await this.callOnce("AddPartitionsToTxn", this.addPartitionRequest(partition));
    if (disconnects) await this.disconnect();
    const isAborted = await this.end(false);
    this.ledger.requireWhileUndisturbed(
      isAborted,
      "fatal_abort",
      `the abort of ${this.transactionalId} is fatal`,
    );
  }

  /** Makes one attempt to commit, and resolves with whether it is known to have succeeded. */
  async commitOnce(): Promise<boolean> {
    const request = { transactionalId: this.transactionalId, ...this.identity, committed: true };
    return (await this.callOnce("EndTxn", request))?.errorCode === kafkaError.none;
  }

  async end(committed: boolean): Promise<boolean> {
    const { transactionalId, identity, coordinator, session } = this;
    const request = { transactionalId, ...identity, committed };
    const { code } = await session
      .callCoordinator(coordinator, "EndTxn", 3, request, ({ errorCode }) => errorCode);
    const isOk = this.check(code);
    if (committed || !this.isLibrdkafka2) return isOk;
    this.require(!isOk, "An abort gives librdkafka 2 a new epoch", "has kept its epoch");
    return code === kafkaError.unknownProducerId;
  }

  /**
   * Adds a partition of the output to the transaction. {@link produce} calls this when necessary.
   */
  async addPartition(partition: number): Promise<boolean> {
    if (this.added.has(partition)) return true;
    const { code } = await this.session.callCoordinator(
      this.coordinator,
      "AddPartitionsToTxn",
      3,
      this.addPartitionRequest(partition),
      (response) => response.resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode,
    );
    if (code === kafkaError.none) this.added.add(partition);
    return this.check(code);
  }

  private addPartitionRequest(partition: number): KafkaRequestInput<"AddPartitionsToTxn"> {
    return {
      v3AndBelowTransactionalId: this.transactionalId,
      v3AndBelowProducerId: this.identity.producerId,
      v3AndBelowProducerEpoch: this.identity.producerEpoch,
      v3AndBelowTopics: [{ name: OUTPUT, partitions: [partition] }],
    };
  }

  private async callOnce<Name extends "AddPartitionsToTxn" | "EndTxn">(
    name: Name,
    request: KafkaRequestInput<Name>,
  ): Promise<DecodedKafkaResponse<Name> | null> {
    const address = await this.session.addressOf(this.coordinator);
    const response = await responseOrNull(this.session.cluster.callAt(address, name, 3, request));
    if (response === null) this.ledger.recordDisturbance();
    return response;
  }

  /** `codes` are the results of the batches in flight, from the first one that failed. */
  private checkBatchFailure([code, ...later]: readonly (number | null)[]): void {
    const { ledger, transactionalId: id } = this;
    // The first batch is sent before the leaders are known.
    if (this.session.cluster.id === null) return;
    if (code === null || code === kafkaError.notLeaderOrFollower) ledger.recordDisturbance();
    if (this.client !== "librdkafka") return;
    const isFatal = code === kafkaError.outOfOrderSequenceNumber ||
      (code === kafkaError.unknownProducerId && later.includes(kafkaError.none));
    this.require(
      !isFatal,
      "No error is fatal to a Kafka producer",
      `got error ${code} for a batch`,
    );
    const isRejected = code === kafkaError.notEnoughReplicas;
    ledger.requireWhileUndisturbed(
      !isRejected,
      "rejected_batch",
      `a rejected batch would make an abort of ${id} hang`,
    );
  }

  private batchOf(messages: readonly Message[], baseSequence: number): Batch {
    const builder = new BatchBuilder();
    const nowMs = this.context.session.clock.wallMs();
    for (const { key, body } of messages) builder.add(utf8(key!), utf8(body), nowMs);
    const bytes = builder.finish({ ...this.identity, baseSequence, isTransactional: true });
    return { nextSequence: baseSequence + messages.length, bytes };
  }

  /**
   * Makes one attempt to send a batch. Resolves with the error code, or with null if no response
   * arrived.
   */
  private async send(index: number, { bytes }: Batch): Promise<number | null> {
    const { transactionalId, session: { cluster } } = this;
    const topicData = [{ name: OUTPUT, partitionData: [{ index, records: [bytes] }] }];
    const request = { transactionalId, acks: -1, timeoutMs: 30_000, topicData };
    const sent = cluster.callLeader(
      OUTPUT,
      index,
      "Produce",
      PRODUCE_VERSIONS[this.client],
      request,
    );
    const response = await responseOrNull(sent);
    const code = response?.responses[0].partitionResponses[0].errorCode ?? null;
    return code === kafkaError.duplicateSequenceNumber ? kafkaError.none : code;
  }

  /** Returns whether a request succeeded. After any final error, the producer needs a new epoch. */
  private check(code: number): boolean {
    this.needsEpoch ||= code !== kafkaError.none;
    if (FENCED.includes(code)) this.checkFencing();
    return code === kafkaError.none;
  }

  /**
   * Returns whether a call that has just ended may have left a copy of its request in the network.
   * A broker whose connection to the coordinator is reset retries without waiting for a timeout.
   */
  private mayHaveCopy(startMs: number): boolean {
    const { nowMs, history, deployment } = this.context.world;
    if (nowMs - startMs >= MIN_REQUEST_TIMEOUT_MS) return !this.ledger.isUndisturbed;
    return history.periodsBetween(["hold"], startMs, nowMs).some(({ subject, fromMs }) =>
      fromMs >= startMs && deployment.machines.some(({ name }) => name === subject)
    );
  }

  /** A delayed copy of the InitProducerId that follows each abort must not fence librdkafka 2. */
  private checkFencing(): void {
    const { isLibrdkafka2, mayFenceItself, context: { world } } = this;
    const mayHaveTimedOut = world.nowMs - this.beganAtMs > this.transactionTimeoutMs / 2;
    const isExpected = world.judge.accepts(mayHaveTimedOut && "slow_transaction") ||
      world.judge.accepts((!isLibrdkafka2 || mayFenceItself) && "fenced_producer");
    this.require(isExpected, "No producer is fenced without a cause", "is fenced");
  }

  private require(holds: boolean, promise: string, evidence: string): void {
    const { ledger, sinceMs, transactionalId } = this;
    ledger.requireOfProducer(holds, sinceMs, promise, `${transactionalId} ${evidence}`);
  }
}
