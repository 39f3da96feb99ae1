/** This module turns the arguments of waits into requests, and their answers into results. */

import { visible } from "../../base/text/visible.ts";
import { validDelayMs } from "../../protocol/jobs/delays.ts";
import {
  bytesOfSent,
  exceededSendLimit,
  type SentMessage,
} from "../../protocol/jobs/job_messages.ts";
import { problemOfStepName } from "../../protocol/jobs/job_steps.ts";
import { flagOption, requireKnownOptions } from "../options.ts";
import { PermanentError } from "../workers/job_errors.ts";
import type { ChildJob, ChildSource } from "./child_job.ts";
import type { StepCall } from "./step_host.ts";
import { invalidCall } from "./step_names.ts";
import type { ChildOutcome, ChildrenOptions, WaitForOptions } from "./step_types.ts";

export type WaitFields = Partial<
  Pick<
    StepCall,
    "forMs" | "untilMs" | "signals" | "messages" | "repairable" | "reportsPermanent" | "refuseLate"
  >
>;

/** A child in the answer of a wait. `omitted` means that the record had no room for its fields. */
export interface StoredOutcome extends Pick<ChildOutcome, "address" | "state"> {
  readonly result?: unknown;
  readonly error?: string | null;
  readonly omitted: boolean;
}

/**
 * A negative duration is a deadline that has passed. A job that wakes from a wait for
 * `deadline - Date.now()` has one, and its delivery does not show that the wait has begun.
 */
function durationOf(name: string, durationMs: number): number {
  return validDelayMs(name, typeof durationMs === "number" ? Math.max(0, durationMs) : durationMs);
}

function timeoutOf(timeoutMs = Infinity): number | null {
  return timeoutMs === Infinity ? null : durationOf("option timeoutMs", timeoutMs);
}

export function sleepFields(durationMs: number): WaitFields {
  return { forMs: durationOf("the duration of a sleep", durationMs) };
}

export function sleepUntilFields(name: string, time: Date | number): WaitFields {
  const timeMs = time instanceof Date ? time.getTime() : time;
  if (!Number.isFinite(timeMs) || timeMs > Number.MAX_SAFE_INTEGER) {
    const reason = "its time is neither a valid Date nor a number of milliseconds";
    throw invalidCall("begin wait", name, reason);
  }
  return { untilMs: Math.max(0, Math.ceil(timeMs)) };
}

export function signalFields(name: string, options: WaitForOptions): WaitFields {
  requireKnownOptions(options, ["signals", "timeoutMs", "refuseLate"]);
  const { signals = [name], timeoutMs, refuseLate = timeoutMs !== 0 } = options;
  const isValid = Array.isArray(signals) && signals.length > 0 &&
    signals.every((signal) => problemOfStepName(signal) === null);
  if (!isValid) throw invalidCall("begin wait", name, "its signals are not a list of valid names");
  return { signals, forMs: timeoutOf(timeoutMs), refuseLate: flagOption("refuseLate", refuseLate) };
}

/** Returns the sources of those items of a list that are children. */
export function sourcesOf(children: readonly ChildJob[]): ChildSource<unknown>[] {
  return (Array.isArray(children) ? children as ChildJob[] : [])
    .filter((child) => typeof child?.source?.encode === "function").map(({ source }) => source);
}

/** Returns the fields without the children's messages, whose inputs must first be validated. */
export function childrenFields(
  name: string,
  children: readonly ChildJob[],
  options: ChildrenOptions,
): WaitFields {
  requireKnownOptions(options, ["timeoutMs", "repairable"]);
  if (!Array.isArray(children) || sourcesOf(children).length < children.length) {
    const reason = "pass a list of the values that queue.child returns";
    throw invalidCall("create the children of", name, reason);
  }
  const { timeoutMs, repairable = true } = options;
  return {
    forMs: timeoutOf(timeoutMs),
    repairable: flagOption("repairable", repairable),
    reportsPermanent: options.repairable === undefined,
  };
}

export function requireRoomForChildren(name: string, messages: readonly SentMessage[]): void {
  const bytes = messages.reduce((sum, message) => sum + bytesOfSent(message), 0);
  const exceeded = exceededSendLimit(messages.length, bytes);
  if (exceeded === null) return;
  const action = `Cannot create the children of ${visible(name)}`;
  const reason = `${exceeded}. Create fewer children, and let each of them create a part of the ` +
    "rest";
  throw new PermanentError(`${action}: ${reason}`);
}

export function childOutcomesOf(
  outcomes: readonly StoredOutcome[],
  sources: readonly ChildSource<unknown>[],
): Promise<ChildOutcome[]> {
  return Promise.all(outcomes.map(async (outcome, at) => {
    const { address, state, error = null, omitted } = outcome;
    // A deployment may have changed the list since the children were created.
    const isOwn = (source?: ChildSource<unknown>) =>
      source !== undefined && address?.startsWith(`${source.queue}/`);
    const source = isOwn(sources[at]) ? sources[at] : sources.find(isOwn);
    const decode = state === "done" && !omitted && source?.decode;
    const result = decode ? await decode(outcome.result) : outcome.result;
    return { address, state, result, error, isOmitted: omitted };
  }));
}
