/**
 * MACHINE. A cancelled job ends when its running handler or step, and its running children, have
 * ended. Until then its record has a mark, which is examined at the end of each entry.
 */

import { CANCELLATION_WAITS_LEVEL } from "../../base/levels.ts";
import { MAX_JOB_TIME_MS } from "../../protocol/jobs/delays.ts";
import type { Change } from "../jobs/table/changes.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { abortJob, noticesForChildren } from "./children.ts";
import {
  emptyRecord,
  hasAwaitedChildren,
  type JobRecord,
  lifetimeOf,
  outlastsCancellation,
  withFields,
  withLifetime,
} from "./job_record.ts";
import type { ItemOf } from "./step_batch.ts";
import { groupJobOf, hasSteps, isUnfinished, type StepContext } from "./step_context.ts";

export function beginCancellation(
  context: StepContext,
  { sharePartition, offset, isForced }: ItemOf<"cancellations">,
): void {
  const { state, state: { records }, level } = context;
  const owner = state.sharePartition(sharePartition);
  if (owner === undefined || !hasSteps(state, owner.group)) return;
  const createsRecord = level >= CANCELLATION_WAITS_LEVEL && isUnfinished(owner, offset);
  const record = records.get(sharePartition, offset) ??
    (createsRecord ? emptyRecord(sharePartition, offset) : undefined);
  if (record === undefined) return;
  records.set(withLifetime(record, { isCancelling: true }));
  if (isForced) abortJob(context, owner, record);
}

/**
 * If `cancel` has already reported success, keeps `changes` from completing or rejecting the job. A
 * child that its parent has cancelled keeps its real outcome, because no caller was promised otherwise.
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
    for (const record of records.within(owner.number, from, to)) {
      const { offset, lifetime } = record;
      if (!lifetime?.isCancelling || owner.table.at(offset)?.deliveryId !== delivery) continue;
      if (!hasAwaitedChildren(record, context.level)) context.change(owner, "cancel", offset);
      else context.change(owner, "suspend", offset, { delivery, untilMs: MAX_JOB_TIME_MS });
    }
  }
}

/** Cancels the marked jobs that have been scanned, unless something of theirs is still running. */
export function settleCancellations(context: StepContext, owner: SharePartition): void {
  const { records, outbox } = context.state;
  const pending = records.of(owner.number)?.cancelled;
  // The records of a job's own children may not have been restored yet.
  if (!pending?.size || outbox.withheld.topics.has(owner.topic)) return;
  for (const offset of Float64Array.from(pending).sort()) {
    if (owner.table.at(offset) === null) continue;
    const record = records.get(owner.number, offset)!;
    if (lifetimeOf(record).isCancelling || record.link?.token === record.cancelledBy) {
      settle(context, owner, record);
    } else if (record.link === null) {
      // The cancellation was meant for a job of a deleted topic with the same name.
      records.delete(owner.number, offset);
    } else records.set(withFields(record, { cancelledBy: null }));
  }
}

function settle(context: StepContext, owner: SharePartition, record: JobRecord): void {
  const { state, index, level } = context;
  const { offset } = record;
  const { state: jobState, deliveryId: delivery } = owner.table.at(offset)!;
  // No worker receives a job that this entry both delivers and takes back.
  const runsOn = jobState === "leased" &&
    (outlastsCancellation(record, level)
      ? delivery !== index
      : state.group(owner.group)!.settings.ordered);
  if (!hasAwaitedChildren(record, level)) {
    return runsOn ? undefined : context.change(owner, "cancel", offset);
  }
  if (jobState === "leased" && !runsOn) {
    context.change(owner, "suspend", offset, { delivery, untilMs: MAX_JOB_TIME_MS });
  }
  if (lifetimeOf(record).hasCancelledChildren) return;
  state.records.set(withLifetime(record, { hasCancelledChildren: true }));
  for (
    const notice of noticesForChildren("cancel", groupJobOf(owner, offset), record.steps, true)
  ) {
    state.outbox.addNotice(notice);
  }
}
