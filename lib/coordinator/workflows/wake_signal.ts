/**
 * PURE. This module implements the signal that ends a sleep or a timeout early. The state machine
 * treats it as any other signal, and keeps the first deadline of a wait, so the leader does the rest.
 */

import { type StepRequest, WAKE_SIGNAL } from "../../protocol/jobs/job_steps.ts";
import { isOpen, type JobRecord, stepNamed } from "./job_record.ts";

/**
 * Returns whether a new signal makes a job ready. {@link WAKE_SIGNAL} stays stored during a wait
 * without a deadline. Any other signal wakes a job that waits for signals, because a deployment may
 * have added its name to that wait.
 */
export function isWokenBy(record: JobRecord | undefined, name: string): boolean {
  const wait = record?.steps.findLast(isOpen);
  if (name === WAKE_SIGNAL) return wait?.untilMs !== null;
  return wait?.signals?.includes(name) === false &&
    !record!.signals.some((stored) => stored.name === name);
}

/**
 * Returns the wait that consumes the signal before `request`, or null if the signal does not end
 * `request`. Like every new wait, it removes the job's open one together with its deadline.
 */
export function wakeRequestOf(
  record: JobRecord | undefined,
  request: StepRequest,
): StepRequest | null {
  if (!record?.signals.some(({ name }) => name === WAKE_SIGNAL)) return null;
  const stored = stepNamed(record, request.name);
  const deadline = stored === undefined ? request.forMs ?? request.untilMs : stored.untilMs;
  if (deadline === null || (stored !== undefined && !isOpen(stored))) return null;
  const name = `${WAKE_SIGNAL} ${record.steps.filter((step) => !isOpen(step)).length}`;
  const fields = { signals: [WAKE_SIGNAL], forMs: 0, untilMs: null, messages: [], error: null };
  return { ...request, kind: "signal", name, ...fields, refuseLate: false };
}
