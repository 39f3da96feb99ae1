/**
 * This module defines the programs that run transactions through Kafka's protocol. Each program is
 * either a plain writer or a member of a KIP-848 consumer group.
 */

import { TrilogError } from "../../../../../../base/errors.ts";
import { kafkaError } from "../../../../../../gateways/kafka/wire/error_codes.ts";
import { KafkaSession } from "../kafka/session.ts";
import { type GroupMetadata, KafkaTransactionalProducer } from "./kafka_producer.ts";
import { offsetKeyOf, type RecordedTransaction } from "./ledger.ts";
import { TransactingProcess } from "./program.ts";
import { INPUT, PARTITIONS } from "./settings.ts";

/** The offset that a transaction commits. */
interface GroupOffset {
  readonly metadata: GroupMetadata;
  readonly partition: number;
  /** The first input offset that the transaction processed. See `Progress`. */
  readonly from: number | null;
  readonly offset: number;
}

abstract class KafkaProcess extends TransactingProcess {
  private readonly producer = new KafkaTransactionalProducer(this.context);

  protected async transact(consumed: GroupOffset | null): Promise<void> {
    const progress = consumed &&
      { ...consumed, offsetKey: offsetKeyOf(this.context.slot.group, consumed.partition) };
    await this.record("kafka", progress, async (transaction) => {
      if (await this.runSteps(transaction, consumed)) return;
      const { name, outcome } = transaction;
      const code = outcome === "aborted" ? "invalid_argument" : "outcome_unknown";
      throw new TrilogError(code, `Cannot commit ${name}: its outcome is ${outcome}`);
    });
  }

  /** Runs one transaction, and resolves with whether it was committed. */
  private async runSteps(
    transaction: RecordedTransaction,
    consumed: GroupOffset | null,
  ): Promise<boolean> {
    const { producer, random, context: { ledger, settings } } = this;
    const write = () => {
      const partition = random.pick(PARTITIONS);
      const newMessage = () => ledger.newMessage(transaction, partition, settings.messageBytes);
      const newBatch = () => Array.from({ length: random.pick([1, 1, 2, 5]) }, newMessage);
      return producer.produce(partition, Array.from({ length: random.between(1, 3) }, newBatch));
    };
    await producer.begin();
    if (this.misbehaves(0.15)) await producer.disconnect();
    if (producer.client === "librdkafka" && this.misbehaves(0.15)) {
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
    await (isOk ? this.keepOpen() : this.simulateWork());
    isOk &&= await write();
    if (!isOk || this.misbehaves(0.3)) {
      ledger.recordAborted(transaction);
      await producer.end(false);
      return false;
    }
    transaction.outcome = "unknown";
    if (!this.misbehaves(0.3)) return await producer.end(true);
    if (await producer.commitOnce()) return true;
    // This application gives up on the commit. If its abort succeeds, nothing may be visible.
    if (await producer.end(false)) ledger.recordAborted(transaction);
    return false;
  }
}

/**
 * Commits and aborts transactions. Half of them also commit an increasing offset for the writer's
 * own group.
 */
export class KafkaWriter extends KafkaProcess {
  protected override async run(): Promise<void> {
    const { slot } = this.context;
    const metadata = { groupId: slot.group, memberId: "", generationId: -1 };
    for (;; await this.simulateWork()) {
      await this.awaitRequest();
      const consumed = { metadata, partition: 0, from: null, offset: ++slot.offset };
      await this.transact(this.random.chance(0.5) ? consumed : null);
    }
  }
}

const HEARTBEAT_MS = 200;
const MAX_STALL_MS = 3_000;
/** The member epochs with which a member joins and leaves its group. */
const JOIN_EPOCH = 0;
const LEAVE_EPOCH = -1;

/**
 * Processes one input offset in each transaction. Its heartbeats run in the background and release
 * partitions immediately, so the group metadata that a stalled transaction has read may be stale
 * when it is used.
 */
export class KafkaMember extends KafkaProcess {
  private readonly group = this.context.slot.group;
  private readonly session = new KafkaSession(this.context.session, 3_000);
  private readonly coordinator = { key: this.group, keyType: 0 } as const;
  /**
   * Whether this is the long-lived member. That member sometimes stalls for long enough that one of
   * its partitions is assigned to another member and then back to the long-lived member.
   */
  private readonly isLongLived = this.context.slot.number === 0;
  private metadata: GroupMetadata = { groupId: this.group, memberId: "", generationId: JOIN_EPOCH };
  private assigned: readonly { topicId: string; partitions: readonly number[] }[] = [];

  protected override async run(): Promise<void> {
    const { world, session } = this.context;
    world.judge.watch(this.joinAndLeave());
    for (;; await this.simulateWork()) {
      while (!this.assigned[0]?.partitions.length) await session.sleep(HEARTBEAT_MS);
      // The other member is in the group only briefly, and works for all that time.
      await this.awaitRequest(() => !this.isLongLived && !world.isHealed);
      this.running += 1;
      await this.processOne();
      this.running -= 1;
    }
  }

  private async processOne(): Promise<void> {
    const { random, session, group: groupId, metadata, assigned } = this;
    if (!assigned[0]?.partitions.length) return;
    const partition = random.pick(assigned[0].partitions);
    const { code, response } = await session.callCoordinator(
      this.coordinator,
      "OffsetFetch",
      7,
      { groupId, topics: [{ name: INPUT, partitionIndexes: [partition] }], requireStable: true },
      ({ errorCode, topics }) => errorCode || topics[0].partitions[0].errorCode,
    );
    if (code !== kafkaError.none) return;
    const from = Math.max(0, response.topics[0].partitions[0].committedOffset);
    if (this.isLongLived && this.misbehaves(0.3)) await this.simulateWork(MAX_STALL_MS);
    await this.transact({ metadata, partition, from, offset: from + 1 });
  }

  /** Stays in the group for a while, leaves it, and rejoins with a new id, until the faults heal. */
  private async joinAndLeave(): Promise<void> {
    const { random, context: { world, session } } = this;
    for (;;) {
      const memberId = `${session.name}-${random.below(2 ** 30)}`;
      this.metadata = { ...this.metadata, memberId, generationId: JOIN_EPOCH };
      const untilMs = world.nowMs + (this.isLongLived ? 8_000 : random.between(500, 1_000));
      while (world.nowMs < untilMs || world.isHealed) {
        await this.heartbeat(this.metadata.generationId);
        await session.sleep(HEARTBEAT_MS);
      }
      this.assigned = [];
      await this.heartbeat(LEAVE_EPOCH);
      await this.simulateWork(1_500);
    }
  }

  private async heartbeat(memberEpoch: number): Promise<void> {
    const { groupId, memberId } = this.metadata;
    const request = {
      groupId,
      memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      serverAssignor: null,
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
