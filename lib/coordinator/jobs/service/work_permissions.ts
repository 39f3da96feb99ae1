/**
 * This module checks permissions for work groups. Permissions are not granted on groups, so every
 * check is about the topics that a group consumes and about its dead-letter topic.
 */

import { type Access, CLUSTER, type Principal } from "../../../protocol/access/access.ts";
import { topicsOrAny } from "../../../protocol/access/group_visibility.ts";
import type { WorkGroup } from "../table/work_group.ts";
import { mayChangeSettings } from "../work_rules.ts";
import {
  type ConfigureRequest,
  type HistorySetting,
  topicsOfHistory,
  type WorkRequest,
} from "../../../protocol/mod.ts";

/**
 * Checks the permissions of one caller for a group as it is at the time of each check. Each method throws the same errors as
 * `Access.authorize`.
 */
export class WorkPermissions {
  /** `groupNow` returns undefined if the group does not exist yet. */
  constructor(
    private readonly access: Access,
    private readonly principal: Principal,
    private readonly groupNow: () => WorkGroup | undefined,
  ) {}

  /** Requires the permission to read the group, and the state, errors and results of its jobs. */
  requireToRead(): void {
    for (const topic of topicsOrAny(this.topics)) {
      this.access.authorize(this.principal, "inspect", topic);
    }
  }

  /**
   * Requires permission to consume all topics of the group. It is needed to save the group, or to
   * change jobs and settings that affect all of its topics.
   */
  requireAllTopics(): void {
    this.requireConsume(topicsOrAny(this.topics));
  }

  /**
   * Requires permission for all topics of the group. If the group has no topics, nothing shows
   * which users may use the group, so the caller needs permission for all topics of the cluster.
   */
  requireOwnership(): void {
    const { topics } = this;
    this.requireConsume(topics.length > 0 ? topics : [CLUSTER]);
  }

  /**
   * Requires the permissions for adding topics to the group. Adding a topic affects the group's
   * other users in two ways. Messages of the new topic are copied to the group's dead-letter topic,
   * and managing the group then requires permission for the new topic. The caller therefore needs
   * permission for the dead-letter topic and for all current topics.
   */
  requireToAdd(topics: readonly string[]): void {
    const group = this.groupNow();
    if (group === undefined) return;
    const current = this.topics;
    if (topics.every((topic) => current.includes(topic))) return;
    this.requireDeadLetters(group.settings.deadLetters);
    this.requireDeadLetters(group.settings.outcomes);
    this.requireHistory(group.settings.history);
    this.requireConsume(current);
  }

  /** Requires the permission for a topic to which the group sends dead letters or outcomes. */
  requireDeadLetters(topic: string | null): void {
    if (topic) this.access.authorize(this.principal, "produce", topic);
  }

  /** Requires the permission for the topics to which the group's jobs and log lines are copied. */
  requireHistory(history: HistorySetting | null | undefined): void {
    for (const topic of topicsOfHistory(history)) this.requireDeadLetters(topic);
  }

  requireToWork(request: WorkRequest): void {
    // This runs for every request of every worker, and most callers are not restricted.
    if (this.access.allows(this.principal, "admin", CLUSTER)) return;
    const { topics, settings } = request;
    this.requireConsume(topics);
    if (topics.length === 0) this.requireOwnership();
    if (changesSettings(request)) this.requireConsume(this.topics);
    this.requireDeadLetters(settings.deadLetters);
    this.requireToAdd(topics);
  }

  /** Returns whether a worker's request would change the group's settings or add a topic. */
  isChangedBy(request: WorkRequest): boolean {
    const current = this.topics;
    return changesSettings(request) || !request.topics.every((topic) => current.includes(topic));
  }

  requireToAdminister(): void {
    for (const topic of this.topics) this.access.authorize(this.principal, "admin", topic);
  }

  mayConsumeAll(): boolean {
    return this.topics.every((topic) => this.access.allows(this.principal, "consume", topic));
  }

  /** Checks the permissions for changing the group's settings and adding topics to it. */
  requireToConfigure({ topics, settings, limits }: ConfigureRequest): void {
    this.requireDeadLetters(limits.outcomes);
    const [history, current] = [limits.history?.value, this.groupNow()?.settings.history];
    // Every worker repeats the setting when it starts, and should not be able to forge entries.
    const isRepeated = history?.topic === current?.topic &&
      history?.logTopic === current?.logTopic &&
      history?.inputs === current?.inputs;
    if (!isRepeated) this.requireHistory(history);
    if (topics.length === 0) this.requireOwnership();
    this.requireConsume([...topics, ...this.topics]);
    this.requireDeadLetters(settings.deadLetters);
    this.requireToAdd(topics);
  }

  requireConsume(topics: readonly string[]): void {
    for (const topic of topics) this.access.authorize(this.principal, "consume", topic);
  }

  private get topics(): string[] {
    return [...new Set(this.groupNow()?.sharePartitions.values().map(({ topic }) => topic))];
  }
}

export function changesSettings(request: WorkRequest): boolean {
  return mayChangeSettings(request) &&
    Object.values(request.settings).some((value) => value !== null);
}
