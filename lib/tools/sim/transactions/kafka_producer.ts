/**
 * A transactional producer that speaks Kafka's protocol as Java's client and librdkafka do without KIP-890:
 * it stays in one epoch from transaction to transaction, so a late request looks like a current one.
 */

import { utf8 } from "../../../base/bytes.ts";
import { BatchBuilder } from "../../../queue/batch/batch_writer.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import type { ProducerIdentity } from "../../../queue/protocol/mod.ts";
import type { ClientProcess } from "../deployment/clients.ts";
import { answered, type CoordinatorKey, KafkaSession, RETRIABLE } from "./kafka_session.ts";
import { INPUT, OUTPUT } from "./options.ts";

/** Whose offsets a transaction commits. A consumer outside any group protocol has the generation -1. */
export interface GroupMetadata {
  readonly groupId: string;
  readonly memberId: string;
  readonly generationId: number;
}

interface Batch {
  readonly baseSequence: number;
  readonly bytes: Uint8Array;
}

const NO_IDENTITY: ProducerIdentity = { producerId: -1, producerEpoch: -1 };

/** Each step resolves with whether it succeeded; after a failure the transaction must be aborted. */
export class KafkaTransactionalProducer {
  private readonly session: KafkaSession;
  private readonly coordinator: CoordinatorKey;
  private readonly transactionTimeoutMs: number;
  /** Batches of one partition that may be in flight. */
  private readonly maxInFlight: number;
  /** A batch is given up after this many attempts without an answer. */
  private readonly maxTimeouts: number;
  /** After such a batch it keeps its epoch and uses the sequence numbers again, as librdkafka may. */
  private readonly reusesSequences: boolean;
  private identity = NO_IDENTITY;
  private needsEpoch = true;
  private readonly sequences = new Map<number, number>();
  /** The partitions that the open transaction has added. */
  private readonly added = new Set<number>();

  constructor(private readonly process: ClientProcess, private readonly transactionalId: string) {
    const { random } = process;
    this.session = new KafkaSession(process, random.pick([300, 1_000, 3_000, 10_000]));
    this.coordinator = { key: transactionalId, keyType: 1 };
    this.transactionTimeoutMs = random.pick([3_000, 20_000, 20_000]);
    this.maxInFlight = random.pick([1, 5]);
    this.maxTimeouts = random.pick([1, Infinity]);
    this.reusesSequences = random.chance(0.5);
  }

  /** Gets an epoch, unless the last transaction has left the present one usable. */
  async begin(): Promise<void> {
    const { transactionalId, transactionTimeoutMs, coordinator, session } = this;
    this.added.clear();
    while (this.needsEpoch) {
      const request = { transactionalId, transactionTimeoutMs, ...this.identity };
      const { code, answer: { producerId, producerEpoch } } = await session
        .askCoordinator(coordinator, "InitProducerId", 4, request, ({ errorCode }) => errorCode);
      // A late InitProducerId of its own can fence a producer; the application then makes a new one.
      this.needsEpoch = code !== kafkaError.none;
      this.identity = this.needsEpoch ? NO_IDENTITY : { producerId, producerEpoch };
      this.sequences.clear();
      await session.backOff();
    }
  }

  /** Writes one batch for each key to a partition of the output. */
  async produce(partition: number, keys: readonly string[]): Promise<boolean> {
    if (!await this.addPartition(partition)) return false;
    const first = this.sequences.get(partition) ?? 0;
    const batches = keys.map((key, at) => this.batchOf(key, first + at));
    for (let timeouts = 0; batches.length > 0;) {
      const sent = batches.slice(0, this.maxInFlight).map((batch) => this.send(partition, batch));
      const codes = await Promise.all(sent);
      while (codes[0] === kafkaError.none) {
        codes.shift();
        this.sequences.set(partition, batches.shift()!.baseSequence + 1);
      }
      if (codes.length === 0) continue;
      // The first failure decides: the batches behind it are refused because of it.
      const [code] = codes;
      if (code !== null && !RETRIABLE.includes(code)) return this.check(code);
      await this.session.backOff();
      if (code === null && ++timeouts >= this.maxTimeouts) {
        this.needsEpoch ||= !this.reusesSequences;
        return false;
      }
    }
    return true;
  }

  /** Adds a group's offset in a partition of the input to the transaction. */
  async sendOffset(group: GroupMetadata, partitionIndex: number, offset: number): Promise<boolean> {
    const { transactionalId, identity, coordinator, session } = this;
    const common = { transactionalId, ...identity, ...group };
    const added = await session
      .askCoordinator(coordinator, "AddOffsetsToTxn", 3, common, ({ errorCode }) => errorCode);
    if (!this.check(added.code)) return false;
    const partitions = [{ partitionIndex, committedOffset: offset, committedMetadata: null }];
    const { code } = await session.askCoordinator(
      { key: group.groupId, keyType: 0 },
      "TxnOffsetCommit",
      3,
      { ...common, topics: [{ name: INPUT, partitions }] },
      ({ topics }) => topics[0].partitions[0].errorCode,
    );
    return code === kafkaError.none;
  }

  async end(committed: boolean): Promise<boolean> {
    const { transactionalId, identity, coordinator, session } = this;
    const request = { transactionalId, ...identity, committed };
    const { code } = await session
      .askCoordinator(coordinator, "EndTxn", 3, request, ({ errorCode }) => errorCode);
    return this.check(code);
  }

  /** Adds a partition of the output to the transaction; {@link produce} does so where it is needed. */
  async addPartition(partition: number): Promise<boolean> {
    if (this.added.has(partition)) return true;
    const { code } = await this.session.askCoordinator(this.coordinator, "AddPartitionsToTxn", 3, {
      v3AndBelowTransactionalId: this.transactionalId,
      v3AndBelowProducerId: this.identity.producerId,
      v3AndBelowProducerEpoch: this.identity.producerEpoch,
      v3AndBelowTopics: [{ name: OUTPUT, partitions: [partition] }],
    }, (answer) => answer.resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode);
    if (code === kafkaError.none) this.added.add(partition);
    return this.check(code);
  }

  private batchOf(key: string, baseSequence: number): Batch {
    const builder = new BatchBuilder();
    builder.add(utf8(key), utf8(key), this.process.clock.wallMs());
    const bytes = builder.finish({ ...this.identity, baseSequence, isTransactional: true });
    return { baseSequence, bytes };
  }

  /** The error code of one attempt; null if no answer came. */
  private async send(index: number, { bytes }: Batch): Promise<number | null> {
    const { transactionalId, session: { cluster } } = this;
    const topicData = [{ name: OUTPUT, partitionData: [{ index, records: [bytes] }] }];
    const request = { transactionalId, acks: -1, timeoutMs: 30_000, topicData };
    const answer = await answered(cluster.askLeader(OUTPUT, index, "Produce", 7, request));
    const code = answer?.responses[0].partitionResponses[0].errorCode ?? null;
    return code === kafkaError.duplicateSequenceNumber ? kafkaError.none : code;
  }

  /** Whether a request succeeded. After any other final answer the producer needs a new epoch. */
  private check(code: number): boolean {
    this.needsEpoch ||= code !== kafkaError.none;
    return code === kafkaError.none;
  }
}
