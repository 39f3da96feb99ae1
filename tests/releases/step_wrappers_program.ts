/**
 * Applications wrap `job.step` in these ways, which the generated programs of the releases do not
 * cover. `types_test.ts` compiles this file, and nothing runs it.
 */

import type { QueueJob, RunningStep, Stored, WorkflowStep } from "../../lib/client/mod.ts";

/** A wrapper that declares its own function with `RunningStep` is written for 0.8.0. */
export function declared<Value>(job: QueueJob, run: (step: RunningStep) => Promise<Value>) {
  return [job.step("direct", run), job.step("wrapped", (step: RunningStep) => run(step))];
}

/** A wrapper that borrows the type of `job.step` may annotate the argument as either release does. */
export function borrowed(job: QueueJob): QueueJob["step"][] {
  return [
    (name, run, options) => job.step(name, (step) => run(step), options),
    (name, run, options) => job.step(name, (step: WorkflowStep) => run(step), options),
    (name, run, options) => job.step(name, (step: RunningStep) => run(step), options),
    (name, run, options) => job.step(name, async (step: RunningStep) => await run(step), options),
    (name, run, options) => job.step(name, run, options),
    (name, run, options) => job.step(name, retried(run), options),
    (name, run) => job.step(name, () => run(fake)),
    job.step.bind(job),
    declaredFor8,
    declaredFor9,
  ];
}

type Wrapper<Step> = <Value>(
  name: string,
  run: (step: Step) => Value | Promise<Value>,
) => Promise<Stored<Value>>;
declare const declaredFor8: Wrapper<RunningStep>;
declare const declaredFor9: Wrapper<WorkflowStep>;

/** The method also fits the wrappers' own types. */
export function lent(job: QueueJob): [Wrapper<RunningStep>, Wrapper<WorkflowStep>] {
  return [job.step, job.step];
}

/** A function whose type is extracted from the method has the members of 0.9.0. */
export const extracted: Parameters<QueueJob["step"]>[1] = (step) => step.signal.aborted;

/** One type argument is enough, and the argument does not become `any`. */
export function explicit(job: QueueJob): Promise<boolean> {
  // @ts-expect-error The member does not exist.
  void job.step("misspelt", (step) => step.singal);
  return job.step<boolean>("explicit", (step) => step.signal.aborted);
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
