/** This module builds the argument of a step's function. */

import { stepKeyOf } from "../workers/idempotency_key.ts";
import type { RunningStep } from "./step_types.ts";

/**
 * All steps share one getter. V8 allocates the getter of an object literal in the old generation,
 * from where it would keep its whole step alive until the next full collection.
 */
export class StepArgument implements RunningStep {
  private static readonly key: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: StepArgument): string {
      return stepKeyOf(this.#job.idempotencyKey, this.#name);
    },
  };

  declare readonly idempotencyKey: string;
  readonly #job: { readonly idempotencyKey: string };
  readonly #name: string;

  constructor(
    job: { readonly idempotencyKey: string },
    name: string,
    readonly send: RunningStep["send"],
  ) {
    this.#job = job;
    this.#name = name;
    // Spread syntax copies only own properties.
    Object.defineProperty(this, "idempotencyKey", StepArgument.key);
  }
}
