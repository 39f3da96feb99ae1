/**
 * PURE. This module measures how near the records of dead jobs are to stopping the groups of a
 * coordinator partition. Those records cannot expire alone, because a retry would repeat the steps.
 */

import {
  DEAD_RECORDS_WARNING_RATIO,
  deadRecordsAdvice,
  deadRecordsText,
} from "../../protocol/jobs/dead_records.ts";
import { groupLabel } from "../../protocol/jobs/queue_terms.ts";
import type { GroupMachine } from "../machine.ts";
import type { WorkGroup } from "../jobs/table/work_group.ts";
import { type StepLimits, THRESHOLD } from "./step_limits.ts";
import { bytesOfLargeValues, type JobRecord } from "./job_record.ts";

/** The room is at least this part of the limit, or a few dead jobs would be blamed for living ones. */
const MIN_ROOM = 1 / 8;
/** Measuring visits every dead job, so the warnings for workers are reused for this long. */
const REUSE_MS = 5_000;

export interface DeadRecords {
  readonly bytes: number;
  /**
   * The part of the room that the dead jobs of the coordinator partition hold. It is 0 for a group
   * that holds less than the average of them, because cleaning it up would not help.
   */
  readonly ratio: number;
}

/** Returns an entry for each group whose dead jobs have records. */
export function deadRecordsOf(machine: GroupMachine, limits: StepLimits): Map<string, DeadRecords> {
  const sizes = machine.list().map((group) =>
    [group.name, deadBytesOf(machine, group, ({ bytes }) => bytes)] as const
  )
    .filter(([, bytes]) => bytes > 0);
  const deadBytes = sizes.reduce((sum, [, bytes]) => sum + bytes, 0);
  const livingBytes = machine.records.bytes - deadBytes;
  const limitBytes = limits.projectedRecordsBytes;
  const ratio = deadBytes / Math.max(limitBytes * THRESHOLD - livingBytes, limitBytes * MIN_ROOM);
  return new Map(
    sizes.map((
      [name, bytes],
    ) => [name, { bytes, ratio: bytes * sizes.length < deadBytes ? 0 : ratio }]),
  );
}

/** Returns the size of the large values that the dead jobs of a group keep on disk. */
export function deadValueBytesOf(machine: GroupMachine, group: WorkGroup): number {
  return deadBytesOf(machine, group, bytesOfLargeValues);
}

function deadBytesOf(
  { records }: GroupMachine,
  { sharePartitions }: WorkGroup,
  bytesOf: (record: JobRecord) => number,
): number {
  let sum = 0;
  for (const { number, table } of sharePartitions.values()) {
    if (records.of(number) === undefined) continue;
    for (const { from, to } of table.listIn(["dead", "copied"])) {
      for (const record of records.within(number, from, to)) sum += bytesOf(record);
    }
  }
  return sum;
}

export class DeadRecordWarnings {
  private measured = { atMs: -Infinity, groups: new Map<string, DeadRecords>() };

  constructor(private readonly machine: GroupMachine, private readonly limits: StepLimits) {}

  /** Returns the line that the workers of a group should log, or null. */
  warningFor(group: string, topics: readonly string[], nowMs: number): string | null {
    const { machine, limits } = this;
    const leastBytes = limits.projectedRecordsBytes * THRESHOLD * DEAD_RECORDS_WARNING_RATIO;
    if (machine.records.bytes < leastBytes) return null;
    if (nowMs - this.measured.atMs >= REUSE_MS) {
      this.measured = { atMs: nowMs, groups: deadRecordsOf(machine, limits) };
    }
    const ratio = this.measured.groups.get(group)?.ratio ?? 0;
    if (ratio < DEAD_RECORDS_WARNING_RATIO) return null;
    return `${deadRecordsText(groupLabel(group, topics), ratio)}. ${deadRecordsAdvice(group)}`;
  }
}
