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
import type { DeferredFailure, DeferredFailures, Finality } from "./deferred_failures.ts";
import { codeOf, type FailureCodes } from "./failure_codes.ts";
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

interface Rejection extends FailedCall {
  /** The number of calls that the handler had made by then. */
  readonly callCount: number;
}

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

/** A class that sets no name has that of its base, which a `catch` could not tell from others. */
function nameOf(thrown: unknown): string {
  if (!isError(thrown)) return "Error";
  const inherited = thrown instanceof PermanentError ? "PermanentError" : "Error";
  const isUnnamed = thrown.name === inherited && !(thrown instanceof StepError);
  return String((isUnnamed && thrown.constructor?.name) || thrown.name);
}

export function failureOf(
  { thrown, mayHaveSucceeded }: Pick<FailedStep, "thrown" | "mayHaveSucceeded">,
): StepFailure {
  const { message } = reportedErrorOf(thrown);
  const failure = clippedStepError({ name: nameOf(thrown), message, mayHaveSucceeded });
  const code = codeOf(thrown);
  return code === undefined ? failure : { ...failure, code };
}

/** A requested retry comes first, then the earliest error, and then a release. */
function mostUrgentOf(steps: readonly FailedStep[]): FailedStep | undefined {
  return steps.find(({ requeue }) => requeue?.outcome === "retry") ??
    steps.find(({ requeue }) => requeue === null) ??
    steps.find(({ isOwnRelease }) => !isOwnRelease) ?? steps[0];
}

export class FailedSteps {
  private readonly pending: PendingStep[] = [];
  private readonly unstored: ThrownFailure[] = [];
  private readonly rejections: Rejection[] = [];
  /** The writes of failures that are in flight or have failed, or null. */
  private storing: Promise<void> | null = null;

  constructor(
    private readonly deferred: DeferredFailures,
    private readonly codes: FailureCodes,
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
    return mostUrgentOf(this.pending.filter(awaitsRetry)) ?? this.pending.find(isThrowable) ?? null;
  }

  get hasAny(): boolean {
    return this.pending.length > 0 || this.rejections.length > 0;
  }

  /** The same as {@link toRepeat} for a handler that has returned. */
  get toRepeatAfterReturn(): FailedStep | undefined {
    return mostUrgentOf(this.pending.filter(({ isFinal, race }) => !isFinal && !race.isLeftInRace));
  }

  /** Throws a final failure that the handler has left to a `catch` callback. Returns false without one. */
  throwToCallback(): boolean {
    const step = this.pending.find((one) => isThrowable(one) && one.race.hasErrorCallback);
    if (step === undefined || this.toRepeatAfterReturn !== undefined) return false;
    this.throw(step);
    return true;
  }

  /** Returns the error of a call that has finally failed, and that a returned handler has not seen. */
  takeOverlooked(): unknown {
    const unseen = this.rejections.find((call) => !call.race.isObserved && !this.isCovered(call));
    if (unseen !== undefined) return unseen.thrown;
    const step = this.pending.find((one) =>
      one.isFinal && !one.race.isLeftInRace && !this.isCovered(one)
    );
    return step && this.throw(step);
  }

  /** A handler that has caught one failure may leave the calls that it had made before unawaited. */
  private isCovered({ race }: FailedCall): boolean {
    return this.rejections.some((one) => one.race.isObserved && one.callCount >= race.callNumber);
  }

  noteRejection(rejection: Rejection): void {
    this.rejections.push(rejection);
  }

  /** Returns a promise that rejects if the failure is thrown, and otherwise never settles. */
  add(step: FailedStep): Promise<never> {
    return new Promise((_, reject) => this.pending.push({ ...step, reject }));
  }

  /** The final failure that a step has had in an earlier run, and that no record shows yet. */
  deferredFailureOf(step: string): DeferredFailure | undefined {
    const failure = this.deferred.get(step);
    return failure && { ...failure, code: this.codes.get(step) };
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
    for (const { step, failure } of thrown) this.codes.set(step.name, failure.code);
    const writeAll = () => Promise.all(thrown.map(write));
    const writing = this.saveCursors()?.then(writeAll) ?? writeAll();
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
      this.addDeferred(step, finality);
    }
    return this.saveCursors();
  }

  private addDeferred(step: FailedStep, finality: Finality): void {
    const failure = failureOf(step);
    this.codes.set(step.name, failure.code);
    this.deferred.add(step.name, { ...failure, finality });
  }

  private saveCursors(): Promise<unknown> | null {
    return this.codes.save()?.then(() => this.deferred.save()) ?? this.deferred.save();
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
      this.addDeferred(step, "settled");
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

  private throw(step: PendingStep): StepError {
    this.pending.splice(this.pending.indexOf(step), 1);
    const failure = failureOf(step);
    const error = stepErrorOf(step.name, failure);
    this.unstored.push({ step, failure, error });
    step.reject(error);
    return error;
  }
}
