/** MACHINE. This module defines what the rules for steps, children and endings share. */

import type { GroupJob } from "../../protocol/jobs/parent_link.ts";
import type { SharePartition, WorkGroup } from "../jobs/table/work_group.ts";
import type { FailureLog } from "../jobs/failures/failure_log.ts";
import type { CoordinatorOutbox } from "./outbox/outbox.ts";
import type { ResultTable } from "../jobs/results/result_table.ts";
import type { Change, ChangeKind } from "../jobs/table/changes.ts";
import { hasBegun } from "./job_record.ts";
import type { RecordTable } from "./record_table.ts";
import type { ServerLimits } from "../../base/server_limits.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import type { PinnedAddress } from "../../protocol/jobs/job_results.ts";
import type { Delivery } from "../../protocol/jobs/work.ts";
import type { JobRange } from "../jobs/table/job_states.ts";

/** The part of the coordinator partition's state that the rules use. */
export interface StepState {
  readonly limits: ServerLimits;
  readonly records: RecordTable;
  readonly outbox: CoordinatorOutbox;
  readonly results: ResultTable;
  readonly failures: FailureLog;
  group(name: string): WorkGroup | undefined;
  sharePartition(number: number): SharePartition | undefined;
}

/** The application of one log entry. */
export interface StepContext {
  readonly state: StepState;
  readonly index: number;
  readonly timeMs: LogMs;
  readonly level: number;
  /** Changes the state of one job as a consequence of the entry. */
  change(owner: SharePartition, kind: ChangeKind, offset: number, details?: Partial<Change>): void;
}

export function groupJobOf({ group, topic, partition }: SharePartition, offset: number): GroupJob {
  return { group, topic, partition, offset };
}

/** Returns the share partition of a job. A recreated topic takes the place of the deleted one. */
export function ownerOf(
  state: Pick<StepState, "group">,
  { group, topic, partition }: Omit<GroupJob, "offset">,
): SharePartition | undefined {
  let newest: SharePartition | undefined;
  for (const one of state.group(group)?.sharePartitions.values() ?? []) {
    const isMatch = one.topic === topic && one.partition === partition;
    if (isMatch && one.number > (newest?.number ?? 0)) newest = one;
  }
  return newest;
}

export function ownerOfAddress(
  state: Pick<StepState, "group">,
  group: string,
  address: PinnedAddress,
): SharePartition | undefined {
  if (address.raftGroupId === null) return ownerOf(state, { ...address, group });
  return state.group(group)?.sharePartitions.get(address.raftGroupId);
}

/** Returns the job of a delivery, or null if that delivery has ended. */
export function leasedJobOf(
  state: Pick<StepState, "sharePartition">,
  { sharePartition, offset, delivery }: Delivery,
): JobRange | null {
  const job = state.sharePartition(sharePartition)?.table.at(offset);
  return job?.state === "leased" && job.deliveryId === delivery ? job : null;
}

export function hasSteps(state: Pick<StepState, "group">, group: string): boolean {
  return state.group(group)?.settings.steps ?? false;
}

/** Returns whether a full disk may omit the value of a job, so that its queue can go on freeing space. */
export function mayOmitValue(
  state: Pick<StepState, "group" | "records">,
  group: string,
  { sharePartition, offset }: Omit<Delivery, "delivery">,
): boolean {
  const record = state.records.get(sharePartition, offset);
  return !state.group(group)?.settings.outcomes && !record?.link && !hasBegun(record);
}

export function isUnfinished({ table }: SharePartition, offset: number): boolean {
  return (table.at(offset)?.state ?? "finished") !== "finished";
}
