/** This module turns the calls of a handler into requests, and their responses into values. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { isErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { StepResponse } from "../../protocol/jobs/job_steps.ts";
import { repeatDuringOutage } from "../connection/deadline.ts";
import { jsonOf, jsonOfReturned, parsedJson } from "../jobs/job_json.ts";
import { requireFinishedWork } from "../values/unfinished_work.ts";
import { awaitingRepair, PermanentError } from "../workers/job_errors.ts";
import type { StepCall, StepHost } from "./step_host.ts";
import { MAX_STEP_VALUE_BYTES } from "../../protocol/jobs/job_versions.ts";
import { MAX_LARGE_VALUE_BYTES } from "../../protocol/jobs/large_values.ts";

export type Call = Partial<StepCall> & Pick<StepCall, "kind" | "name">;

export const NO_FIELDS: Readonly<StepCall> = {
  sharePartition: 0,
  offset: 0,
  delivery: 0,
  kind: "step",
  name: "",
  value: null,
  runMs: 0,
  sequence: 0,
  forMs: null,
  untilMs: null,
  signals: [],
  messages: [],
  sendsWithSave: false,
  repairable: false,
  error: null,
  restartsTimeout: false,
  reportsPermanent: false,
  version: 0,
  endMessages: null,
  refuseLate: false,
  knowsLargeValues: false,
  upload: null,
};

/** All requests have one shape, because V8 needs kilobytes for a spread that other fields follow. */
export function requestOf(call: Call): StepCall {
  return Object.assign({ ...NO_FIELDS }, call);
}

/** A handler's `catch` would swallow an exception, so a wait that ends the run never settles. */
export function never(): Promise<never> {
  return new Promise(() => {});
}

export function resultOf(host: StepHost, { status, value, error }: StepResponse): unknown {
  if (status === "stored") return parsedJson(value, host.values);
  if (status === "suspended") return never();
  if (status === "dead") throw fatal(host, error!.message);
  if (error === null) throw host.job.endReason;
  throw new TrilogError(isErrorCode(error.code) ? error.code : "invalid_argument", error.message);
}

/** Returns the JSON text of a value. A retry would return the same value, so a bad one is fatal. */
export function storable(host: StepHost, value: unknown, owner: string): string | null {
  try {
    return jsonOf(value, owner, MAX_STEP_VALUE_BYTES, host.values);
  } catch (thrown) {
    throw fatal(host, toTrilogError(thrown).message);
  }
}

/** Like {@link storable}, for the value of a step, which may be larger. */
export function storableResult(host: StepHost, value: unknown, owner: string): string | null {
  try {
    requireFinishedWork(value, `complete ${owner}`);
    return jsonOfReturned(value, owner, MAX_LARGE_VALUE_BYTES, host.values);
  } catch (thrown) {
    throw fatal(host, `${toTrilogError(thrown).message}. The step's function has already run`);
  }
}

/** The worker keeps its jobs during an outage, so a request that meets one must not fail an attempt. */
export function patiently<Value>(
  { clock, job }: StepHost,
  request: () => Value | Promise<Value>,
): Promise<Value> {
  return repeatDuringOutage(clock, () => job.endReason === null, request);
}

/** Makes the job dead until someone retries it, and returns the error to throw. */
export function fatal({ job }: StepHost, message: string): PermanentError {
  const error = awaitingRepair(new PermanentError(message));
  job.reject({ error }).catch(ignoreBecause("the worker handles a failed report"));
  return error;
}
