/**
 * This module keeps the work group of each SQS queue consistent with the queue's topic and
 * attributes. The group is stored in a different log than the topic and the attributes, so a crash
 * may leave only one side updated. The next request about the queue then repairs the group.
 */

import type { Clock } from "../../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { KeyedMutex } from "../../../base/keyed_mutex.ts";
import type { Client } from "../../client/client.ts";
import { UNCHANGED_LIMITS } from "../../protocol/jobs.ts";
import { foreignGroupError, type QueueSettings, sqsGroupOf } from "../../protocol/sqs.ts";
import { UNCHANGED_SETTINGS, type WorkSettings } from "../../protocol/work.ts";
import type { CoordinatorPartition } from "../service/coordinator_partition.ts";
import type { WorkGroupCoordinator } from "../work_groups/coordinator.ts";
import {
  cautiousSettings,
  confirmedSettings,
  isSameRedrive,
  withLongerRetention,
} from "./confirmed_settings.ts";
import type { Marks } from "../../../base/marks.ts";

/** The leader of one coordinator partition during one term. */
export interface QueueContext {
  readonly marks?: Marks | undefined;
  readonly clock: Clock;
  readonly queue: Client;
  readonly partition: CoordinatorPartition;
  readonly coordinator: WorkGroupCoordinator;
}

/**
 * The retry limit of a queue without a redrive policy. SQS receives ignore it, so it applies only
 * to workers that consume the group through another protocol.
 */
const UNLIMITED_RETRIES = 1_000_000_000;
/** The interval at which a queue in use is checked, because its dead-letter queue may come or go. */
const CHECK_INTERVAL_MS = 5_000;

interface Check {
  readonly queue: QueueSettings;
  /** The settings of the request that caused the check. They differ if they were outdated. */
  readonly requested: QueueSettings;
  /** The settings of the group after the check, which a worker or a command may replace. */
  readonly group: WorkSettings | undefined;
  /** The retention time in this broker's metadata of the topic after the check. */
  readonly topicRetentionMs: number | undefined;
  readonly atMs: number;
}

export class QueueGroups {
  private readonly lastChecks = new Map<string, Check>();
  private readonly lock = new KeyedMutex<string>(Infinity);

  constructor(private readonly context: QueueContext) {}

  /**
   * Resolves when the queue's group has these settings and partitions. Rejects with `no_such_topic`
   * or `topic_replaced` if the caller's metadata is out of date. Settings that would change
   * anything are first checked with the managers.
   */
  async prepare(
    requested: QueueSettings,
    partitionIds: readonly string[],
    source: "cached" | "latest",
  ): Promise<void> {
    const isCached = source === "cached";
    if (isCached && this.isPrepared(requested, partitionIds)) return;
    await this.lock.run(requested.name, async () => {
      if (isCached && this.isPrepared(requested, partitionIds)) return;
      const queue = await this.settingsToApply(requested, isCached);
      const isComplete = this.hasPartitions(queue.name, partitionIds);
      if (!isComplete) {
        const current = await this.forgetDeleted(queue.name);
        if (!partitionIds.every((id) => current.includes(id))) {
          const message = `Cannot use queue ${queue.name}: it was deleted`;
          throw new TrilogError("topic_replaced", message);
        }
      }
      // A queue that has adopted such a group under an earlier release must stay usable.
      const topics = this.context.partition.machine.sharePartitionsOf(sqsGroupOf(queue.name));
      if (!topics.some(({ topic }) => topic === queue.name)) this.refuseForeignGroup(queue.name);
      await this.configure(queue, isComplete);
      this.lastChecks.set(queue.name, {
        queue,
        requested,
        group: this.settingsOf(queue),
        topicRetentionMs: this.topicRetentionOf(queue),
        atMs: this.context.clock.monotonicMs(),
      });
    });
  }

  /** Returns the settings that a queue has now, which may be newer than those of a request. */
  currentSettings(requested: QueueSettings): QueueSettings {
    return this.knownSettings(requested) ?? requested;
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

  private async settingsToApply(
    requested: QueueSettings,
    isCached: boolean,
  ): Promise<QueueSettings> {
    const known = this.knownSettings(requested);
    const group = this.settingsOf(requested);
    if (known && areSame(known, requested)) return requested;
    // Even the latest settings may be replaced on their way, but a new group has nothing to undo.
    if (!isCached && group === undefined) return requested;
    return await confirmedSettings(this.context.queue, requested, group) ??
      (isCached ? cautiousSettings(requested, group, this.knownSettings(requested)) : requested);
  }

  /**
   * Returns the settings of the last check. Other protocols change a topic's retention time without
   * a request to this coordinator, so a longer time that the metadata has shown since then applies.
   */
  private knownSettings(queue: QueueSettings): QueueSettings | undefined {
    const last = this.lastChecks.get(queue.name);
    const retentionMs = this.topicRetentionOf(queue);
    if (!last || retentionMs === undefined || retentionMs === last.topicRetentionMs) {
      return last?.queue;
    }
    return withLongerRetention(last.queue, retentionMs);
  }

  private topicRetentionOf({ name }: QueueSettings): number | undefined {
    return this.context.queue.cachedTopic(name)?.settings.retentionMs;
  }

  private isPrepared(queue: QueueSettings, partitionIds: readonly string[]): boolean {
    const last = this.lastChecks.get(queue.name);
    return last !== undefined && this.context.clock.monotonicMs() - last.atMs < CHECK_INTERVAL_MS &&
      (areSame(last.queue, queue) || areSame(last.requested, queue)) &&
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
    const { queue, partition } = this.context;
    // The group is read first, so that it has no partition that is newer than the metadata.
    const known = partition.machine.sharePartitionsOf(sqsGroupOf(name))
      .filter(({ topic }) => topic === name).map(({ raftGroupId }) => raftGroupId);
    await queue.latestMetadata();
    const current = await this.partitionIdsOf(name);
    const raftGroupIds = known.filter((id) => !current.includes(id));
    if (raftGroupIds.length > 0) await partition.changeGroup({ kind: "forget", raftGroupIds });
    return current;
  }

  /** Returns the Raft group ids of a topic's partitions, or none if it does not exist. */
  private async partitionIdsOf(topic: string): Promise<string[]> {
    try {
      return (await this.context.queue.topic(topic)).partitions.map((one) => one.raftGroupId);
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

function areSame(one: QueueSettings, other: QueueSettings): boolean {
  return one.isFifo === other.isFifo && one.retentionMs === other.retentionMs &&
    isSameRedrive(one.redrive, other.redrive);
}
