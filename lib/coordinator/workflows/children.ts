/**
 * MACHINE. This module keeps the records of parents and children in step. It stores where children
 * were sent and how they ended, and passes cancellations on to them.
 */

import { CHILD_TIMEOUTS_LEVEL, REPAIRABLE_CHILDREN_LEVEL } from "../../base/stored_levels.ts";
import {
  type ChildEnding,
  type ChildEntry,
  type Notice,
  RESERVED_SHARE,
} from "../../protocol/jobs/job_steps.ts";
import { type GroupJob, isRepairable, type ParentLink } from "../../protocol/jobs/parent_link.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import type { OutboxMessage } from "./outbox/outbox.ts";
import {
  bytesOfEnding,
  emptyRecord,
  isOpen,
  type JobRecord,
  lifetimeOf,
  type StoredStep,
  withFields,
  withStep,
} from "./job_record.ts";
import {
  groupJobOf,
  hasSteps,
  isUnfinished,
  ownerOf,
  type StepContext,
  type StepState,
} from "./step_context.ts";

export const LOST: ChildEnding = { state: "lost", value: null, error: null, isOmitted: false };

/**
 * Replaces a child in its parent's record with what `change` returns, and wakes the parent after its
 * last child. Returns false if no parent waits for the child.
 */
function updateChild(
  context: StepContext,
  { parent, token, index }: ParentLink,
  change: (child: ChildEntry, record: JobRecord, step: StoredStep) => ChildEntry,
): boolean {
  const { state, timeMs } = context;
  const owner = ownerOf(state, parent);
  const record = owner && state.records.get(owner.number, parent.offset);
  const step = record?.steps.findLast((one) => one.token === token && isOpen(one));
  const child = step?.children?.[index];
  if (!owner || !record || !step || !child) return false;
  const changed = change(child, record, step);
  if (changed === child) return true;
  const children = step.children!.with(index, changed);
  const hasEnded = ({ isSent, ending }: ChildEntry) => isSent && ending !== null;
  const isComplete = hasEnded(changed) && children.findLast((one) => !hasEnded(one)) === undefined;
  const addedBytes = bytesOfEnding(changed.ending) - bytesOfEnding(child.ending);
  const endedAtMs = isComplete ? timeMs : null;
  state.records.set(withStep(record, { ...step, children, endedAtMs }, addedBytes));
  if (isComplete) context.change(owner, "wake", parent.offset);
  return true;
}

export function recordRoute(
  context: StepContext,
  { child }: OutboxMessage,
  partition: number,
): void {
  if (child === null) return;
  updateChild(
    context,
    child.link,
    (entry) => ({ ...entry, partition, offset: null, ending: null }),
  );
}

/** Stores the address of a child. It is cancelled if its parent has stopped waiting meanwhile. */
export function recordAppend(
  context: StepContext,
  { topic, child }: Pick<OutboxMessage, "topic" | "child">,
  partition: number,
  offset: number,
): void {
  if (child === null) return;
  const { link, group } = child;
  let isLate = false;
  const isAwaited = updateChild(context, link, (entry, record, step) => {
    isLate = hasTimedOut(context, step) || lifetimeOf(record).hasCancelledChildren;
    // An ending that arrived early from another offset was that of a copy.
    const isSame = entry.partition === partition && entry.offset === offset;
    return { ...entry, partition, offset, isSent: true, ending: isSame ? entry.ending : null };
  });
  if (isAwaited && !isLate) return;
  const address = { group, topic, partition, offset };
  context.state.outbox.addNotice({ kind: "cancel", link, child: address, ending: null });
}

/** Returns whether a step waits for children, and has reached its deadline. */
export function hasTimedOut({ level, timeMs }: StepContext, step: StoredStep): boolean {
  return level >= CHILD_TIMEOUTS_LEVEL && step.children !== null &&
    (step.untilMs ?? Infinity) <= timeMs;
}

/** Records that a child was never sent, because its topic does not exist. */
export function recordDrop(context: StepContext, { child }: Pick<OutboxMessage, "child">): void {
  if (child === null) return;
  const unsent = { partition: null, offset: null, isSent: true, ending: LOST };
  updateChild(context, child.link, (entry) => ({ ...entry, ...unsent }));
}

export function hasRoomForEndings(
  { limits }: StepState,
  record: JobRecord,
  bytes: number,
): boolean {
  return bytes === 0 || record.bytes + bytes <= limits.stepBytesPerJob * (1 - RESERVED_SHARE);
}

export function applyNotice(context: StepContext, { kind, link, child, ending }: Notice): void {
  if (kind === "cancel" || kind === "abort") return applyCancellation(context, link, child, kind);
  if (kind === "check") return applyCheck(context, link, child);
  if (ending === null) return;
  updateChild(context, link, (entry, record) => {
    if (!acceptsEnding(entry, child)) return entry;
    const fits = hasRoomForEndings(context.state, record, bytesOfEnding(ending));
    const stored = fits ? ending : { ...ending, value: null, error: null, isOmitted: true };
    return { ...entry, offset: child.offset, ending: stored };
  });
}

/**
 * Before the acknowledgement of its append, a child is known only by its partition. A copy of its
 * message can only follow it there, so the ending from the lowest offset is kept until then.
 */
function acceptsEnding(entry: ChildEntry, { group, topic, partition, offset }: GroupJob): boolean {
  if (entry.group !== group || entry.topic !== topic || entry.partition !== partition) return false;
  if (!entry.isSent) return offset < (entry.offset ?? Infinity);
  return entry.offset === offset && entry.ending === null;
}

function applyCancellation(
  context: StepContext,
  { token }: ParentLink,
  child: GroupJob,
  kind: "cancel" | "abort",
): void {
  const { state } = context;
  const { offset } = child;
  const owner = ownerOf(state, child);
  if (!owner || !hasSteps(state, owner.group)) return;
  const record = state.records.get(owner.number, offset);
  if (offset < owner.table.next && record?.link?.token !== token) return;
  state.records.set(
    withFields(record ?? emptyRecord(owner.number, offset), { cancelledBy: token }),
  );
  owner.table.touch(offset);
  if (kind === "abort" && offset < owner.table.next) abortJob(context, owner, record!);
}

/**
 * Ends a cancelled job and its descendants without waiting for their handlers. In an ordered group a
 * running job stays, because the next job with its key would start beside it.
 */
export function abortJob(context: StepContext, owner: SharePartition, record: JobRecord): void {
  const { state } = context;
  const { offset, steps } = record;
  for (const notice of noticesForChildren("abort", groupJobOf(owner, offset), steps, true)) {
    state.outbox.addNotice(notice);
  }
  const keepsKey = owner.table.at(offset)?.state === "leased" &&
    state.group(owner.group)!.settings.ordered;
  // The records of a topic that is being restored may be incomplete.
  if (!keepsKey && !state.outbox.withheld.topics.has(owner.topic)) {
    context.change(owner, "cancel", offset);
  }
}

/** Returns whether a child reports its death only when it leaves the list of dead jobs. */
export function defersDeath(record: JobRecord, level: number): boolean {
  return level >= REPAIRABLE_CHILDREN_LEVEL && awaitsRepair(record);
}

function awaitsRepair({ link, hasReportedDeath }: JobRecord): boolean {
  return link !== null && isRepairable(link) && !hasReportedDeath;
}

/** Returns whether a dead job is a child whose parent has been told of its death. */
export function isReportedChild(record: JobRecord | undefined): boolean {
  return record !== undefined && record.link !== null && !awaitsRepair(record);
}

/** Returns whether a child can still report its ending. The child's partition must have scanned it. */
export function isAlive(
  state: StepState,
  link: ParentLink,
  child: GroupJob,
  level: number,
): boolean {
  const owner = ownerOf(state, child);
  const jobState = owner?.table.at(child.offset)?.state;
  if (!owner || !isUnfinished(owner, child.offset)) return false;
  const record = state.records.get(owner.number, child.offset);
  if (record?.link?.token !== link.token) return false;
  return (jobState !== "dead" && jobState !== "copied") || defersDeath(record, level);
}

/** The notice follows any real ending through the outbox, so it counts only if there was none. */
function applyCheck({ state, level }: StepContext, link: ParentLink, child: GroupJob): void {
  if (!isAlive(state, link, child, level)) {
    state.outbox.addNotice({ kind: "ended", link, child, ending: LOST });
  }
}

/**
 * Returns a notice for each child of some steps that was sent and has not ended. `includesDead` adds
 * those whose first ending was their death, because they may have been retried, or may still be.
 */
export function noticesForChildren(
  kind: Exclude<Notice["kind"], "ended">,
  parent: GroupJob,
  steps: readonly StoredStep[],
  includesDead = false,
): Notice[] {
  return steps.flatMap(({ token, children }) =>
    (children ?? []).flatMap(({ group, topic, partition, offset, isSent, ending }, index) => {
      const mayRun = ending === null || (includesDead && ending.state === "dead");
      if (!isSent || !mayRun) return [];
      const child = { group, topic, partition: partition!, offset: offset! };
      return [{ kind, link: { parent, token: token!, index }, child, ending: null }];
    })
  );
}
