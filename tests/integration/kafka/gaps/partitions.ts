/** This module writes the partitions that every client reads, and records what they contain. */

import { eventually } from "../../../../tools/harness/harness.ts";
import {
  type Admin,
  type Kafka,
  type Producer,
  requirePackage,
} from "../../../support/packages.ts";

const kafkajs = requirePackage("kafkajs");

export const COMPACTED = "compacted";

/** A superseded message is committed, and a later one has its key. */
export type Fate = "committed" | "aborted" | "superseded";

interface BatchKind {
  readonly fate: Fate;
  readonly count: number;
  readonly valueBytes: number;
}

const BATCHES = {
  commit: { fate: "committed", count: 3, valueBytes: 10 },
  /** It exceeds the 1 MiB that clients fetch from a partition by default. */
  large: { fate: "committed", count: 11, valueBytes: 100_000 },
  superseded: { fate: "superseded", count: 3, valueBytes: 10 },
  abort: { fate: "aborted", count: 3, valueBytes: 10 },
  longAbort: { fate: "aborted", count: 100, valueBytes: 10 },
} as const satisfies Record<string, BatchKind>;

/** The batches of each partition. Batches at the same position belong to concurrent transactions. */
const LAYOUTS: Readonly<Record<string, readonly (readonly (keyof typeof BATCHES)[])[]>> = {
  aborts: [
    ["abort", "commit", "abort", "commit"],
    ["commit", "abort", "abort", "commit"],
    ["commit", "abort"],
    ["commit", "abort", "longAbort"],
    ["commit", "abort", "large", "commit"],
    ["abort"],
  ],
  // Compaction merges small batches, so a gap can be at the start, in the middle or at the end of a
  // batch. Next to a large batch, it remains as a batch without messages.
  [COMPACTED]: [
    ["superseded", "commit", "abort", "commit"],
    ["superseded", "commit", "longAbort"],
    ["superseded", "commit", "longAbort", "large"],
    ["superseded", "large", "abort"],
  ],
};

export const TOPICS = Object.keys(LAYOUTS);
const PARTITIONS = Object.entries(LAYOUTS)
  .flatMap(([topic, layouts]) =>
    layouts.map((layout, partition) => ({ topic, partition, layout }))
  );

export interface WrittenMessage {
  readonly topic: string;
  readonly fate: Fate;
  readonly valueBytes: number;
}

/** The messages of a system by `TOPIC PARTITION OFFSET`. */
export type Written = Map<string, WrittenMessage>;

interface PlannedBatch extends BatchKind {
  readonly topic: string;
  readonly partition: number;
  readonly keyPrefix: number;
}

export class Writer {
  readonly written: Written = new Map();

  constructor(private readonly kafka: Kafka, private readonly admin: Admin) {}

  /** Creates the topics and writes their transactions. */
  async writeTransactions(): Promise<void> {
    await this.createTopics();
    const [committer, aborter] = await Promise.all(
      ["committer", "aborter"].map(this.connect, this),
    );
    const steps = Math.max(...PARTITIONS.map(({ layout }) => layout.length));
    for (let step = 0; step < steps; step += 1) {
      // The first two batches of a partition have the same keys.
      const keyPrefix = Math.max(step, 1);
      const batches = PARTITIONS.filter(({ layout }) => step < layout.length)
        .map((place): PlannedBatch => ({ ...place, ...BATCHES[place.layout[step]], keyPrefix }));
      await Promise.all([
        this.transact(committer, "commit", batches.filter(({ fate }) => fate !== "aborted")),
        this.transact(aborter, "abort", batches.filter(({ fate }) => fate === "aborted")),
      ]);
    }
    await Promise.all([committer.disconnect(), aborter.disconnect()]);
  }

  /** Turns compaction on. It was off until now, so that one round covers all batches. */
  async startCompaction(): Promise<void> {
    const compaction = { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0" };
    const configEntries = settingsOf(COMPACTED, compaction);
    const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: COMPACTED, configEntries }];
    await this.admin.alterConfigs({ validateOnly: false, resources });
  }

  /** Appends a batch to every partition, outside any transaction. */
  async append(): Promise<void> {
    const producer = await this.connect();
    const batches = PARTITIONS.map((place) => ({ ...place, ...BATCHES.commit, keyPrefix: 0 }));
    await this.send(producer, batches);
    await producer.disconnect();
  }

  private async createTopics(): Promise<void> {
    const topics = TOPICS.map((topic) => ({
      topic,
      numPartitions: LAYOUTS[topic].length,
      configEntries: settingsOf(topic),
    }));
    await this.admin.createTopics({ topics, waitForLeaders: false, timeout: 60_000 });
    for (const topic of TOPICS) {
      await eventually(`the leaders of ${topic}`, () => this.admin.fetchTopicOffsets(topic));
    }
  }

  private async connect(transactionalId?: string): Promise<Producer> {
    const producer = this.kafka.producer({
      ...(transactionalId !== undefined && { transactionalId }),
      idempotent: true,
      maxInFlightRequests: 1,
      createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
    });
    await producer.connect();
    return producer;
  }

  private async transact(
    producer: Producer,
    outcome: "commit" | "abort",
    batches: readonly PlannedBatch[],
  ): Promise<void> {
    if (batches.length === 0) return;
    const transaction = await producer.transaction();
    await this.send(transaction, batches);
    await transaction[outcome]();
  }

  private async send(
    sender: Pick<Producer, "sendBatch">,
    batches: readonly PlannedBatch[],
  ): Promise<void> {
    const topicMessages = batches.map(({ topic, partition, count, valueBytes, keyPrefix }) => {
      const value = "v".repeat(valueBytes);
      const messageAt = (index: number) => ({ partition, key: `${keyPrefix}-${index}`, value });
      return { topic, messages: Array.from({ length: count }, (_, index) => messageAt(index)) };
    });
    const receipts = await sender.sendBatch({ topicMessages });
    for (const { topic, partition, count, fate, valueBytes } of batches) {
      const receipt = receipts.find((one) =>
        one.topicName === topic && one.partition === partition
      );
      const first = Number(receipt!.baseOffset);
      for (let offset = first; offset < first + count; offset += 1) {
        this.written.set(`${topic} ${partition} ${offset}`, { topic, fate, valueBytes });
      }
    }
  }
}

function settingsOf(topic: string, more: Readonly<Record<string, string>> = {}) {
  // Kafka never compacts the active segment, so every batch starts a new one.
  const segments = topic === COMPACTED && { "segment.ms": "1" };
  return Object.entries({ "max.message.bytes": "2000000", ...segments, ...more })
    .map(([name, value]) => ({ name, value }));
}
