/**
 * This module holds the new calls of a run back until its handler has called what the job has stored.
 * A job with a version requires every step and wait, and a job of version 0 only its waits, the
 * steps that have failed, and its newest entry. "Versions" and "Jobs of version 0" in DESIGN.md give
 * the reasons.
 */

import { visible } from "../../base/text/visible.ts";
import type { Timer } from "../../base/time/clock.ts";
import { WAKE_SIGNAL } from "../../protocol/jobs/job_steps.ts";
import { isResultsStep } from "../../protocol/jobs/library_entries.ts";
import { MismatchError } from "../workers/job_errors.ts";
import type { StepHost } from "./step_host.ts";
import type { DeliveredStep } from "./step_names.ts";

/** How long a parallel branch may await other things before it calls its stored step. */
const PATIENCE_MS = 5_000;

export function isEntryOfHandler({ name, kind }: Pick<DeliveredStep, "name" | "kind">): boolean {
  const isWake = kind === "signal" && name.startsWith(`${WAKE_SIGNAL} `);
  return kind !== "cursor" && !isWake && !isResultsStep({ name, kind });
}

export class UncalledSteps {
  /** The name of the last step or wait that earlier runs have begun. */
  readonly newest: string | undefined;
  /** The entries that the handler must call, and has neither called nor waived. */
  private readonly required = new Map<string, DeliveredStep>();
  private readonly version: number;
  /** A wait that the handler has called, but without accepting the signal that has ended it. */
  private unaccepted: { readonly wait: string; readonly signal: string } | null = null;
  private readonly heldCalls: (() => void)[] = [];
  private regainSlot: (() => Promise<void>) | null = null;
  private timer: Timer | null = null;
  private hasWaited = false;
  private isRefused = false;

  constructor(private readonly host: StepHost, steps: readonly DeliveredStep[]) {
    const { version, openWaits } = host.versioned;
    this.version = version;
    const entries: DeliveredStep[] = [...steps.filter(isEntryOfHandler), ...openWaits];
    this.newest = entries.at(-1)?.name;
    const required = entries.filter(({ kind, error }, at) =>
      version > 0 || kind !== "step" || error || at === entries.length - 1
    );
    for (const entry of required) this.required.set(entry.name, entry);
  }

  get hasRequired(): boolean {
    return this.required.size > 0;
  }

  /** The earliest required entry, of which there must be one. */
  get first(): DeliveredStep {
    return this.required.values().next().value!;
  }

  get holdsCallsBack(): boolean {
    return this.hasRequired || this.regainSlot !== null;
  }

  get hasHeldCalls(): boolean {
    return this.heldCalls.length > 0;
  }

  /** Whether a call has been held back for as long as a branch may take. */
  get isOverdue(): boolean {
    return this.hasWaited && this.hasRequired;
  }

  /**
   * Resolves once every required entry has been called, and never after a refusal. The run vacates its
   * slot once `endOfReplay` resolves. No step can be running then, because all are held back.
   */
  hold(endOfReplay: () => Promise<void>, onOverdue: () => void): Promise<void> {
    if (this.timer === null) {
      this.timer = this.host.clock.after(PATIENCE_MS, () => {
        this.hasWaited = true;
        onOverdue();
      });
      void endOfReplay().then(() => {
        if (this.hasRequired) this.regainSlot = this.host.job.vacateSlot?.() ?? null;
      });
    }
    return new Promise((resolve) => this.heldCalls.push(resolve));
  }

  noteCall(name: string): void {
    if (this.isRefused || !this.required.delete(name) || this.hasRequired) return;
    this.stop();
    if (this.regainSlot === null) this.releaseCalls();
    else void this.regainSlot().then(() => this.releaseCalls());
  }

  private releaseCalls(): void {
    this.regainSlot = null;
    for (const resolve of this.heldCalls.splice(0)) resolve();
  }

  /** Returns false if the wait may be replayed all the same, because it is not required. */
  noteUnacceptedSignal(wait: string, signal: string): boolean {
    if (!this.required.has(wait)) return false;
    this.unaccepted ??= { wait, signal };
    return true;
  }

  /** Lets a job of version 0 go on without its record. A job with a version is never excused. */
  excuseAll(): void {
    if (this.version > 0) return;
    for (const name of this.required.keys()) this.noteCall(name);
  }

  stop(): void {
    this.timer?.cancel();
  }

  /** Returns the error of an attempt whose handler goes on without calling a required entry. */
  refuse(): MismatchError {
    this.isRefused = true;
    return new MismatchError(this.reason);
  }

  /** Names the first required entry, and the remedy. */
  get reason(): string {
    const { version, unaccepted } = this;
    const { name, kind, error } = this.first;
    const waive = `job.waive(${JSON.stringify(name)})`;
    if (version === 0 && kind !== "step") {
      return `it began without a version and has reached wait ${visible(name)}, which this ` +
        "handler has not called before doing something new. An earlier run may have caught the " +
        "failure of a step, which was not stored, and compensated for it. Skip that step in such " +
        "jobs: branch on job.waive(NAME), which returns whether the job has stored the " +
        `compensating step NAME. Call ${waive} only if the wait was removed, or if the new step ` +
        "may safely run";
    }
    if (version === 0 && !error) {
      return `it began without a version, and its newest step is ${visible(name)}, which this ` +
        "handler has not called before doing something new. If an earlier run has caught a " +
        "failure and compensated for it, skip the failed work in such jobs: branch on " +
        `${waive}, which returns whether the job has stored that step. If the step was ` +
        `removed, call ${waive} in its place. If it is nested in a step that has not finished, ` +
        "make the outer step a plain function. If it was renamed or moved, keep the old code for " +
        "jobs whose job.version is 0";
    }
    if (version === 0) {
      return `it may have compensated for the failure of step ${visible(name)} in an earlier ` +
        "run, but this handler continues without calling that step. Restore the call and the " +
        "code that catches its error, before any new step. The " +
        "step's function may be empty. If other jobs have stored different steps at that point, " +
        `branch on ${waive}. If ` +
        "the handler is unchanged, it depends on something outside its steps, such as the time";
    }
    if (unaccepted !== null) {
      return `signal ${visible(unaccepted.signal)} has ended its wait ` +
        `${visible(unaccepted.wait)}, but this handler does not accept that signal there. Deploy ` +
        "code that accepts that signal in this wait";
    }
    return `it began with version ${version} and has stored ${kind === "step" ? "step" : "wait"} ` +
      `${visible(name)}, which this handler has not called before doing something new. If a ` +
      "deployment has added, renamed or moved steps, raise the queue's version, and keep the " +
      `old code for jobs whose job.version is ${version}. Call ${waive} only if that call was ` +
      "removed, because a renamed step would run again. If the handler is unchanged, it depends " +
      "on something outside its steps, such as the time";
  }
}
