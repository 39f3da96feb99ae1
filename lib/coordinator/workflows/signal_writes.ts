/** MACHINE. This module stores the signals of jobs, and passes them from a dead job to its rerun. */

import { MAX_SIGNAL_IDS } from "../../protocol/jobs/job_versions.ts";
import {
  emptyRecord,
  isOpen,
  type JobRecord,
  lifetimeOf,
  refusesSignal,
  withFields,
  withLifetime,
} from "./job_record.ts";
import type { SignalTransfer, SignalWrite } from "./step_batch.ts";
import { hasSteps, isUnfinished, type StepContext } from "./step_context.ts";

/** A job remembers the ids of this many requests that have stored signals. */
const MAX_SIGNAL_REQUESTS = 32;

/** Returns null unless the job is unfinished, and its group has steps. */
function receiverOf({ state }: StepContext, { sharePartition, offset }: SignalTransfer["to"]) {
  const owner = state.sharePartition(sharePartition);
  if (!owner || !hasSteps(state, owner.group) || !isUnfinished(owner, offset)) return null;
  const record = state.records.get(sharePartition, offset) ?? emptyRecord(sharePartition, offset);
  return { owner, record };
}

/** Stores a new signal unless it is late, and wakes the job if it awaits the signal. */
export function applySignal(context: StepContext, signal: SignalWrite): void {
  const { offset, name, value, digest = null } = signal;
  const receiver = receiverOf(context, signal);
  const record = receiver && withRequest(receiver.record, signal);
  if (receiver === null || record === null || refusesSignal(record, name)) return;
  const signals = [...record.signals, { name, value, atMs: context.timeMs, digest }];
  context.state.records.set(withFields(record, { signals }));
  receiver.owner.table.touch(offset);
  const isAwaited = record.steps.some((step) => isOpen(step) && step.signals?.includes(name));
  if (isAwaited) context.change(receiver.owner, "wake", offset);
}

/** Returns null for a repetition, and for a signal without an id if the job has one of its name. */
function withRequest(
  record: JobRecord,
  { name, requestId, digest }: SignalWrite,
): JobRecord | null {
  if (digest) {
    const { signalIds } = lifetimeOf(record);
    return signalIds.includes(digest) ? null : withSignalIds(record, [...signalIds, digest]);
  }
  if (record.signalRequests.includes(requestId)) return null;
  if (record.signals.some((stored) => stored.name === name)) return null;
  return withFields(record, {
    signalRequests: [...record.signalRequests, requestId].slice(-MAX_SIGNAL_REQUESTS),
  });
}

function withSignalIds(record: JobRecord, signalIds: readonly string[]): JobRecord {
  return withLifetime(record, { signalIds: signalIds.slice(-MAX_SIGNAL_IDS) });
}

/**
 * Gives a rerun the unconsumed signals of its original, with their ids. The ids of consumed signals
 * stay behind, because the rerun repeats those waits, and needs those signals again.
 */
export function applyTransfer(context: StepContext, { from, to }: SignalTransfer): void {
  const { records, limits } = context.state;
  const signals = records.get(from.sharePartition, from.offset)?.signals ?? [];
  const ownCount = records.get(to.sharePartition, to.offset)?.signals.length ?? 0;
  for (const { name, value, digest } of signals) {
    const count = records.get(to.sharePartition, to.offset)?.signals.length ?? 0;
    if (count >= limits.signalsPerJob) break;
    const requestId = `rerun-${from.sharePartition}-${from.offset}-${count}`;
    applySignal(context, { ...to, name, value, requestId, digest });
  }
  const rerun = records.get(to.sharePartition, to.offset);
  if (!rerun || !signals.some(({ digest }) => digest)) return;
  // Queued signals are consumed in the order of their arrival.
  const ordered = [...rerun.signals.slice(ownCount), ...rerun.signals.slice(0, ownCount)];
  records.set(withFields(rerun, { signals: ordered }));
}
