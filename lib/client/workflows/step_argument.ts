/** This module builds the argument of a step's function. */

import { stepKeyOf } from "../../protocol/jobs/idempotency_key.ts";
import type { WorkflowStep } from "./step_types.ts";

const SOURCE = Symbol("source");

interface Source {
  readonly job: { readonly idempotencyKey: string; readonly signal: AbortSignal };
  readonly name: string;
  readonly timeout: { readonly signal: AbortSignal } | null;
}

/**
 * All steps share these getters. V8 allocates the getter of an object literal in the old generation,
 * from where it would keep its whole step alive until the next full collection.
 */
const KEY_PROPERTY: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { [SOURCE](): Source }): string {
    const { job, name } = this[SOURCE]();
    return stepKeyOf(job.idempotencyKey, name);
  },
};

/** It is not enumerable, because programs pass the whole argument on as the options of a request. */
const SIGNAL_PROPERTY: PropertyDescriptor = {
  configurable: true,
  get(this: { [SOURCE](): Source }): AbortSignal {
    const { job, timeout } = this[SOURCE]();
    return (timeout ?? job).signal;
  },
};

export function stepArgument(
  job: Source["job"],
  name: string,
  send: WorkflowStep["send"],
  sendAtEnd: WorkflowStep["sendAtEnd"],
  timeout: Source["timeout"],
): WorkflowStep {
  const source = () => ({ job, name, timeout });
  const step = { send, [SOURCE]: source };
  Object.defineProperty(step, "idempotencyKey", KEY_PROPERTY);
  Object.defineProperty(step, "sendAtEnd", { configurable: true, value: sendAtEnd });
  return Object.defineProperty(step, "signal", SIGNAL_PROPERTY) as typeof step & WorkflowStep;
}
