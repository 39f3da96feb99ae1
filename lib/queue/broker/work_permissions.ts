/**
 * The permissions for work groups. A group has no grants of its own, so each check is about the topics
 * that the group works on and about its dead-letter topic.
 */

import { type Access, CLUSTER, type Principal } from "../access/access.ts";
import { topicsOrAny } from "../access/group_visibility.ts";
import type { WorkGroup } from "../groups/machine.ts";
import { maySet } from "../groups/work_rules.ts";
import type { WorkRequest } from "../protocol/mod.ts";

/** The checks of one caller against one group. Each method throws like `Access.authorize`. */
export class WorkPermissions {
  /** `group` is undefined if the group does not exist yet. */
  constructor(
    private readonly access: Access,
    private readonly principal: Principal,
    private readonly group: WorkGroup | undefined,
  ) {}

  /** The caller reads the group, or changes jobs and settings that affect all its topics. */
  requireAllTopics(): void {
    this.requireConsume(topicsOrAny(this.topics));
  }

  /** No topic says whose a group with only settings is, so the caller needs all topics then. */
  requireOwnership(): void {
    const { topics } = this;
    this.requireConsume(topics.length > 0 ? topics : [CLUSTER]);
  }

  /**
   * A new topic makes the group write that topic's messages to the dead-letter topic, and it becomes
   * a condition for everybody who manages the group. So the caller needs all that the group uses.
   */
  requireToAdd(topics: readonly string[]): void {
    const { group } = this;
    if (group === undefined) return;
    const present = this.topics;
    if (topics.every((topic) => present.includes(topic))) return;
    this.requireDeadLetters(group.settings.deadLetters);
    this.requireConsume(present);
  }

  requireDeadLetters(topic: string | null): void {
    if (topic) this.access.authorize(this.principal, "produce", topic);
  }

  /** The checks of a worker's request beyond those of its own topics. */
  requireToWork(request: WorkRequest): void {
    // This runs for every request of every worker, and most callers are not restricted.
    if (this.access.allows(this.principal, "admin", CLUSTER)) return;
    const { topics, settings } = request;
    if (topics.length === 0) this.requireOwnership();
    const sets = maySet(request) && Object.values(settings).some((value) => value !== null);
    if (sets) this.requireConsume(this.topics);
    this.requireDeadLetters(settings.deadLetters);
    this.requireToAdd(topics);
  }

  requireConsume(topics: readonly string[]): void {
    for (const topic of topics) this.access.authorize(this.principal, "consume", topic);
  }

  private get topics(): string[] {
    return [...new Set(this.group?.lanes.values().map(({ topic }) => topic))];
  }
}
