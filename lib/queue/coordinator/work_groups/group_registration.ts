/**
 * This module prepares a work group before jobs are delivered. It creates the group, applies its
 * settings and adds its partitions.
 */

import { TrilogError } from "../../../base/errors.ts";
import { KeyedMutex } from "../../../base/keyed_mutex.ts";
import type { ConfigureRequest } from "../../protocol/jobs.ts";
import { noSuchWorkGroup, type WorkRequest, type WorkSettings } from "../../protocol/work.ts";
import type { CoordinatorCommand } from "../commands.ts";
import type { MessageSource } from "./message_source.ts";
import type { CoordinatorLeadership } from "../leadership.ts";
import type { WorkGroup } from "../machine.ts";
import { configuredSettings, withPause } from "./limits/group_settings.ts";
import { areSame, DEFAULT_WORK_SETTINGS, mayChangeSettings, mergeSettings } from "./work_rules.ts";

export interface GroupRegistrationOptions extends CoordinatorLeadership {
  readonly messages: MessageSource;
  readonly run: (command: CoordinatorCommand) => Promise<unknown>;
  /** Called when a group has been created or its settings have changed. */
  readonly onConfigured: (group: string) => void;
}

const TOPIC_CHECK_INTERVAL_MS = 5_000;

export class GroupRegistration {
  /** The time of the last check, by group and topic. */
  private readonly checkedMs = new Map<string, Map<string, number>>();

  /**
   * The lock that serializes changes of settings, so that two workers that start at the same time
   * do not overwrite each other's changes.
   */
  private readonly settingsLock = new KeyedMutex<string>(Infinity);

  constructor(private readonly options: GroupRegistrationOptions) {}

  /** Creates the group if necessary, and adds the partitions that it does not have yet. */
  async prepare(request: WorkRequest): Promise<void> {
    const { group: name, topics, fromEnd } = request;
    const { machine } = this.options;
    const current = mayChangeSettings(request) ? undefined : machine.group(name)?.settings;
    const settings = current ??
      await this.settingsLock.run(name, () => this.applySettings(request));
    const initialPosition = settings.begins ?? (fromEnd ? "latest" : "earliest");
    await this.begin(name, topics, initialPosition);
  }

  /** Changes the settings of a group and adds topics. It creates the group if necessary. */
  async configure(request: Omit<ConfigureRequest, "raftGroupId" | "epoch">): Promise<void> {
    const { group: name, topics } = request;
    const { machine, messages } = this.options;
    const { begins } = await this.settingsLock.run(name, async () => {
      const existing = request.ifMissing ? machine.group(name)?.settings : undefined;
      if (existing !== undefined) return existing;
      const namedTopics = [...topics, request.settings.deadLetters, request.limits.outcomes];
      await Promise.all(namedTopics.map((topic) => topic && messages.partitions(topic)));
      const current = machine.group(name)?.settings;
      if (current === undefined && machine.members.groups.has(name)) {
        const message = `Cannot configure group ${name}: it is a consumer group, not a work group`;
        throw new TrilogError("invalid_argument", message);
      }
      const allTopics = [...topics, ...machine.sharePartitionsOf(name).map(({ topic }) => topic)];
      const settings = configuredSettings(current ?? DEFAULT_WORK_SETTINGS, request, allTopics);
      const mayStore = settings.steps || !machine.hasRecords(name);
      if (mayStore) await this.store(name, settings);
      if (mayStore && machine.group(name) === undefined) {
        const reason = "it has just been deleted; try again";
        throw new TrilogError("unavailable", `Cannot configure group ${name}: ${reason}`);
      }
      if (!mayStore || machine.group(name)?.settings.steps !== settings.steps) {
        const reason =
          "some of its jobs have steps, signals or a parent. Finish or cancel them first";
        throw new TrilogError(
          "group_not_empty",
          `Cannot switch off the steps of ${name}: ${reason}`,
        );
      }
      return settings;
    });
    this.forget(name);
    await this.begin(name, topics, begins ?? "earliest");
  }

  setPaused(name: string, isPaused: boolean): Promise<void> {
    return this.settingsLock.run(name, async () => {
      const current = this.options.machine.group(name)?.settings;
      if (current === undefined) throw noSuchWorkGroup(name);
      await this.store(name, withPause(current, isPaused));
    });
  }

  /** Adds the partitions that a topic of the group has gained, without waiting for the next check. */
  addPartitions(name: string, topic: string): Promise<void> {
    this.checkedMs.get(name)?.delete(topic);
    return this.begin(name, [topic], "earliest");
  }

  /**
   * Writes the settings even if they seem unchanged. The entry proves that this broker is still the
   * leader, and follows any earlier change whose outcome is unknown.
   */
  private async store(name: string, settings: WorkSettings): Promise<void> {
    await this.options.run({ kind: "set_group", group: name, settings });
    this.options.onConfigured(name);
  }

  private async begin(
    name: string,
    topics: readonly string[],
    initialPosition: "earliest" | "latest",
  ): Promise<void> {
    const { machine, messages, clock, run } = this.options;
    const outcomes = machine.group(name)?.settings.outcomes;
    if (outcomes && topics.includes(outcomes)) {
      throw refusalError(name, `it would consume its own topic of outcomes ${outcomes}`);
    }
    for (const topic of topics) {
      const nowMs = clock.monotonicMs();
      if (nowMs - (this.checkedMs.get(name)?.get(topic) ?? -Infinity) < TOPIC_CHECK_INTERVAL_MS) {
        continue;
      }
      const topicPartitions = await messages.partitions(topic);
      const group = machine.group(name);
      const added = topicPartitions.filter(({ raftGroupId }) =>
        !group?.sharePartitions.has(raftGroupId)
      );
      // If the group already consumes the topic, an added partition contains only messages that
      // were written after the group started. It is therefore read from the beginning.
      const startPosition = group !== undefined && hasStartedOn(group, topic)
        ? "earliest"
        : initialPosition;
      const partitions = await Promise.all(
        added.map(async (topicPartition) => ({
          ...topicPartition,
          offset: await messages.offset(topicPartition, startPosition),
        })),
      );
      if (partitions.length > 0) await run({ kind: "begin", group: name, partitions });
      this.checkedMs.set(name, (this.checkedMs.get(name) ?? new Map()).set(topic, nowMs));
    }
  }

  /** Clears the cache for a deleted group, so that a new group with its name starts afresh. */
  forget(group: string): void {
    this.checkedMs.delete(group);
  }

  private async applySettings(request: WorkRequest): Promise<WorkSettings> {
    const { group: name, topics } = request;
    const { machine, messages, run, onConfigured } = this.options;
    const current = machine.group(name)?.settings;
    if (current !== undefined && !mayChangeSettings(request)) return current;
    const requested = mergeSettings(current ?? DEFAULT_WORK_SETTINGS, request.settings);
    if (requested.deadLetters !== null && topics.includes(requested.deadLetters)) {
      throw refusalError(
        name,
        `it consumes its own dead-letter topic ${requested.deadLetters}, so dead jobs would be ` +
          "delivered again",
      );
    }
    if (current !== undefined && areSame(current, requested)) return current;
    if (current === undefined && machine.members.groups.has(name)) {
      throw refusalError(name, "it is a consumer group. Choose another name");
    }
    // Check that the topics exist, so that a mistyped name neither creates a group nor loses dead
    // letters.
    const namedTopics = [...topics, request.settings.deadLetters ?? ""].filter((topic) =>
      topic !== ""
    );
    await Promise.all(namedTopics.map((topic) => messages.partitions(topic)));
    await run({ kind: "set_group", group: name, settings: requested });
    onConfigured(name);
    return requested;
  }
}

/** Returns whether the group consumes a topic of this name, or did until the topic was deleted. */
function hasStartedOn({ sharePartitions, deletedTopics }: WorkGroup, topic: string): boolean {
  return sharePartitions.values().some((sharePartition) => sharePartition.topic === topic) ||
    (deletedTopics ?? []).includes(topic);
}

function refusalError(group: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot work as group ${group}: ${reason}`);
}
