/**
 * This module keeps the failed steps of a run until the handler receives their errors, or
 * the worker reports a retry. DESIGN.md in this folder states the rules.
 */

import { awaitedLater } from "../../base/async/awaited_later.ts";
import { isError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import { clippedStepError } from "../../protocol/jobs/job_steps.ts";
import { tolerateUnhandled } from "../system_rejections.ts";
import type { Requeue } from "../workers/job.ts";
import { asError, awaitingRepair, PermanentError, reportedErrorOf } from "../workers/job_errors.ts";
import type { DeferredFailure, DeferredFailures } from "./deferred_failures.ts";
import type { RaceWatch } from "./race_watch.ts";
import { StepError, type StepFailure } from "./step_error.ts";

export interface FailedStep {
  readonly name: string;
  readonly race: RaceWatch;
  readonly thrown: unknown;
  /** The retry or release that the step has asked for, or null. */
  readonly requeue: Requeue | null;
  /** Whether the library has asked for the release, which must not shorten the delay of a step's. */
  readonly isOwnRelease?: boolean;
  readonly isFinal: boolean;
  readonly mayHaveSucceeded: boolean;
}

type FailedCall = Pick<FailedStep, "name" | "race" | "thrown">;

interface PendingStep extends FailedStep {
  readonly reject: (error: StepError) => void;
}

interface ThrownFailure {
  readonly step: FailedStep;
  /** The handler may change the fields of `error`, so these are the ones to store. */
  readonly failure: StepFailure;
  readonly error: StepError;
}

/** Returns the error for a handler, which may have wrapped the step and not await it yet. */
export function stepErrorOf(step: string, failure: StepFailure): StepError {
  const error = new StepError(step, failure);
  tolerateUnhandled(error);
  return error;
}

function isThrowable({ isFinal, race }: FailedStep): boolean {
  return isFinal && !race.isOutrun;
}

function awaitsRetry({ isFinal, race }: FailedStep): boolean {
  return !isFinal && !race.isOutrun;
}

function failureOf({ thrown, mayHaveSucceeded }: FailedStep): StepFailure {
  return clippedStepError({
    name: isError(thrown) ? String(thrown.name) : "Error",
    message: reportedErrorOf(thrown).message,
    mayHaveSucceeded,
  });
}

export class FailedSteps {
  private readonly pending: PendingStep[] = [];
  private readonly unstored: ThrownFailure[] = [];
  /** The calls whose promises were rejected before the handler had awaited them. */
  private readonly unobserved: FailedCall[] = [];
  /** The writes of failures that are in flight or have failed, or null. */
  private storing: Promise<void> | null = null;

  constructor(
    private readonly deferred: DeferredFailures,
    private readonly write: (step: string, failure: StepFailure) => Promise<unknown>,
  ) {}

  /** Whether a failure is waiting to be thrown. */
  get hasFinal(): boolean {
    return this.pending.some(isThrowable);
  }

  /** Whether the handler has received a failure that a retry of the dead job could still repair. */
  get hasRepairable(): boolean {
    return this.repairable.length > 0;
  }

  private get repairable(): ThrownFailure[] {
    return this.unstored.filter(({ step }) => !this.deferred.isSettled(step.name));
  }

  /** The step for which an idle run must end, or null if its handler needs none of the failed ones. */
  get toRepeat(): FailedStep | null {
    const needed = this.pending.filter(awaitsRetry);
    return needed.find(({ requeue }) => requeue?.outcome === "retry") ??
      needed.find(({ requeue }) => requeue === null) ??
      needed.find(({ isOwnRelease }) => !isOwnRelease) ?? needed[0] ??
      this.pending.find(isThrowable) ?? null;
  }

  /** The warnings of a job that is done, each as the rest of a sentence that begins with the job. */
  get warnings(): string[] {
    const calls = [...this.unobserved, ...this.pending];
    return calls.filter(({ race }) => !race.isObserved).map(({ name, thrown }) =>
      `has completed although step ${visible(name)} failed, because its handler did not await ` +
      `that step: ${asError(thrown).message}`
    );
  }

  noteRejection(call: FailedCall): void {
    if (!call.race.isObserved) this.unobserved.push(call);
  }

  /** Returns a promise that rejects if the failure is thrown, and otherwise never settles. */
  add(step: FailedStep): Promise<never> {
    return new Promise((_, reject) => this.pending.push({ ...step, reject }));
  }

  /** The final failure that a step has had in an earlier run, and that no record shows yet. */
  deferredFailureOf(step: string): DeferredFailure | undefined {
    return this.deferred.get(step);
  }

  /**
   * Whether an idle run would throw a failure that does not decide the race of a running step. A
   * settled one does not count, because the handler has gone on and may never await it.
   */
  wouldThrowBeside(running: RaceWatch): boolean {
    return !this.pending.some(awaitsRetry) &&
      this.pending.some((step) =>
        isThrowable(step) && !this.deferred.isSettled(step.name) && !running.races(step.race)
      );
  }

  /** Throws the earliest final failure. Returns false without one, or if a step awaits a retry. */
  throwNext(): boolean {
    const step = this.pending.find(isThrowable);
    if (step === undefined || this.pending.some(awaitsRetry)) return false;
    this.throw(step);
    return true;
  }

  /**
   * Stores the thrown failures, and the final ones of races that another step has won. Returns null
   * if all are stored already. Once a write has failed, every later call rejects too.
   */
  store(): Promise<void> | null {
    if (this.unstored.length > 0) this.settleAll();
    if (this.pending.length > 0) this.throwAll(({ race }) => race.isOutrun);
    if (this.unstored.length === 0) return this.storing;
    const thrown = this.unstored.splice(0);
    const write = async ({ step: { name }, failure }: ThrownFailure) => {
      await this.write(name, failure);
      this.deferred.noteStored(name);
    };
    const writeAll = () => Promise.all(thrown.map(write));
    const writing = this.deferred.save()?.then(writeAll) ?? writeAll();
    const storing = Promise.all([this.storing, writing]).then(() => {
      if (this.storing === storing) this.storing = null;
    });
    return this.storing = awaitedLater(storing);
  }

  /** Is called for a job that is done, whose history should show every failure that it went on from. */
  storeWithSettled(): Promise<void> | null {
    if (this.unstored.length > 0) this.settleAll();
    this.throwAll(({ name }) => this.deferred.isSettled(name));
    return this.store();
  }

  /** Keeps the final failures that have not been thrown for the next run. */
  defer(): Promise<unknown> | null {
    for (const step of this.pending.filter(({ isFinal }) => isFinal)) {
      const finality = step.thrown instanceof PermanentError ? "permanent" : "exhausted";
      this.deferred.add(step.name, { ...failureOf(step), finality });
    }
    return this.deferred.save();
  }

  /** Is called before the job dies, so that its retry runs the steps of those failures again. */
  forgetDeferred(): Promise<unknown> | null {
    this.deferred.dropUnsettled();
    return this.deferred.save();
  }

  /** A compensation for one failure may cover the others, so none of their steps may run again. */
  private settleAll(): void {
    const steps = [...this.pending.filter(isThrowable), ...this.unstored.map(({ step }) => step)];
    for (const step of steps.length > 1 ? steps : []) {
      this.deferred.add(step.name, { ...failureOf(step), finality: "settled" });
    }
  }

  /**
   * Returns the error with which a job dies that has unstored failures. `thrown` is what its handler
   * has made of them. No later run has to equal this one, so a `StepError` gets its original back.
   */
  causeOfDeath(thrown: unknown): Error {
    const own = this.repairable.find(({ error }) => error === thrown);
    if (own === undefined) {
      return thrown instanceof PermanentError ? thrown : awaitingRepair(asError(thrown));
    }
    const { error, step: { name, thrown: cause } } = own;
    const stack = isError(cause) && cause.stack ? cause.stack : String(error);
    Object.assign(error, { cause, stack: `In step ${visible(name)}: ${stack}` });
    return cause instanceof PermanentError ? error : awaitingRepair(error);
  }

  private throwAll(matches: (step: FailedStep) => boolean): void {
    for (const step of this.pending.filter((one) => one.isFinal && matches(one))) this.throw(step);
  }

  private throw(step: PendingStep): void {
    this.pending.splice(this.pending.indexOf(step), 1);
    const failure = failureOf(step);
    const error = stepErrorOf(step.name, failure);
    this.unstored.push({ step, failure, error });
    step.reject(error);
  }
}
