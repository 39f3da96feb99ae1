/**
 * MACHINE. When a job in a group with steps ends, the same log entry puts the job's messages, its
 * outcome and the notice for its parent into the outbox.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import { DEAD_CHILDREN_LEVEL } from "../../base/stored_levels.ts";
import type { SentMessage } from "../../protocol/jobs/job_messages.ts";
import type { ResultOutcome } from "../../protocol/jobs/job_results.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { keepsValues } from "../jobs/results/result_lifetime.ts";
import type { Change } from "../jobs/table/changes.ts";
import type { JobRange } from "../jobs/table/job_states.ts";
import { type ChangeContext, changedJob } from "../jobs/table/transitions.ts";
import { defersDeath, LOST, noticesForChildren } from "./children.ts";
import { type JobRecord, lifetimeOf, openChildSteps, withLifetime } from "./job_record.ts";
import { groupJobOf, type StepContext, type StepState } from "./step_context.ts";
import { sendAll } from "./step_writes.ts";

/** What the reports in an entry say about the jobs that they complete. */
export interface CompletionReports {
  valueOf(sharePartition: number, offset: number): string | null;
  readonly hasMessages: boolean;
  messagesOf(sharePartition: number, offset: number, delivery: number): readonly SentMessage[];
}

interface Ending {
  readonly state: ResultOutcome;
  readonly offset: number;
  /** The number of adjacent jobs. It is above 1 only for jobs that were lost before their scan. */
  readonly count: number;
  readonly attempts: number;
  readonly value: string | null;
  /** The offset of the job that has superseded this one. */
  readonly successor?: number | undefined;
}

const ENDINGS: { readonly [Kind in Change["kind"]]?: ResultOutcome } = {
  complete: "done",
  complete_late: "done",
  finish: "done",
  reject: "dead",
  give_up: "dead",
  drop: "dead",
  cancel: "cancelled",
  supersede: "cancelled",
  expire: "expired",
  lose: "lost",
  pass: "lost",
};
/** A parent stores this many characters of a child's error. */
const CHILD_ERROR_CHARACTERS = 200;

/** Handles the endings that a change causes. It must be called before the change is applied. */
export function recordEndings(
  context: StepContext,
  entry: ChangeContext & CompletionReports,
  owner: SharePartition,
  change: Change,
): void {
  const { kind, from, to } = change;
  const state = ENDINGS[kind];
  if (state === undefined) return;
  const { group, number, table } = owner;
  const hasEffects = entry.hasMessages || context.state.records.of(number) !== undefined ||
    context.state.group(group)!.settings.outcomes !== null;
  if (!hasEffects) return;
  const isDeath = kind === "reject" || kind === "give_up";
  const cancelsDead = kind === "cancel" && context.level >= DEAD_CHILDREN_LEVEL;
  for (const jobs of table.list(from, to)) {
    if (changedJob(jobs, change, entry) === null) continue;
    // A dead job sent its outcome when it died, so its later removal sends no second outcome. A late
    // success does, like the success of a retry.
    const isRemoval = (jobs.state === "dead" || jobs.state === "copied") &&
      kind !== "complete_late";
    if (isDeath) cleanUpDead(context, owner, jobs);
    if (!isRemoval) reportAll(context, entry, owner, jobs, state, change);
    else reportRemovals(context, owner, jobs, state === "done" ? "dead" : state);
    if (isDeath) continue;
    for (
      const { lifetime } of deleteRecords(context.state, owner, jobs.from, jobs.to, cancelsDead)
    ) {
      if (lifetime) sendAll(context, owner.group, lifetime.endMessages.map((one) => one.message));
    }
  }
  if ((kind !== "lose" && kind !== "pass") || from > table.next || to <= table.next) return;
  const unscanned = { state, offset: table.next, count: to - table.next, attempts: 0, value: null };
  if (kind === "lose") sendOutcome(context, owner, unscanned, null);
  for (const { offset } of context.state.records.within(number, table.next, to)) {
    context.state.records.delete(number, offset);
  }
}

/**
 * Sends the clean-up messages with `ifDead` of jobs that have just died. Such a job can no longer
 * be retried, so its parent is notified too.
 */
function cleanUpDead(context: StepContext, owner: SharePartition, { from, to }: JobRange): void {
  const { records } = context.state;
  for (const record of records.within(owner.number, from, to)) {
    const all = lifetimeOf(record).endMessages;
    const due = all.filter(({ ifDead }) => ifDead);
    if (due.length === 0) continue;
    sendAll(context, owner.group, due.map(({ message }) => message));
    const endMessages = all.filter(({ ifDead }) => !ifDead);
    const reported = { ...record, hasReportedDeath: record.link !== null };
    records.set(withLifetime(reported, { endMessages, isCleanedUp: true }));
  }
}

function reportAll(
  context: StepContext,
  entry: CompletionReports,
  owner: SharePartition,
  { from, to, attempts, deliveryId }: JobRange,
  state: ResultOutcome,
  { kind, delivery, successor }: Change,
): void {
  const { failures, records, outbox } = context.state;
  const { number, group } = owner;
  const isDone = state === "done";
  const reporter = kind === "complete_late" ? delivery : deliveryId;
  for (let offset = from; offset < to; offset += 1) {
    const value = isDone ? entry.valueOf(number, offset) : null;
    const error = isDone ? null : failures.of(owner, offset).at(-1)?.message ?? null;
    if (isDone) sendAll(context, group, entry.messagesOf(number, offset, reporter));
    sendOutcome(context, owner, { state, offset, count: 1, attempts, value, successor }, error);
    const record = records.get(number, offset);
    if (!record?.link || (state === "dead" && defersDeath(record, context.level))) continue;
    const { link } = record;
    const start = isDone ? null : errorOfChild(context.state, owner, offset);
    const ending = { state, value, error: start, isOmitted: false };
    outbox.addNotice({ kind: "ended", link, child: groupJobOf(owner, offset), ending });
  }
}

/**
 * When dead jobs are removed, tells the parents that were waiting for their retry that it will not
 * come.
 */
function reportRemovals(
  { state: machine, level }: StepContext,
  owner: SharePartition,
  { from, to }: JobRange,
  state: ResultOutcome,
): void {
  for (const record of machine.records.within(owner.number, from, to)) {
    const { link, offset } = record;
    if (link === null || !defersDeath(record, level)) continue;
    const error = errorOfChild(machine, owner, offset);
    const ending = { state, value: null, error, isOmitted: false };
    machine.outbox.addNotice({ kind: "ended", link, child: groupJobOf(owner, offset), ending });
  }
}

export function errorOfChild(
  state: StepState,
  owner: SharePartition,
  offset: number,
): string | null {
  const last = state.failures.of(owner, offset).at(-1);
  return last?.message.slice(0, CHILD_ERROR_CHARACTERS).toWellFormed() ?? null;
}

/** Programs in any language read these messages, so their fields must stay as they are. */
function sendOutcome(
  { state: machine, timeMs }: StepContext,
  { group, number, topic, partition }: SharePartition,
  { state, offset, count, attempts, value, successor }: Ending,
  error: string | null,
): void {
  const { settings, settings: { outcomes } } = machine.group(group)!;
  if (outcomes === null) return;
  const result = keepsValues(settings) ? value : null;
  const address = `${topic}/${partition}/${offset}`;
  const id = machine.results.of(group)?.idOf(number, offset)?.id ?? null;
  const fields = {
    group,
    address,
    id,
    state,
    count,
    attempts,
    error,
    ended_at_ms: timeMs,
    ...successor !== undefined &&
      { superseded: true, successor: `${topic}/${partition}/${successor}` },
  };
  // The result is inserted as text, so that its numbers keep their digits.
  const json = `${JSON.stringify(fields).slice(0, -1)},"result":${result ?? "null"}}`;
  const content = { key: utf8(id ?? address), value: utf8(json), headers: [] };
  machine.outbox.add({ sender: group, topic: outcomes, ...content, child: null });
}

/** Deletes the records of finished jobs, and cancels their open children, or also their dead ones. */
function deleteRecords(
  state: StepState,
  owner: SharePartition,
  from: number,
  to: number,
  cancelsDead = false,
): JobRecord[] {
  const deleted = state.records.within(owner.number, from, to);
  for (const record of deleted) {
    state.records.finish(record);
    const parent = groupJobOf(owner, record.offset);
    const steps = cancelsDead ? record.steps : openChildSteps(record);
    for (const notice of noticesForChildren("cancel", parent, steps, cancelsDead)) {
      state.outbox.addNotice(notice);
    }
  }
  return deleted;
}

/**
 * Deletes the records of a share partition that is removed. Its children are lost to their parents,
 * except those from the offset `rescannedFrom` on, whose links a new scan will record again.
 */
export function removeRecords(
  state: StepState,
  owner: SharePartition,
  rescannedFrom: number,
): void {
  // Send no notices during a restore. It may be repeated, and a notice would then end the jobs that
  // it restores.
  if (state.outbox.withheld.topics.has(owner.topic)) return state.records.deleteAll(owner.number);
  for (const { link, offset } of deleteRecords(state, owner, 0, Infinity)) {
    if (link === null || offset >= rescannedFrom) continue;
    state.outbox.addNotice({ kind: "ended", link, child: groupJobOf(owner, offset), ending: LOST });
  }
}
