/**
 * PURE. This module decides which jobs a group with steps may start while records or the outbox take
 * much memory. It never refuses the write of a running job, or jobs could not finish and free theirs.
 */

import type { GroupMachine } from "../machine.ts";
import type { WorkGroup } from "../jobs/table/work_group.ts";
import type { Round } from "../jobs/dispatch/round.ts";
import type { PartitionRecords } from "./record_table.ts";
import type { LeaderLimits } from "../../base/server_limits.ts";

/** Above this share of the limit, the largest groups start no new jobs. */
export const THRESHOLD = 3 / 4;
/** Above this share, no group that has records does. The rest is left for jobs that have begun. */
const LAST_THRESHOLD = 7 / 8;

/**
 * What holds back the jobs of a group.
 * - With `records_large`, it starts only children and jobs that have run before.
 * - With `records_full`, it also runs only one job at a time.
 * - With `outbox_full`, it gets no deliveries.
 */
export type StepPressure = "records_large" | "records_full" | "outbox_full";

export class StepLimits {
  /** The groups that have delivered a job in the round, which the tables do not show yet. */
  private readonly delivering = new WeakMap<Round, Set<string>>();

  constructor(
    private readonly machine: GroupMachine,
    private readonly limits: LeaderLimits = machine.limits,
  ) {}

  get maxRecordsBytes(): number {
    return this.limits.jobRecordsBytes;
  }

  get projectedRecordsBytes(): number {
    const projected = this.limits.projectRecordsBytes?.(this.machine.records.bytes);
    return Math.min(this.maxRecordsBytes, projected ?? Infinity);
  }

  /** Returns the sum of a value over the records of a group. */
  total({ sharePartitions }: WorkGroup, valueOf: (records: PartitionRecords) => number): number {
    let sum = 0;
    for (const { number } of sharePartitions.values()) {
      const records = this.machine.records.of(number);
      if (records !== undefined) sum += valueOf(records);
    }
    return sum;
  }

  pressureOn(group: WorkGroup): StepPressure | null {
    if (!group.settings.steps) return null;
    const { machine: { outbox, records }, limits: { outboxBytes } } = this;
    // A group is compared with its share of the limit. If it were compared with the average, two
    // groups would overtake each other without end.
    const share = (outbox.groupBytes.get(group.name) ?? 0) * outbox.groupBytes.size;
    if (outbox.bytes >= outboxBytes && share >= outboxBytes) return "outbox_full";
    if (records.bytes >= this.maxRecordsBytes) return "records_full";
    return this.isTooLarge(group) ? "records_large" : null;
  }

  /**
   * Whether the group must leave its fresh jobs alone. `dispatch/child_promotion.ts` exempts children,
   * and `dispatch/child_keys.ts` those with a key in an ordered group.
   */
  withholdsFreshJobs(group: WorkGroup): boolean {
    return group.settings.steps && this.isTooLarge(group);
  }

  /** Returns the number of further jobs that a group may deliver in a round. */
  allowance(group: WorkGroup, round: Round): number {
    if (!group.settings.steps) return Infinity;
    const pressure = this.pressureOn(group);
    if (pressure === "outbox_full") return 0;
    if (pressure === "records_full") {
      const isRunning = group.sharePartitions.values().some(({ table }) =>
        table.count("leased") > 0
      );
      return isRunning || this.delivering.get(round)?.has(group.name) ? 0 : 1;
    }
    // The id of a job must not be left out of the entry, because signals find the job by it.
    return this.machine.results.hasRoomForScannedIds(this.limits)
      ? Infinity
      : round.changes.results.idRoom;
  }

  recordDelivery({ name }: WorkGroup, round: Round): void {
    this.delivering.getOrInsertComputed(round, () => new Set()).add(name);
  }

  /**
   * Whether a group has more than its share of the records. The share shrinks to nothing between the
   * two thresholds. Early signals do not count, because only starting their jobs can free them. A
   * group without records is never too large, because its jobs may call no step at all.
   */
  private isTooLarge(group: WorkGroup): boolean {
    const { machine, maxRecordsBytes } = this;
    if (machine.records.bytes < maxRecordsBytes * THRESHOLD) return false;
    const bytesOf = (one: WorkGroup) =>
      this.total(one, ({ bytes, earlyBytes }) => bytes - earlyBytes);
    const sizes = machine.list().map(bytesOf).filter((bytes) => bytes > 0);
    const used = sizes.reduce((sum, bytes) => sum + bytes, 0) / maxRecordsBytes;
    if (used < THRESHOLD) return false;
    const room = Math.max(0, (LAST_THRESHOLD - used) / (LAST_THRESHOLD - THRESHOLD));
    return bytesOf(group) > maxRecordsBytes * THRESHOLD * room / sizes.length;
  }
}
