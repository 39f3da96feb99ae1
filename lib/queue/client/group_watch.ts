/**
 * What a member sees of the others. One that was killed keeps its partitions until its session ends:
 * a member that has finished its own must wait for them.
 */

import { sleep } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { PartitionRequests } from "./access.ts";
import type { GroupAccess } from "./group_membership.ts";
import {
  committedOffsetMethod,
  describeGroupMethod,
  type GroupDescription,
} from "../protocol/mod.ts";

/** Time for one request, in milliseconds. */
const REQUEST_MS = 5_000;
const LOOK_EVERY_MS = 250;

type MemberDescription = GroupDescription["members"][number];

export interface WatchOptions {
  readonly group: string;
  readonly topics: readonly string[];
  /** Messages from this offset on are of no interest. */
  readonly until: (topic: string, partition: number) => number;
  /** Whether this member has the partition. */
  readonly has: (topic: string, partition: number) => boolean;
}

export class GroupWatch {
  /** Display name of the awaited member; null: none. */
  awaited: string | null = null;

  constructor(
    private readonly access: PartitionRequests & GroupAccess,
    private readonly options: WatchOptions,
  ) {}

  /**
   * Whether messages may still come to this member, which has none: its newest partitions are on
   * their way, or another member has some with messages left and was not heard since `sinceMs` on
   * this process's clock. It is to be asked again then. A member that lives is heard within a quarter
   * of its session. Where the coordinator cannot tell, the last result stands.
   */
  async mayGetMore(own: string, sinceMs: number): Promise<boolean> {
    let mayCome: boolean;
    try {
      const found = await this.look(own, sinceMs);
      this.awaited = found === null || found === "news" ? null : this.describe(found);
      mayCome = found !== null;
    } catch (thrown) {
      if (!toTrilogError(thrown).retryable) this.awaited = null;
      mayCome = this.awaited !== null;
    }
    if (mayCome) await sleep(this.access.clock, LOOK_EVERY_MS);
    return mayCome;
  }

  private async look(own: string, sinceMs: number): Promise<MemberDescription | "news" | null> {
    const { clock, groups } = this.access;
    const { group, has } = this.options;
    const askedMs = clock.monotonicMs();
    const description = await groups.request(describeGroupMethod, { group }, REQUEST_MS);
    const isNews = description.partitions.some(({ topic, partition, target }) =>
      target === own && !has(topic, partition)
    );
    if (isNews) return "news";
    for (const member of description.members) {
      const { id, lastHeardMs } = member;
      if (id === own || (lastHeardMs !== null && askedMs - lastHeardMs >= sinceMs)) continue;
      if (await this.hasMessagesLeft(id, description)) return member;
    }
    return null;
  }

  private describe({ id, sessionTimeoutMs }: MemberDescription): string {
    return `member ${id} of group ${this.options.group} may be dead; its partitions are free ` +
      `${Math.round(sessionTimeoutMs / 1_000)}s after it was last heard`;
  }

  private async hasMessagesLeft(
    member: string,
    { partitions, group }: GroupDescription,
  ): Promise<boolean> {
    const { topics, until } = this.options;
    const request = { group: group.name, born: group.born };
    for (const { topic, partition, owner } of partitions) {
      if (owner !== member || !topics.includes(topic)) continue;
      const { offset, startOffset, lag } = await this.access.partitionRequest(
        topic,
        partition,
        committedOffsetMethod,
        request,
        { deadlineMs: REQUEST_MS },
      );
      if (lag > 0 && (offset ?? startOffset) < until(topic, partition)) return true;
    }
    return false;
  }
}
