/**
 * MACHINE. A running job writes steps, cursors, waits and restarts, which these functions apply to
 * its record.
 */

import { CHILD_PROGRESS_LEVEL } from "../../base/levels.ts";
import { STABLE_SENT_KEYS_LEVEL } from "../../base/stored_levels.ts";
import { MAX_JOB_TIME_MS } from "../../protocol/jobs/delays.ts";
import type { SentMessage } from "../../protocol/jobs/job_messages.ts";
import type { Change } from "../jobs/table/changes.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { hasTimedOut, noticesForChildren } from "./children.ts";
import {
  awaitsCancellation,
  awaitsChunks,
  emptyRecord,
  isOpen,
  type JobRecord,
  lifetimeOf,
  measured,
  openChildSteps,
  outlastsCancellation,
  startingVersionOf,
  stepNamed,
  type StoredStep,
  withFields,
  withLifetime,
  withoutStep,
  withStep,
} from "./job_record.ts";
import type { MismatchWrite, MovedValue, RunEnd, StepWrite } from "./step_batch.ts";
import { groupJobOf, hasSteps, type StepContext } from "./step_context.ts";
import { reportsPermanent } from "../../protocol/jobs/parent_link.ts";
import type { Delivery } from "../../protocol/jobs/work.ts";
import { isWaitKind, type StepKind } from "../../protocol/jobs/job_steps.ts";

/** Returns a job with its record, or null unless the delivery is running in a group with steps. */
function runningJobOf({ state }: StepContext, { sharePartition, offset, delivery }: Delivery) {
  const owner = state.sharePartition(sharePartition);
  const job = owner?.table.at(offset);
  if (!owner || !hasSteps(state, owner.group)) return null;
  if (job?.state !== "leased" || job.deliveryId !== delivery) return null;
  const record = state.records.get(sharePartition, offset) ?? emptyRecord(sharePartition, offset);
  return { owner, job, record };
}

/** Applies a write if its delivery is still running. */
export function applyWrite(context: StepContext, write: StepWrite): void {
  const { state } = context;
  const { offset, delivery, kind } = write;
  const running = runningJobOf(context, write);
  if (running === null) return;
  const { owner, job } = running;
  const record = withWorker(running.record, write.version);
  if (record !== running.record) state.records.set(record);
  if (kind === "version") return;
  const endsRun = kind === "restart" || isWaitKind(kind);
  // A job that is being cancelled must neither create children nor send the messages of its run.
  if (endsRun && outlastsCancellation(record, context.level) && awaitsCancellation(record)) {
    return context.change(owner, "release", offset, { delivery });
  }
  if (kind === "restart") return applyRestart(context, owner, record, write);
  const stored = stepNamed(record, write.name);
  if (stored === undefined ? kind === "children" && write.origin === null : stored.kind !== kind) {
    return;
  }
  if (stored !== undefined && !isOpen(stored) && kind !== "cursor") return;
  const step = stored ?? newStep(write, kind, job.attempts, context.timeMs);
  if (kind !== "step" && kind !== "cursor") return applyWait(context, owner, record, step, write);
  if (isOvertaken(write, step)) return;
  const lastSave = kind === "cursor" ? { delivery, sequence: write.sequence } : null;
  const isCounted = kind === "cursor" && write.sendsWithSave &&
    context.level >= STABLE_SENT_KEYS_LEVEL;
  const token = isCounted ? String(Number(step.token ?? 0) + 1) : step.token;
  const ended = withEnd(step, write, context.timeMs, lastSave, token);
  state.records.set(withEndMessages(withStep(record, ended), write));
  if (kind === "step" || write.sendsWithSave) sendAll(context, owner.group, write.messages);
  if (kind === "step") context.change(owner, "advance", offset, { delivery });
}

/** Stores a moved or restored value. It needs no running delivery, because a value never changes. */
export function applyMove({ state: { records } }: StepContext, moved: MovedValue): void {
  const { sharePartition, offset, restarts, name, largeValue } = moved;
  const record = records.get(sharePartition, offset);
  const step = stepNamed(record, name);
  if (step?.kind !== "step" || lifetimeOf(record).restarts !== restarts) return;
  if (step.value === null && !awaitsChunks(step, largeValue)) return;
  records.set(withStep(record!, { ...step, value: null, largeValue }));
}

/**
 * Stores the version of the worker that writes. It also clears a stored mismatch, because a write
 * shows that the handler matches the record.
 */
function withWorker(record: JobRecord, version: number): JobRecord {
  const { version: stored, highestVersion, mismatch } = lifetimeOf(record);
  const matched = mismatch === null ? record : withLifetime(record, { mismatch: null });
  if (!version || (stored !== null && version <= highestVersion)) return matched;
  return withLifetime(matched, {
    version: startingVersionOf(record) ?? version,
    highestVersion: Math.max(version, highestVersion),
  });
}

function withEndMessages(record: JobRecord, { endMessages }: StepWrite): JobRecord {
  if (!endMessages) return record;
  return withLifetime(record, { endMessages: [...lifetimeOf(record).endMessages, ...endMessages] });
}

/**
 * Begins a job again with a new state (continue-as-new). As when a job ends, its open children are
 * cancelled.
 */
function applyRestart(
  context: StepContext,
  owner: SharePartition,
  record: JobRecord,
  { offset, delivery, value: state, messages }: StepWrite,
): void {
  const { records, outbox } = context.state;
  const parent = groupJobOf(owner, offset);
  for (const notice of noticesForChildren("cancel", parent, openChildSteps(record))) {
    outbox.addNotice(notice);
  }
  sendAll(context, owner.group, messages);
  const restarts = lifetimeOf(record).restarts + 1;
  const emptied = measured({ ...record, steps: [], interruptedAfter: null });
  records.set(
    withLifetime(emptied, { version: null, restarts, state, restartedDelivery: delivery }),
  );
  context.change(owner, "advance", offset, { delivery });
  context.change(owner, "release", offset, { delivery });
}

/**
 * Stores whether the handler matches the job's steps. It must precede the change that ends the
 * delivery.
 */
export function applyMismatch(context: StepContext, write: MismatchWrite): void {
  const record = runningJobOf(context, write)?.record;
  if (record) context.state.records.set(withLifetime(record, { mismatch: write.mismatch }));
}

/** Records how a run ends. It must precede the change that ends the delivery. */
export function applyRunEnd(context: StepContext, end: RunEnd): void {
  const { state } = context;
  const record = runningJobOf(context, end)?.record;
  if (record === undefined) return;
  if (end.cause === "interrupted") {
    state.records.set({ ...record, interruptedAfter: record.steps.length });
  } else if (record.link !== null && reportsPermanent(record.link)) {
    state.records.set({ ...record, hasReportedDeath: true });
  }
}

/** It names each field, because V8 would give every copy that a spread makes a shape of its own. */
function withEnd(
  step: StoredStep,
  { value, error, largeValue }: StepWrite,
  endedAtMs: number,
  lastSave: StoredStep["lastSave"],
  token: string | null,
): StoredStep {
  return {
    name: step.name,
    kind: step.kind,
    value,
    startedAtMs: step.startedAtMs,
    endedAtMs,
    attempt: step.attempt,
    untilMs: step.untilMs,
    signals: step.signals,
    signal: step.signal,
    children: step.children,
    token,
    suspendedDelivery: step.suspendedDelivery,
    lastSave,
    error,
    refuseLate: false,
    largeValue,
  };
}

/**
 * Whether a later save has already been applied. A request that the worker has given up on and
 * repeated can still arrive, even after later saves.
 */
function isOvertaken({ delivery, sequence }: StepWrite, { lastSave }: StoredStep): boolean {
  return sequence > 0 && lastSave?.delivery === delivery && lastSave.sequence >= sequence;
}

export function sendAll(
  { state }: StepContext,
  sender: string,
  messages: readonly SentMessage[],
): void {
  for (const { topic, key, value, headers } of messages) {
    state.outbox.add({ sender, topic, key, value, headers, child: null });
  }
}

function newStep(write: StepWrite, kind: StepKind, attempt: number, timeMs: number): StoredStep {
  const { name, runMs, untilMs, messages, origin } = write;
  const children = kind !== "children" ? null : messages.map(({ topic, childGroup }) => (
    { group: childGroup!, topic, partition: null, offset: null, isSent: false, ending: null }
  ));
  return {
    name,
    kind,
    value: null,
    startedAtMs: Math.max(0, timeMs - runMs),
    endedAtMs: null,
    attempt,
    untilMs,
    signals: null,
    signal: null,
    children,
    token: origin?.token ?? null,
    suspendedDelivery: 0,
    lastSave: null,
    error: null,
    refuseLate: false,
    largeValue: null,
  };
}

/** Ends a wait if it has an answer, and otherwise suspends its job. */
function applyWait(
  context: StepContext,
  owner: SharePartition,
  before: JobRecord,
  begun: StoredStep,
  write: StepWrite,
): void {
  const { state, timeMs } = context;
  const { offset, delivery } = write;
  if (begun.children !== null && stepNamed(before, begun.name) === undefined) {
    sendChildren(context, owner, write);
  }
  // A deployment may have changed the options of this wait, or removed the job's earlier wait.
  const signals = write.kind === "signal" ? write.signals : null;
  const step = { ...begun, signals, refuseLate: write.refuseLate };
  let record = before.steps
    .filter((other) => isOpen(other) && other.children === null && other.name !== step.name)
    .reduce((record, other) => withoutOpenWait(record, other, timeMs), before);
  if (write.value !== null && context.level >= CHILD_PROGRESS_LEVEL) {
    record = withLifetime(record, { progress: write.value });
  }
  const signal = record.signals.find(({ name }) => step.signals?.includes(name));
  if (signal !== undefined) {
    record = withFields(record, { signals: record.signals.filter((other) => other !== signal) });
  }
  if (step.children?.length && step.untilMs !== null) {
    // A write with an earlier deadline shortens the wait. The wake signal uses this to end a wait.
    const overdue = { ...step, untilMs: Math.min(step.untilMs, write.untilMs ?? Infinity) };
    if (hasTimedOut(context, overdue)) {
      return cancelChildren(context, owner, record, overdue, write);
    }
  }
  if (signal !== undefined || (step.untilMs ?? Infinity) <= timeMs || step.children?.length === 0) {
    const answer = { signal: signal?.name ?? null, value: signal?.value ?? null };
    return state.records.set(withStep(record, { ...step, ...answer, endedAtMs: timeMs }));
  }
  state.records.set(withStep(record, { ...step, suspendedDelivery: delivery }));
  context.change(owner, "suspend", offset, { delivery, untilMs: step.untilMs ?? MAX_JOB_TIME_MS });
}

/**
 * Cancels the open children of a wait that has timed out. The wait goes on until they have reported
 * their endings, because one of them may be done before its cancellation arrives.
 */
function cancelChildren(
  context: StepContext,
  owner: SharePartition,
  record: JobRecord,
  step: StoredStep,
  { offset, delivery }: StepWrite,
): void {
  const { records, outbox } = context.state;
  records.set(withStep(record, { ...step, suspendedDelivery: delivery }));
  for (const notice of noticesForChildren("cancel", groupJobOf(owner, offset), [step])) {
    outbox.addNotice(notice);
  }
  context.change(owner, "suspend", offset, { delivery, untilMs: MAX_JOB_TIME_MS });
}

/**
 * Closes an open wait that the handler has not called again. If its deadline has passed, it is
 * stored as ended, because the handler may still reach it after a new wait, and must not wait that
 * long again.
 */
function withoutOpenWait(record: JobRecord, wait: StoredStep, timeMs: number): JobRecord {
  const hasSignal = record.signals.some(({ name }) => wait.signals?.includes(name));
  return hasSignal || (wait.untilMs ?? Infinity) > timeMs
    ? withoutStep(record, wait)
    : withStep(record, { ...wait, endedAtMs: timeMs });
}

/**
 * When suspended jobs get a new due time, moves the deadline of each wait that was to end at the
 * old one.
 */
export function prolongWaits({ state }: StepContext, owner: SharePartition, change: Change): void {
  for (const jobs of owner.table.listIn(["waiting"], change.from, change.to)) {
    for (let offset = jobs.from; jobs.isSuspended && offset < jobs.to; offset += 1) {
      const record = state.records.get(owner.number, offset);
      const wait = record?.steps.find((step) => isOpen(step) && step.untilMs === jobs.dueAtMs);
      if (record && wait) state.records.set(withStep(record, { ...wait, untilMs: change.untilMs }));
    }
  }
}

function sendChildren({ state }: StepContext, owner: SharePartition, write: StepWrite): void {
  const { token, idempotencyKey, isUnderKey } = write.origin!;
  const parent = groupJobOf(owner, write.offset);
  write.messages.forEach(({ topic, key, value, headers, childGroup }, index) => {
    const child = {
      link: { parent, token, index },
      group: childGroup!,
      idempotencyKey: `${idempotencyKey}-${index}`,
      isUnderKey,
    };
    state.outbox.add({ sender: owner.group, topic, key, value, headers, child });
  });
}
