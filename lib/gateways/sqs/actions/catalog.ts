/** This module presents the topics of a cluster, at one version of its metadata, as queues. */

import { isValidName } from "../../../base/limits.ts";
import type { Topics } from "../../../client/connection/topic_directory.ts";
import { compactionOf, holdsIds, type QueueSettings, sqsGroupOf } from "../../../protocol/mod.ts";
import { redriveIn } from "../../../protocol/sqs/sqs_redrive.ts";
import type { TopicEntry } from "../../../protocol/topics/topic_directory.ts";
import { parameterError } from "./parameters.ts";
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
  readonly holdsIds: boolean;
  readonly partitionCount: number;
  readonly stored: StoredValues;
  /** The settable attributes, with their defaults. */
  readonly attributes: StoredValues;
}

export function refuseCompacted({ name, isCompacted }: Queue): void {
  if (!isCompacted) return;
  const reason = "its topic is compacted, which would delete messages before they are received";
  throw parameterError(`Cannot use queue ${name}: ${reason}. Choose another name`);
}

export class Catalog {
  private readonly queues = new Map<string, Queue>();

  constructor(readonly topics: Topics) {}

  find(name: string): Queue | undefined {
    const entry = this.topics.byName.get(name);
    if (entry === undefined || !isValidName(sqsGroupOf(name))) return undefined;
    return this.queues.getOrInsertComputed(name, () => this.queueOf(entry));
  }

  /** Returns all queues, sorted by name. */
  all(): Queue[] {
    return [...this.topics.byName.keys()].sort().flatMap((name) => this.find(name) ?? []);
  }

  /** Returns the queues whose redrive policy names a queue. */
  sourcesOf(deadLetterQueue: string): Queue[] {
    return this.all().filter(({ redrive }) => redrive?.queue === deadLetterQueue);
  }

  private queueOf(entry: TopicEntry): Queue {
    const { name, id, partitionCount, retentionMs, options } = entry;
    const stored = storedValuesOf(options);
    const isFifo = isFifoName(name);
    const MessageRetentionPeriod = String(Math.ceil(retentionMs / 1_000));
    return {
      name,
      isFifo,
      retentionMs,
      redrive: redriveIn(this.topics.byName, entry),
      clusterId: this.topics.clusterId,
      id,
      isDeclared: stored.CreatedTimestamp !== undefined,
      isCompacted: compactionOf(options) !== null,
      holdsIds: holdsIds(options),
      partitionCount,
      stored,
      attributes: withDefaults({ ...stored, MessageRetentionPeriod }, isFifo),
    };
  }
}
