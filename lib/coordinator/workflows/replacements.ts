/**
 * This module makes a job wait while a cancelled job with its id finishes its running steps, whose
 * effects would otherwise overwrite those of the new job.
 */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { idIn } from "../jobs/dispatch/job_headers.ts";
import type { SharePartition, WorkGroup } from "../jobs/table/work_group.ts";
import { lifetimeOf } from "./job_record.ts";
import type { StepState } from "./step_context.ts";

/** Returns the number of a group's jobs whose cancellation is pending. */
export function cancellingCountOf({ records }: StepState, { sharePartitions }: WorkGroup): number {
  let count = 0;
  for (const { number } of sharePartitions.values()) {
    count += records.of(number)?.cancelled.size ?? 0;
  }
  return count;
}

/**
 * Returns whether a due job must wait. In an ordered group, later jobs would then overtake a key. A
 * restore makes a cancelled job itself due, until its coordinator has released the topic.
 */
export function mustAwaitCancelled(
  state: StepState,
  { group, number }: SharePartition,
  message: BatchRecord,
): boolean {
  if (message.key !== null && state.group(group)!.settings.ordered) return false;
  if (isCancelling(state, number, message.offset)) return true;
  const id = idIn(message);
  return id !== null && cancellingJobWith(state, group, id) !== null;
}

/** Returns the address of the cancelled job that a job waits for, or null if it waits for none. */
export function jobAwaitedBy(
  state: StepState,
  { group, number, table }: SharePartition,
  offset: number,
): string | null {
  const id = state.results.of(group)?.idOf(number, offset)?.id;
  const job = id === undefined || isCancelling(state, number, offset) ? null : table.at(offset);
  return job?.state === "waiting" && !job.isSuspended ? cancellingJobWith(state, group, id!) : null;
}

/** Returns one address for each waiting job of a group: that of the cancelled job it waits for. */
export function awaitedJobsOf(state: StepState, { name, sharePartitions }: WorkGroup): string[] {
  const results = state.results.of(name);
  const ids = sharePartitions.values().flatMap(({ number }) =>
    [...state.records.of(number)?.cancelled ?? []]
      .flatMap((offset) => results?.idOf(number, offset)?.id ?? [])
  );
  return [...new Set(ids)].flatMap((id) => [...results!.unfinishedWith(id)]).flatMap((job) =>
    jobAwaitedBy(state, state.sharePartition(job.sharePartition)!, job.offset) ?? []
  );
}

function cancellingJobWith(state: StepState, group: string, id: string): string | null {
  for (const { sharePartition, offset } of state.results.of(group)?.unfinishedWith(id) ?? []) {
    if (!isCancelling(state, sharePartition, offset)) continue;
    const { topic, partition } = state.sharePartition(sharePartition)!;
    return formatJobAddress({ topic, partition, offset });
  }
  return null;
}

function isCancelling({ records }: StepState, sharePartition: number, offset: number): boolean {
  return lifetimeOf(records.get(sharePartition, offset)).isCancelling;
}
