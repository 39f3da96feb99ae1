/**
 * This module keeps a job that has rethrown a stored failure from going on under a handler that no
 * longer receives it. "Rethrown failures" in DESIGN.md gives the reasons.
 */

import { visible } from "../../../base/text/visible.ts";
import { addNote, awaitingRepair, awaitsRepair, PermanentError } from "../workers/job_errors.ts";
import type { DeferredFailures } from "./deferred_failures.ts";
import { StepError } from "./step_error.ts";
import type { DeliveredStep } from "./step_names.ts";

/** Returns the steps whose errors are a thrown value, or are among its causes and members. */
function failedStepsIn(thrown: unknown): string[] {
  const errors = new Set([thrown]);
  for (const error of errors) {
    errors.add((error as Error | null | undefined)?.cause);
    if (error instanceof AggregateError) { for (const member of error.errors) errors.add(member); }
  }
  return [...errors].filter((error) => error instanceof StepError).map(({ step }) => step);
}

export class RethrownFailures {
  /** The steps whose failures earlier runs have rethrown. */
  private readonly earlier: ReadonlySet<string>;
  /** Those of them that this run has not received. */
  private readonly missing: Set<string>;
  /** The messages of the stored failures that this run has received, by step. */
  private readonly received = new Map<string, string>();
  private readonly heldCalls: (() => void)[] = [];
  private isRefused = false;

  constructor(private readonly cursor: DeferredFailures, steps: readonly DeliveredStep[]) {
    this.earlier = new Set(cursor.rethrown);
    // A cursor lets an unchanged handler resume behind the failed step.
    const hasOwnCursor = steps.some(({ kind, name }) =>
      kind === "cursor" && !name.startsWith("trilog-")
    );
    this.missing = new Set(hasOwnCursor ? [] : cursor.rethrown);
  }

  get isAnyMissing(): boolean {
    return this.missing.size > 0;
  }

  get isHoldingCalls(): boolean {
    return this.heldCalls.length > 0;
  }

  /** Resolves once no failure is missing, and never after a refusal. */
  hold(): Promise<void> {
    return new Promise((resolve) => this.heldCalls.push(resolve));
  }

  noteReceived(step: string, message: string): void {
    this.received.set(step, message);
    if (this.isRefused || !this.missing.delete(step) || this.isAnyMissing) return;
    for (const resolve of this.heldCalls.splice(0)) resolve();
  }

  /** Is called with the error that has ended the handler. The caller saves the cursor. */
  noteThrown(thrown: unknown): void {
    const linked = failedStepsIn(thrown);
    const isOwn = linked.length === 0;
    const steps = isOwn ? this.quotedBy(thrown) : linked.filter((step) => this.received.has(step));
    const givesUp = isOwn && steps.length === 0 && thrown instanceof PermanentError &&
      !awaitsRepair(thrown);
    for (const step of givesUp ? this.received.keys() : steps) this.cursor.addRethrown(step);
    const repeated = steps.find((step) => this.earlier.has(step));
    if (repeated === undefined) return;
    addNote(
      thrown as object,
      `The failure of step ${visible(repeated)} was stored in an earlier run, and no retry ` +
        "repeats that step. Run the job again with `trilog job rerun`",
    );
  }

  private quotedBy(thrown: unknown): string[] {
    const text = thrown instanceof Error ? String(thrown.message) : "";
    return [...this.received]
      .filter(([, message]) => message !== "" && text.includes(message))
      .map(([step]) => step);
  }

  /** Returns the error with which the job dies if its handler goes on while a failure is missing. */
  refuse(): PermanentError {
    this.isRefused = true;
    const [step] = this.missing;
    const message = "Cannot continue the job: it has gone on from the failure of step " +
      `${visible(step)} and may have compensated for it, but this handler no longer calls that ` +
      "step before it goes on. Run the job again with `trilog job rerun`, or cancel it";
    return awaitingRepair(new PermanentError(message));
  }
}
