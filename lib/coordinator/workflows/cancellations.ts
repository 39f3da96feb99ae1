/** MACHINE. This module applies the cancellations that had to wait for a scan or for a running job. */

import type { Change } from "../jobs/table/changes.ts";
import type { JobRange } from "../jobs/table/job_states.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { isVersioned, type JobRecord, lifetimeOf, withFields, withLifetime } from "./job_record.ts";
import type { ItemOf } from "./step_batch.ts";
import type { StepContext } from "./step_context.ts";

export function beginCancellation(
  { state: { records } }: StepContext,
  { sharePartition, offset }: ItemOf<"cancellations">,
): void {
  const record = records.get(sharePartition, offset);
  if (record !== undefined) records.set(withLifetime(record, { isCancelling: true }));
}

/**
 * If `cancel` has already reported success, records the job as cancelled even though `changes` would
 * complete or reject it. A child that its parent has cancelled keeps its real outcome, because no
 * caller was promised otherwise.
 */
export function cancelBeforeEndings(
  context: StepContext,
  owner: SharePartition,
  changes: readonly Change[],
): void {
  const { records } = context.state;
  if (!records.of(owner.number)?.cancelled.size) return;
  for (const { kind, from, to, delivery } of changes) {
    if (kind !== "complete" && kind !== "reject") continue;
    for (const { offset, lifetime } of records.within(owner.number, from, to)) {
      const isEnding = lifetime?.isCancelling && owner.table.at(offset)?.deliveryId === delivery;
      if (isEnding) context.change(owner, "cancel", offset);
    }
  }
}

/** Cancels the marked jobs that have been scanned, unless they may finish what they are running. */
export function settleCancellations(context: StepContext, owner: SharePartition): void {
  const { records, outbox } = context.state;
  const pending = records.of(owner.number)?.cancelled;
  // The records of a job's own children may not have been restored yet.
  if (!pending?.size || outbox.withheld.topics.has(owner.topic)) return;
  for (const offset of Float64Array.from(pending).sort()) {
    const record = records.get(owner.number, offset)!;
    const job = owner.table.at(offset);
    if (job === null) continue;
    if (lifetimeOf(record).isCancelling || record.link?.token === record.cancelledBy) {
      if (!mayRunOn(context, owner, job, record)) context.change(owner, "cancel", offset);
    } else if (record.link === null) {
      // The cancellation was meant for a job of a deleted topic with the same name.
      records.delete(owner.number, offset);
    } else records.set(withFields(record, { cancelledBy: null }));
  }
}

/**
 * A job with a version stores its running steps, of which it has none if this entry delivers it. Any
 * other job runs on only in an ordered group, where it keeps its key until its attempt ends.
 */
function mayRunOn(
  { state, index }: StepContext,
  { group }: SharePartition,
  job: JobRange,
  record: JobRecord,
): boolean {
  if (job.state !== "leased") return false;
  return isVersioned(record) ? job.deliveryId !== index : state.group(group)!.settings.ordered;
}
