/**
 * This module lets a consumer that stops at a given offset (`until`) check on the other members of
 * its group. A killed member keeps its partitions until its session expires, so a member that has
 * finished its own partitions must wait to take over the killed member's partitions.
 */

import { sleep } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { PartitionRequests } from "../connection/access.ts";
import type { GroupAccess } from "./group_membership.ts";
import {
  committedOffsetMethod,
  describeGroupMethod,
  type GroupDescription,
} from "../../protocol/mod.ts";

/** The timeout of one request, in milliseconds. */
const REQUEST_TIMEOUT_MS = 5_000;
const CHECK_INTERVAL_MS = 250;

type MemberDescription = GroupDescription["members"][number];

export interface WatchOptions {
  readonly group: string;
  readonly topics: readonly string[];
  /** Returns the offset at which consuming stops. */
  readonly until: (topic: string, partition: number) => number;
  /** Returns whether this member owns the partition. */
  readonly ownsPartition: (topic: string, partition: number) => boolean;
}

export class GroupWatch {
  /**
   * A human-readable description of the member that is being waited for, or null if there is none.
   */
  waitReason: string | null = null;

  constructor(
    private readonly access: PartitionRequests & GroupAccess,
    private readonly options: WatchOptions,
  ) {}

  /**
   * Returns whether this idle member may still receive messages, in which case the caller should
   * call this method again. Messages may still arrive in two cases:
   *
   * - A partition is being assigned to this member.
   * - Another member has unread messages and may be dead, because it has sent no heartbeat since
   *   `sinceMs` on this process's clock. A live member sends four heartbeats per session timeout.
   *
   * If the coordinator is unavailable, the previous result is used.
   */
  async mayReceiveMessages(memberId: string, sinceMs: number): Promise<boolean> {
    let mayReceiveMore: boolean;
    try {
      const result = await this.check(memberId, sinceMs);
      this.waitReason = result === null || result === "assigning" ? null : this.describe(result);
      mayReceiveMore = result !== null;
    } catch (thrown) {
      if (!toTrilogError(thrown).retryable) this.waitReason = null;
      mayReceiveMore = this.waitReason !== null;
    }
    if (mayReceiveMore) await sleep(this.access.clock, CHECK_INTERVAL_MS);
    return mayReceiveMore;
  }

  private async check(
    memberId: string,
    sinceMs: number,
  ): Promise<MemberDescription | "assigning" | null> {
    const { clock, groups } = this.access;
    const { group, ownsPartition } = this.options;
    const sentMs = clock.monotonicMs();
    const description = await groups.request(describeGroupMethod, { group }, REQUEST_TIMEOUT_MS);
    const isAssigning = description.partitions.some(({ topic, partition, target }) =>
      target === memberId && !ownsPartition(topic, partition)
    );
    if (isAssigning) return "assigning";
    for (const member of description.members) {
      const { id, lastHeardMs: lastContactMs } = member;
      if (id === memberId || (lastContactMs !== null && sentMs - lastContactMs >= sinceMs)) {
        continue;
      }
      if (await this.hasMessagesLeft(id, description)) return member;
    }
    return null;
  }

  private describe({ id, sessionTimeoutMs }: MemberDescription): string {
    return `member ${id} of group ${this.options.group} may be dead; its partitions are ` +
      `reassigned ${Math.round(sessionTimeoutMs / 1_000)}s after its last heartbeat`;
  }

  private async hasMessagesLeft(
    member: string,
    { partitions, group }: GroupDescription,
  ): Promise<boolean> {
    const { topics, until } = this.options;
    // `born` is the generation in which the group was created.
    const request = { group: group.name, born: group.born };
    for (const { topic, partition, owner } of partitions) {
      if (owner !== member || !topics.includes(topic)) continue;
      const { offset, startOffset, lag } = await this.access.partitionRequest(
        topic,
        partition,
        committedOffsetMethod,
        request,
        { deadlineMs: REQUEST_TIMEOUT_MS },
      );
      if (lag > 0 && (offset ?? startOffset) < until(topic, partition)) return true;
    }
    return false;
  }
}
