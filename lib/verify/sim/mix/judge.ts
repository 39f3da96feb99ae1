/** This module keeps the first broken promise of a run, and counts the excuses that were used. */

import { Counts } from "../counts.ts";
import { BrokenInvariant } from "../groups/oracle.ts";
import type { ExcuseName } from "./excuses.ts";

/**
 * A promise is a sentence without a colon or a final full stop, such as "A refused call has no
 * effect". Two runs fail in the same way if they break the same one. No method throws, because the
 * handlers of jobs call them, and the library would take an exception for a failed attempt.
 */
export class Judge {
  /** The run ends with this error after the current step. */
  failure: unknown = null;
  readonly excuses = new Counts();

  fail(promise: string, evidence: string): void {
    this.failure ??= new BrokenInvariant(`${promise}: ${evidence}`);
  }

  /** Returns `holds`, and fails the run if it is false. */
  require(holds: boolean, promise: string, evidence: () => string): boolean {
    if (!holds) this.fail(promise, evidence());
    return holds;
  }

  /** Fails the run unless there is an excuse for a broken promise. */
  requireExcuse(excuse: ExcuseName | null, promise: string, evidence: () => string): void {
    if (excuse === null) this.fail(promise, evidence());
    else this.excuse(excuse);
  }

  /**
   * Counts an excuse if there is one, and returns whether there is. It belongs last in a condition,
   * so that it counts only where the strict rule does not suffice.
   */
  accepts(excuse: ExcuseName | false | null | undefined): boolean {
    if (excuse) this.excuse(excuse);
    return Boolean(excuse);
  }

  /** Returns whether a bound is kept, or is missed by no more than a tolerance, which it counts. */
  tolerates(excessMs: number, toleranceMs: number): boolean {
    return excessMs <= 0 || this.accepts(excessMs <= toleranceMs && "clock_tolerance");
  }

  excuse(name: ExcuseName): void {
    this.excuses.add(name);
  }

  /** Fails the run if a task rejects. */
  watch(task: Promise<unknown>): void {
    task.catch((thrown) => this.failure ??= thrown ?? new Error("a task rejected"));
  }
}
