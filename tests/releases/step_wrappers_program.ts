/**
 * Applications wrap `job.step` in these ways, which the generated programs of the releases do not
 * cover. `types_test.ts` compiles this file, and nothing runs it.
 */

import type { QueueJob, RunningStep, WorkflowStep } from "../../lib/client/mod.ts";

/** A wrapper that declares its own function with `RunningStep` is written for 0.8.0. */
export function declared<Value>(job: QueueJob, run: (step: RunningStep) => Promise<Value>) {
  return [job.step("direct", run), job.step("wrapped", (step: RunningStep) => run(step))];
}

/** A wrapper that borrows the type of `job.step` must pass on the whole argument. */
export function borrowed(job: QueueJob): QueueJob["step"][] {
  return [
    (name, run, options) => job.step(name, (step) => run(step), options),
    (name, run, options) => job.step(name, (step: WorkflowStep) => run(step), options),
  ];
}

declare function retried<Inputs extends unknown[], Result>(
  run: (...inputs: Inputs) => Result,
): (...inputs: Inputs) => Result;

/** An argument without an annotation has the members of 0.9.0, also behind a generic helper. */
export function inferred(job: QueueJob): Promise<boolean> {
  return job.step("inferred", retried((step) => step.signal.aborted));
}

/** A test's own step needs none of those members. */
export const fake: RunningStep = { idempotencyKey: "", send() {} };
