/** This module presents the topics of a cluster, at one version of its metadata, as queues. */

import { isValidName } from "../../../base/limits.ts";
import {
  type ClusterMetadata,
  compactionOf,
  COORDINATOR_TOPIC,
  type QueueSettings,
  sqsGroupOf,
  type TopicMetadata,
  type TopicOption,
} from "../../protocol/mod.ts";
import { redriveOf } from "../../protocol/sqs_redrive.ts";
import { withDefaults } from "./queue_attributes.ts";
import { isFifoName } from "./queue_names.ts";
import { type StoredValues, storedValuesOf } from "./stored_values.ts";

export interface Queue extends QueueSettings {
  readonly clusterId: string;
  /** The Raft group id of the first partition, which no later queue of this name reuses. */
  readonly id: string;
  /** Whether `CreateQueue` has been called for the topic. Only such topics are listed. */
  readonly isDeclared: boolean;
  readonly isCompacted: boolean;
  readonly partitionCount: number;
  readonly stored: StoredValues;
  /** The settable attributes, with their defaults. */
  readonly attributes: StoredValues;
}

export class Catalog {
  private readonly topics: ReadonlyMap<string, TopicMetadata>;
  private readonly queues = new Map<string, Queue>();

  constructor(
    private readonly metadata: ClusterMetadata,
    private readonly options: ReadonlyMap<string, readonly TopicOption[]>,
  ) {
    const usable = metadata.topics.filter(({ name }) =>
      name !== COORDINATOR_TOPIC && isValidName(sqsGroupOf(name))
    );
    this.topics = new Map(usable.map((topic) => [topic.name, topic]));
  }

  get version(): number {
    return this.metadata.version;
  }

  find(name: string): Queue | undefined {
    const topic = this.topics.get(name);
    if (topic !== undefined && !this.queues.has(name)) this.queues.set(name, this.queueOf(topic));
    return this.queues.get(name);
  }

  /** Returns all queues, sorted by name. */
  all(): Queue[] {
    return [...this.topics.keys()].sort().map((name) => this.find(name)!);
  }

  /** Returns the queues whose redrive policy names a queue. */
  sourcesOf(deadLetterQueue: string): Queue[] {
    return this.all().filter(({ redrive }) => redrive?.queue === deadLetterQueue);
  }

  private queueOf({ name, partitions, settings: { retentionMs } }: TopicMetadata): Queue {
    const options = this.options.get(name) ?? [];
    const stored = storedValuesOf(options);
    const isFifo = isFifoName(name);
    const redrive = redriveOf(stored.RedrivePolicy);
    // The redrive policy is ignored if its dead-letter queue is missing or is this queue itself.
    const canRedrive = redrive !== null && redrive.queue !== name && this.topics.has(redrive.queue);
    const MessageRetentionPeriod = String(Math.ceil(retentionMs / 1_000));
    return {
      name,
      isFifo,
      retentionMs,
      redrive: canRedrive ? redrive : null,
      clusterId: this.metadata.clusterId,
      id: partitions[0].raftGroupId,
      isDeclared: stored.CreatedTimestamp !== undefined,
      isCompacted: compactionOf(options) !== null,
      partitionCount: partitions.length,
      stored,
      attributes: withDefaults({ ...stored, MessageRetentionPeriod }, isFifo),
    };
  }
}
