/**
 * This module keeps the work group of each SQS queue consistent with the queue's topic and
 * attributes. The group is stored in a different log than the topic and the attributes, so a crash
 * may leave only one side updated. The next request about the queue then repairs the group.
 */

import type { Clock } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/async/keyed_mutex.ts";
import type { Client } from "../../client/client.ts";
import type { TopicDirectory } from "../../client/connection/topic_directory.ts";
import { UNCHANGED_LIMITS } from "../../protocol/jobs/jobs.ts";
import { foreignGroupError, type QueueSettings, sqsGroupOf } from "../../protocol/sqs/sqs.ts";
import { redriveIn } from "../../protocol/sqs/sqs_redrive.ts";
import type { TopicEntry } from "../../protocol/topics/topic_directory.ts";
import { UNCHANGED_SETTINGS, type WorkSettings } from "../../protocol/jobs/work.ts";
import type { CoordinatorPartition } from "../coordinator_partition.ts";
import type { WorkGroupCoordinator } from "../jobs/coordinator.ts";
import type { Marks } from "../../base/marks.ts";

/** The leader of one coordinator partition during one term. */
export interface QueueContext {
  readonly marks?: Marks | undefined;
  readonly clock: Clock;
  readonly client: Client;
  readonly partition: CoordinatorPartition;
  readonly coordinator: WorkGroupCoordinator;
}

/**
 * The retry limit of a queue without a redrive policy. SQS receives ignore it, so it applies only
 * to workers that consume the group through another protocol.
 */
const UNLIMITED_RETRIES = 1_000_000_000;

/** What a queue's group was last given. */
interface Check {
  readonly redrive: QueueSettings["redrive"];
  /** The version of the directory, which may have gained or lost the dead-letter queue since. */
  readonly version: number | undefined;
  /** The settings of the group after the check, which a worker or a command may replace. */
  readonly group: WorkSettings | undefined;
}

export class QueueGroups {
  private readonly lastChecks = new Map<string, Check>();
  private readonly lock = new KeyedMutex<string>(Infinity);

  /** Earlier leaders cannot have applied anything newer than the topics at this time. */
  private readonly startMs: number;

  constructor(private readonly context: QueueContext, private readonly topics: TopicDirectory) {
    this.startMs = context.clock.monotonicMs();
  }

  /**
   * Resolves when the queue's group has these partitions, and the attributes in this server's
   * directory. Those in the request may have been replaced long ago. Rejects with `no_such_topic` or
   * `topic_replaced` if the caller's metadata is out of date.
   */
  async prepare(
    requested: QueueSettings,
    partitionIds: readonly string[],
    source: "cached" | "latest",
  ): Promise<void> {
    const { name } = requested;
    if (source === "latest") await this.topics.latest();
    else if (this.confirmedEntry(name)?.id !== partitionIds[0]) await this.topics.tryLatest();
    if (this.isPrepared(requested, partitionIds)) return;
    await this.lock.run(name, async () => {
      if (this.isPrepared(requested, partitionIds)) return;
      const isComplete = this.hasPartitions(name, partitionIds);
      if (!isComplete) {
        const current = await this.forgetDeleted(name);
        if (!partitionIds.every((id) => current.includes(id))) {
          throw new TrilogError("topic_replaced", `Cannot use queue ${name}: it was deleted`);
        }
      }
      // A queue that has adopted such a group under an earlier release must stay usable.
      const topics = this.context.partition.machine.sharePartitionsOf(sqsGroupOf(name));
      if (!topics.some(({ topic }) => topic === name)) this.refuseForeignGroup(name);
      const version = this.topics.current?.version;
      const redrive = this.redriveOf(requested, partitionIds[0]);
      await this.configure({ ...requested, redrive }, isComplete);
      this.lastChecks.set(name, { redrive, version, group: this.settingsOf(requested) });
    });
  }

  /**
   * Returns the settings that a queue has now. Its retention period may have been raised since the
   * managers last confirmed it, so only the messages expire that had reached its end by then.
   */
  currentSettings(requested: QueueSettings): QueueSettings {
    const { name } = requested;
    const entry = this.topics.current?.byName.get(name);
    const knownMs = entry !== undefined && this.hasPartitions(name, [entry.id])
      ? entry.retentionMs
      : 0;
    const retentionMs = knownMs + this.topics.overdueMs;
    return { ...requested, retentionMs: knownMs > 0 && retentionMs < Infinity ? retentionMs : 0 };
  }

  /**
   * Ends the polls of a deleted queue, and deletes its group if that has no partitions, so that a new
   * queue inherits no settings. Rejects if a foreign group has the name, so that a new queue could
   * not use it.
   */
  remove(name: string): Promise<void> {
    const { coordinator, partition: { machine } } = this.context;
    return this.lock.run(name, async () => {
      await this.forgetDeleted(name);
      this.lastChecks.delete(name);
      coordinator.sqs.check();
      const group = sqsGroupOf(name);
      if (machine.sharePartitionsOf(group).length === 0) {
        await coordinator.delete(group).catch((thrown) => {
          // Workers of another protocol must not make the deletion of the queue fail.
          if (toTrilogError(thrown).code !== "group_not_empty") throw thrown;
        });
      }
      this.refuseForeignGroup(name);
    });
  }

  /** Throws if the name of a queue's group belongs to a consumer group or to other topics. */
  private refuseForeignGroup(name: string): void {
    const { machine } = this.context.partition;
    const group = sqsGroupOf(name);
    const current = machine.sharePartitionsOf(group).map(({ topic }) => topic);
    const topics = current.length > 0 ? current : machine.group(group)?.deletedTopics ?? [];
    const isConsumerGroup = machine.group(group) === undefined && machine.members.groups.has(group);
    if (isConsumerGroup || topics.some((topic) => topic !== name)) throw foreignGroupError(name);
  }

  /** Returns a topic, unless the directory may be older than that of an earlier leader. */
  private confirmedEntry(name: string): TopicEntry | undefined {
    const { confirmedAtMs, current } = this.topics;
    return confirmedAtMs >= this.startMs ? current?.byName.get(name) : undefined;
  }

  /** Without a confirmed entry, a group keeps its policy. A new group has none to lose. */
  private redriveOf(requested: QueueSettings, id: string): QueueSettings["redrive"] {
    const entry = this.confirmedEntry(requested.name);
    if (entry?.id === id) return redriveIn(this.topics.current!.byName, entry);
    const group = this.settingsOf(requested);
    if (group === undefined) return requested.redrive;
    const { deadLetters, retries } = group;
    return deadLetters ? { queue: deadLetters, maxReceiveCount: retries + 1 } : null;
  }

  private isPrepared(queue: QueueSettings, partitionIds: readonly string[]): boolean {
    const last = this.lastChecks.get(queue.name);
    if (last === undefined || last.version !== this.topics.current?.version) return false;
    const redrive = this.redriveOf(queue, partitionIds[0]);
    return redrive?.queue === last.redrive?.queue &&
      redrive?.maxReceiveCount === last.redrive?.maxReceiveCount &&
      last.group === this.settingsOf(queue) && this.hasPartitions(queue.name, partitionIds);
  }

  private settingsOf({ name }: QueueSettings): WorkSettings | undefined {
    return this.context.partition.machine.group(sqsGroupOf(name))?.settings;
  }

  private hasPartitions(name: string, partitionIds: readonly string[]): boolean {
    const group = this.context.partition.machine.group(sqsGroupOf(name));
    return group !== undefined && partitionIds.every((id) => group.sharePartitions.has(id));
  }

  /** Removes the partitions that no longer exist from a group, and returns the topic's current ones. */
  private async forgetDeleted(name: string): Promise<string[]> {
    const { client, partition } = this.context;
    // The group is read first, so that it has no partition that is newer than the metadata.
    const known = partition.machine.sharePartitionsOf(sqsGroupOf(name))
      .filter(({ topic }) => topic === name).map(({ raftGroupId }) => raftGroupId);
    await client.latestMetadata();
    const current = await this.partitionIdsOf(name);
    const raftGroupIds = known.filter((id) => !current.includes(id));
    if (raftGroupIds.length > 0) await partition.changeGroup({ kind: "forget", raftGroupIds });
    return current;
  }

  /** Returns the Raft group ids of a topic's partitions, or none if it does not exist. */
  private async partitionIdsOf(topic: string): Promise<string[]> {
    try {
      return (await this.context.client.topic(topic)).partitions.map((one) => one.raftGroupId);
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "no_such_topic") throw thrown;
      return [];
    }
  }

  private async configure({ name, isFifo, redrive }: QueueSettings, isComplete: boolean) {
    const { coordinator, partition } = this.context;
    // While the dead-letter queue is missing, messages stay in their queue.
    const canRedrive = redrive !== null && redrive.queue !== name &&
      (await this.partitionIdsOf(redrive.queue)).length > 0;
    const retries = canRedrive ? Math.max(0, redrive.maxReceiveCount - 1) : UNLIMITED_RETRIES;
    const deadLetters = canRedrive ? redrive.queue : "";
    const group = sqsGroupOf(name);
    const stored = partition.machine.group(group)?.settings;
    const isUnchanged = stored?.ordered === isFifo && stored.retries === retries &&
      (stored.deadLetters ?? "") === deadLetters;
    if (isComplete && isUnchanged) return;
    const endsRedrive = !canRedrive && Boolean(stored?.deadLetters);
    const store = () =>
      coordinator.registration.configure({
        group,
        topics: [name],
        settings: { ...UNCHANGED_SETTINGS, retries, deadLetters, ordered: isFifo },
        limits: { ...UNCHANGED_LIMITS, keepDeadMs: 0 },
        ifMissing: false,
        defaultKeepResultsMs: 0,
      });
    if (stored?.deadLetters && stored.deadLetters !== deadLetters) {
      await coordinator.deadLetters.flush(partition.machine.sharePartitionsOf(group));
    }
    if (!endsRedrive) await store();
    else {
      await coordinator.deadLetters.whileStopped(group, async () => {
        // Messages that wait to be copied return to the queue. That comes first, so that a new
        // leader does it again if this one fails in between.
        await coordinator.resolveDead(group, "revive");
        await store();
        // A receive may have given up on further messages meanwhile.
        await coordinator.resolveDead(group, "revive");
      });
    }
    coordinator.wake();
  }
}
