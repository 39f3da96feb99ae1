/** This module builds the argument of a step's function. */

import { stepKeyOf } from "../workers/idempotency_key.ts";
import type { RunningStep } from "./step_types.ts";

const COMPUTE_KEY = Symbol("computeKey");

/**
 * All steps share one getter. V8 allocates the getter of an object literal in the old generation,
 * from where it would keep its whole step alive until the next full collection.
 */
const KEY_PROPERTY: PropertyDescriptor = {
  enumerable: true,
  configurable: true,
  get(this: { [COMPUTE_KEY](): string }): string {
    return this[COMPUTE_KEY]();
  },
};

export function stepArgument(
  job: { readonly idempotencyKey: string },
  name: string,
  send: RunningStep["send"],
): RunningStep {
  const step = { send, [COMPUTE_KEY]: () => stepKeyOf(job.idempotencyKey, name) };
  return Object.defineProperty(step, "idempotencyKey", KEY_PROPERTY) as typeof step & RunningStep;
}
