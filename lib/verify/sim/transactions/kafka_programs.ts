/**
 * This module defines the programs that run transactions through Kafka's protocol. Each program is
 * either a plain writer or a member of a KIP-848 consumer group.
 */

import { sleep } from "../../../base/clock.ts";
import { kafkaError } from "../../../queue/kafka/error_codes.ts";
import { ClientProcess } from "../deployment/clients.ts";
import { type GroupMetadata, KafkaTransactionalProducer } from "./kafka_producer.ts";
import { KafkaSession } from "./kafka_session.ts";
import { offsetKeyOf } from "./ledger.ts";
import { INPUT, PARTITIONS } from "./options.ts";
import { MAX_THINK_TIME_MS, Program } from "./program.ts";

/** The offset that a transaction commits. */
interface GroupOffset {
  readonly metadata: GroupMetadata;
  readonly partition: number;
  /** The first input offset that the transaction processed. See `Progress`. */
  readonly from: number | null;
  readonly offset: number;
}

abstract class KafkaProgram extends Program {
  readonly speaksKafka = true;
  protected readonly process = new ClientProcess(this.deployment, this.name, this.random.fork());
  private readonly producer = new KafkaTransactionalProducer(
    this.process,
    this.ledger,
    `id-${this.name}`,
    this.options.isLibrdkafka2,
  );
  private hasEnded = false;

  get isDone(): boolean {
    return this.hasEnded;
  }

  start(): void {
    this.supervise(this.run().then(() => void (this.hasEnded = true)));
  }

  protected abstract run(): Promise<void>;

  protected simulateWork(maxMs = MAX_THINK_TIME_MS): Promise<void> {
    return sleep(this.process.clock, this.random.below(maxMs));
  }

  /** Runs one transaction with several steps, and resolves with whether it was committed. */
  protected async transact(consumed: GroupOffset | null): Promise<boolean> {
    const { producer, ledger, random, name } = this;
    const progress = consumed &&
      { ...consumed, offsetKey: offsetKeyOf(this.group!, consumed.partition) };
    const transaction = ledger.begin(name, progress);
    const write = () => {
      const keys = Array.from({ length: random.between(1, 3) }, () => transaction.newKey());
      return producer.produce(random.pick(PARTITIONS), keys);
    };
    await producer.begin();
    if (!this.isHealed && random.chance(0.15)) await producer.disconnect();
    if (!this.isHealed && producer.client === "librdkafka" && random.chance(0.15)) {
      ledger.recordAborted(transaction);
      await producer.abortWhileAdding(random.pick(PARTITIONS), random.chance(0.5));
      return false;
    }
    // Half of the transactions add all partitions before they write, which librdkafka cannot do. A
    // late batch of the previous transaction could then be mistaken for a batch of this one.
    let isOk = true;
    for (const partition of producer.client === "java" && random.chance(0.5) ? PARTITIONS : []) {
      isOk &&= await producer.addPartition(partition);
    }
    isOk &&= await write();
    if (isOk && consumed !== null) {
      const { metadata, partition, offset } = consumed;
      const earlier = random.chance(0.5) ? [offset - 2, offset - 1].filter((one) => one >= 0) : [];
      isOk = await producer.sendOffsets(metadata, partition, [...earlier, offset]);
    }
    if (isOk) ledger.recordOpened(name);
    await this.simulateWork();
    isOk &&= await write();
    if (!isOk || (!this.isHealed && random.chance(0.3))) {
      ledger.recordAborted(transaction);
      await producer.end(false);
      return false;
    }
    transaction.outcome = "unknown";
    if (this.isHealed || random.chance(0.7)) {
      if (!await producer.end(true)) return false;
    } else if (!await producer.commitOnce()) {
      // This application gives up on the commit. If its abort succeeds, nothing may be visible.
      if (await producer.end(false)) ledger.recordAborted(transaction);
      return false;
    }
    transaction.outcome = "committed";
    return true;
  }
}

/**
 * Commits and aborts transactions. Half of them also commit an increasing offset for the writer's
 * own group.
 */
export class KafkaWriter extends KafkaProgram {
  readonly group = `group-${this.name}`;

  protected override async run(): Promise<void> {
    const metadata = { groupId: this.group, memberId: "", generationId: -1 };
    for (let offset = 1;; offset += 1) {
      const { isHealed } = this;
      const consumed = { metadata, partition: 0, from: null, offset };
      if (await this.transact(this.random.chance(0.5) ? consumed : null) && isHealed) return;
      await this.simulateWork();
    }
  }
}

const HEARTBEAT_MS = 150;
const MAX_STALL_MS = 3_000;
/** The member epochs with which a member joins and leaves its group. */
const JOIN_EPOCH = 0;
const LEAVE_EPOCH = -1;

/**
 * Processes one input offset in each transaction. Its heartbeats run in the background and release
 * partitions immediately, so the group metadata that a stalled transaction has read may be stale
 * when it is used.
 */
export class KafkaMember extends KafkaProgram {
  readonly group = "members";
  private readonly session = new KafkaSession(this.process, 3_000);
  private readonly coordinator = { key: this.group, keyType: 0 } as const;
  /**
   * Whether this is the long-lived member. That member sometimes stalls for long enough that one of
   * its partitions is assigned to another member and then back to the long-lived member.
   */
  private readonly isLongLived = this.number === 0;
  private metadata: GroupMetadata = { groupId: this.group, memberId: "", generationId: JOIN_EPOCH };
  private assigned: readonly { topicId: string; partitions: readonly number[] }[] = [];

  protected override async run(): Promise<void> {
    const { random, session, group: groupId } = this;
    this.supervise(this.joinAndLeave());
    for (; !this.isHealed; await this.simulateWork()) {
      const { metadata, assigned } = this;
      if (assigned.length === 0) continue;
      const partition = random.pick(assigned[0].partitions);
      const { code, response } = await session.callCoordinator(
        this.coordinator,
        "OffsetFetch",
        7,
        { groupId, topics: [{ name: INPUT, partitionIndexes: [partition] }], requireStable: true },
        ({ errorCode, topics }) => errorCode || topics[0].partitions[0].errorCode,
      );
      if (code !== kafkaError.none) continue;
      const from = Math.max(0, response.topics[0].partitions[0].committedOffset);
      if (this.isLongLived && random.chance(0.3)) await this.simulateWork(MAX_STALL_MS);
      await this.transact({ metadata, partition, from, offset: from + 1 });
    }
  }

  /** Repeatedly stays in the group for a while, leaves it, and rejoins with a new member id. */
  private async joinAndLeave(): Promise<void> {
    const { random, process: { clock } } = this;
    for (let incarnation = 1; !this.isHealed; incarnation += 1) {
      this.metadata = {
        ...this.metadata,
        memberId: `${this.name}-${incarnation}`,
        generationId: JOIN_EPOCH,
      };
      const untilMs = clock.monotonicMs() + (this.isLongLived ? 8_000 : random.between(500, 1_000));
      while (clock.monotonicMs() < untilMs) {
        await this.heartbeat(this.metadata.generationId);
        await sleep(clock, HEARTBEAT_MS);
      }
      this.assigned = [];
      await this.heartbeat(LEAVE_EPOCH);
      await this.simulateWork(1_500);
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
    const { code, response } = await this.session
      .callCoordinator(
        this.coordinator,
        "ConsumerGroupHeartbeat",
        1,
        request,
        (one) => one.errorCode,
      );
    const isMember = code === kafkaError.none && memberEpoch !== LEAVE_EPOCH;
    this.metadata = {
      groupId,
      memberId,
      generationId: isMember ? response.memberEpoch : JOIN_EPOCH,
    };
    this.assigned = isMember ? response.assignment?.topicPartitions ?? this.assigned : [];
  }
}
