/** Programs that run transactions through Kafka's protocol: plain writers, and members of a KIP-848 group. */

import { sleep } from "../../../base/clock.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import { ClientProcess } from "../deployment/clients.ts";
import { type GroupMetadata, KafkaTransactionalProducer } from "./kafka_producer.ts";
import { KafkaSession } from "./kafka_session.ts";
import { positionOf } from "./ledger.ts";
import { INPUT, PARTITIONS } from "./options.ts";
import { Program, THINK_MS } from "./program.ts";

/** The offset that a transaction commits. */
interface GroupOffset {
  readonly metadata: GroupMetadata;
  readonly partition: number;
  /** See `Progress`. */
  readonly from: number | null;
  readonly offset: number;
}

abstract class KafkaProgram extends Program {
  readonly speaksKafka = true;
  protected readonly process = new ClientProcess(this.deployment, this.name, this.random.fork());
  private readonly producer = new KafkaTransactionalProducer(this.process, `id-${this.name}`);
  private hasEnded = false;

  get isDone(): boolean {
    return this.hasEnded;
  }

  start(): void {
    this.supervise(this.run().then(() => void (this.hasEnded = true)));
  }

  protected abstract run(): Promise<void>;

  protected think(longestMs = THINK_MS): Promise<void> {
    return sleep(this.process.clock, this.random.below(longestMs));
  }

  /** Runs one transaction with several steps, and resolves with whether it was committed. */
  protected async transact(consumed: GroupOffset | null): Promise<boolean> {
    const { producer, ledger, random, name } = this;
    const progress = consumed &&
      { ...consumed, position: positionOf(this.group!, consumed.partition) };
    const transaction = ledger.begin(name, progress);
    const write = () => {
      const keys = Array.from({ length: random.between(1, 3) }, () => transaction.newKey());
      return producer.produce(random.pick(PARTITIONS), keys);
    };
    await producer.begin();
    // A partition that is added before its first batch is open to a late batch of the last transaction.
    let isSound = true;
    for (const partition of random.chance(0.5) ? PARTITIONS : []) {
      isSound &&= await producer.addPartition(partition);
    }
    isSound &&= await write();
    if (isSound && consumed !== null) {
      isSound = await producer.sendOffset(consumed.metadata, consumed.partition, consumed.offset);
    }
    if (isSound) ledger.noteOpened(name);
    await this.think();
    isSound &&= await write();
    if (!isSound || (!this.isCalm && random.chance(0.3))) {
      ledger.noteAborted(transaction);
      await producer.end(false);
      return false;
    }
    transaction.outcome = "unknown";
    if (!await producer.end(true)) return false;
    transaction.outcome = "committed";
    return true;
  }
}

/** Commits and aborts transactions. Half of them also commit a rising offset of the writer's own group. */
export class KafkaWriter extends KafkaProgram {
  readonly group = `group-${this.name}`;

  protected override async run(): Promise<void> {
    const metadata = { groupId: this.group, memberId: "", generationId: -1 };
    for (let offset = 1;; offset += 1) {
      const { isCalm } = this;
      const consumed = { metadata, partition: 0, from: null, offset };
      if (await this.transact(this.random.chance(0.5) ? consumed : null) && isCalm) return;
      await this.think();
    }
  }
}

const HEARTBEAT_MS = 150;
const LONGEST_STALL_MS = 3_000;
/** Member epochs with which a member joins and leaves its group. */
const JOINS = 0;
const LEAVES = -1;

/**
 * Processes one input offset in each transaction. Its heartbeats run in the background and release partitions
 * at once, so the group's metadata that a stalled transaction has read may be stale when it is used.
 */
export class KafkaMember extends KafkaProgram {
  readonly group = "members";
  private readonly session = new KafkaSession(this.process, 3_000);
  private readonly coordinator = { key: this.group, keyType: 0 } as const;
  /** A steady member stalls, while another one takes a partition from it and gives it back. */
  private readonly isSteady = this.number === 0;
  private metadata: GroupMetadata = { groupId: this.group, memberId: "", generationId: JOINS };
  private assigned: readonly { topicId: string; partitions: readonly number[] }[] = [];

  protected override async run(): Promise<void> {
    const { random, session, group: groupId } = this;
    this.supervise(this.joinAndLeave());
    for (; !this.isCalm; await this.think()) {
      const { metadata, assigned } = this;
      if (assigned.length === 0) continue;
      const partition = random.pick(assigned[0].partitions);
      const { code, answer } = await session.askCoordinator(
        this.coordinator,
        "OffsetFetch",
        7,
        { groupId, topics: [{ name: INPUT, partitionIndexes: [partition] }], requireStable: true },
        ({ errorCode, topics }) => errorCode || topics[0].partitions[0].errorCode,
      );
      if (code !== kafkaError.none) continue;
      const from = Math.max(0, answer.topics[0].partitions[0].committedOffset);
      if (this.isSteady && random.chance(0.3)) await this.think(LONGEST_STALL_MS);
      await this.transact({ metadata, partition, from, offset: from + 1 });
    }
  }

  /** Stays in the group for a while, leaves it, and returns as another member. */
  private async joinAndLeave(): Promise<void> {
    const { random, process: { clock } } = this;
    for (let life = 1; !this.isCalm; life += 1) {
      this.metadata = { ...this.metadata, memberId: `${this.name}-${life}`, generationId: JOINS };
      const untilMs = clock.monotonicMs() + (this.isSteady ? 8_000 : random.between(500, 1_000));
      while (clock.monotonicMs() < untilMs) {
        await this.heartbeat(this.metadata.generationId);
        await sleep(clock, HEARTBEAT_MS);
      }
      this.assigned = [];
      await this.heartbeat(LEAVES);
      await this.think(1_500);
    }
  }

  private async heartbeat(memberEpoch: number): Promise<void> {
    const { groupId, memberId } = this.metadata;
    const request = {
      ...{ groupId, memberId, memberEpoch, instanceId: null, rackId: null, serverAssignor: null },
      rebalanceTimeoutMs: 30_000,
      subscribedTopicNames: [INPUT],
      topicPartitions: this.assigned,
    };
    const { code, answer } = await this.session
      .askCoordinator(
        this.coordinator,
        "ConsumerGroupHeartbeat",
        1,
        request,
        (one) => one.errorCode,
      );
    const isMember = code === kafkaError.none && memberEpoch !== LEAVES;
    this.metadata = { groupId, memberId, generationId: isMember ? answer.memberEpoch : JOINS };
    this.assigned = isMember ? answer.assignment?.topicPartitions ?? this.assigned : [];
  }
}
