/**
 * A group without members is deleted after the retention time. By default that applies only to the
 * groups of Kafka's clients, which expect it. trilog keeps messages for ever, so one of its own groups
 * would silently get them all again. Such a group gives way only to a new one in a full table.
 */

import { KeyedMutex } from "../../base/async/keyed_mutex.ts";
import { limits } from "../../base/limits.ts";
import type { ConsumerGroup } from "../../manager/metadata/groups/group_records.ts";
import { expireGroups, isExpired } from "../../manager/metadata/groups/group_removal.ts";
import { shareOf } from "../../manager/metadata/groups/group_state.ts";
import type { groupsImportedMethod, ResponseOf } from "../../protocol/mod.ts";
import type { GroupContext } from "./context.ts";
import type { GenerationReservations } from "./generation_reservations.ts";

export type GroupRetention = ResponseOf<typeof groupsImportedMethod>;

/**
 * A new leader deletes no expired group for this long. If its clock were ahead, it would delete
 * every group that happens to be empty, and the delay gives an operator time to correct the clock.
 */
const GRACE_MS = 3_600_000;
const CHECK_INTERVAL_MS = 10_000;

export class GroupExpiry {
  private lastCheckMs = -Infinity;
  private leadershipChangedMs = -Infinity;
  /** The requests that are creating a group. Several may have the same one. */
  private readonly creations = new Set<{ readonly group: string }>();
  private readonly evictions = new KeyedMutex<null>(Infinity);

  constructor(
    private readonly context: Pick<GroupContext, "machine" | "clock" | "logger" | "leadership">,
    private readonly retention: () => GroupRetention,
    private readonly reservations: Pick<GenerationReservations, "reuseMsOf">,
  ) {
    context.leadership.onChange(() => this.leadershipChangedMs = context.clock.monotonicMs());
  }

  /** Returns the task that deletes the expired groups, or null if there are none or no check is due. */
  dueDeletion(): (() => Promise<unknown>) | null {
    const { clock, logger } = this.context;
    const { retentionMs, isDefault } = this.retention();
    const nowMs = clock.monotonicMs();
    if (nowMs - this.lastCheckMs < CHECK_INTERVAL_MS) return null;
    this.lastCheckMs = nowMs;
    if (nowMs - this.leadershipChangedMs < Math.min(GRACE_MS, retentionMs)) return null;
    const expired = this.idleGroups().filter(({ isKafka }) => isKafka || !isDefault);
    if (expired.length === 0) return null;
    logger.info("deleting consumer groups that have had no members for too long", {
      groups: expired.map(({ name }) => name).join(","),
    });
    return () => this.delete(expired);
  }

  /** Runs a request that may create a group, after it has made room for that group if it can. */
  withRoomFor<T>(group: string, create: () => Promise<T>): Promise<T> {
    if (this.context.machine.state.groups.has(group)) return create();
    const creation = { group };
    this.creations.add(creation);
    const mustEvict = this.retention().isDefault && this.excess() > 0;
    return (mustEvict ? this.evictions.run(null, () => this.evict()).then(create) : create())
      .finally(() => this.creations.delete(creation));
  }

  /** Returns how many of the groups that are being created would not fit into the table. */
  private excess(): number {
    const { state } = this.context.machine;
    const names = new Set(this.creations.values().map(({ group }) => group));
    return state.groups.size + names.difference(state.groups).size - shareOf(state, limits.groups);
  }

  private async evict(): Promise<void> {
    const longestIdle = this.idleGroups()
      .sort((left, right) => left.changedAtMs - right.changedAtMs)
      .slice(0, Math.max(0, this.excess()));
    if (longestIdle.length === 0) return;
    this.context.logger.warn(
      "deleting the longest idle consumer groups to make room for new ones",
      {
        groups: longestIdle.map(({ name }) => name).join(","),
      },
    );
    await this.delete(longestIdle);
  }

  /** Returns the groups that have had no members for the retention time. */
  private idleGroups(): ConsumerGroup[] {
    const { machine: { state }, clock, leadership } = this.context;
    const { retentionMs } = this.retention();
    const logTimeMs = leadership.logTimeMs();
    const wallMs = clock.wallMs() as number;
    // If the clock of an earlier leader was ahead, the log's timestamps remain ahead of the wall
    // clock.
    const currentTimeFor = (changedAtMs: number) =>
      changedAtMs > wallMs ? logTimeMs : Math.min(logTimeMs, wallMs);
    return [...state.groups.values()].filter((group) => {
      const changedAtMs = leadership.corrected(group.changedAtMs);
      const timeMs = currentTimeFor(changedAtMs) - this.reservations.reuseMsOf(group);
      return isExpired(state, { ...group, changedAtMs }, retentionMs, timeMs);
    });
  }

  private delete(idle: readonly ConsumerGroup[]): Promise<unknown> {
    const groups = idle.map(({ name: group, generation }) => ({ group, generation }));
    const { retentionMs } = this.retention();
    return this.context.leadership.run(expireGroups, { groups, retentionMs });
  }
}
