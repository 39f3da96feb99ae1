/** This module states that the limit on records never makes the jobs of a group wait for each other. */

import { assert } from "../../../base/assert.ts";
import type { GroupMachine } from "../../machine.ts";
import type { SharePartition } from "../table/work_group.ts";
import type { PartitionJobs } from "../dispatch/partition_jobs.ts";
import type { StepLimits } from "../../workflows/step_limits.ts";

/** A key passes from a withheld job to a revived one within this many rounds of its partition. */
const MAX_TRANSFER_ROUNDS = 3;

export class WithheldGroupsCheck {
  /** For each partition, its count of listings when all its records began to wait for fresh jobs. */
  private readonly waitingSince = new WeakMap<PartitionJobs, number>();

  constructor(private readonly machine: GroupMachine, private readonly limits: StepLimits) {}

  /**
   * Throws an `AssertionError` if a group withholds fresh jobs although no record can be freed
   * without them. The groups of a coordinator partition share the limit, so any record counts.
   */
  check(partitions: readonly PartitionJobs[]): void {
    const { machine, limits } = this;
    const withheld = machine.list().find((group) => limits.withholdsFreshJobs(group));
    if (withheld === undefined) {
      for (const partition of partitions) this.waitingSince.delete(partition);
      return;
    }
    const freeing = [...machine.records.sharePartitions()].filter((number) => {
      const owner = machine.sharePartition(number)!;
      return this.mayFreeRecord(owner, partitions.find((one) => one.sharePartition === owner));
    });
    assert(
      freeing.length > 0,
      `group ${withheld.name} withholds jobs only while a job with a record can run, or is dead`,
    );
  }

  /** Dead and suspended jobs count too, because `trilog explain` and their timelines name them. */
  private mayFreeRecord({ number, table }: SharePartition, partition?: PartitionJobs): boolean {
    const { records, newChildren } = this.machine.records.of(number)!;
    const delivered = [...records.values()].filter(({ offset, steps }) =>
      steps.length > 0 || table.at(offset)?.wasDelivered
    );
    const waiters = new Set(partition?.order?.waitersOfFreshJobs());
    const isWaiting = (offset: number) =>
      waiters.has(offset) && table.at(offset)?.state === "blocked";
    // A child starts in spite of the limit, and so do the earlier jobs with its key.
    if (newChildren.size > 0 || delivered.some(({ offset }) => !isWaiting(offset))) {
      if (partition !== undefined) this.waitingSince.delete(partition);
      return true;
    }
    if (partition === undefined || delivered.length === 0) return false;
    const { listingCount } = partition;
    return listingCount - this.waitingSince.getOrInsert(partition, listingCount) <
      MAX_TRANSFER_ROUNDS;
  }
}
