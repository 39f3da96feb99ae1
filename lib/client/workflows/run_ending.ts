/**
 * This module decides how the attempt of a handler ends: with a result, a retry, a release or the
 * job's death. DESIGN.md in this folder states the rules.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import type { Requeue } from "../workers/job.ts";
import { asError, awaitsRepair, MismatchError, PermanentError } from "../workers/job_errors.ts";
import type { Ending } from "./run_setup.ts";
import type { RunState } from "./run_state.ts";
import { StepError } from "./step_error.ts";

const ignoreLostReport = ignoreBecause("the cluster delivers a job again if its report is lost");

export class RunEnding {
  private fatalError: unknown = null;

  constructor(private readonly state: RunState) {}

  /**
   * Returns why the job must be held instead of failing its attempt, or null. The death of a job with
   * a version may send its clean-up, so it needs a handler that has matched the record and accepted
   * the state.
   */
  reasonToHold(error: unknown, isFatal: boolean): string | null {
    const { uncalled, advice, version, host: { job, versioned } } = this.state;
    const refusesState = versioned.restarts > 0 && job.view === null && awaitsRepair(error);
    // The job's timeout may be shorter than the time for which calls are held back.
    const isMismatch = error instanceof MismatchError ||
      (uncalled.hasHeldCalls && job.signal.aborted && error === job.signal.reason);
    const needsReplay = isMismatch || (isFatal && version.isStrict);
    if (!refusesState && !(uncalled.hasRequired && needsReplay)) return null;
    const cause = isMismatch ? this.fatalError : error;
    const reason = cause == null ? uncalled.reason : "its handler fails before it has replayed " +
      `${uncalled.hasRequired ? visible(uncalled.first.name) : "its state"}. Deploy code that ` +
      "does not fail before that point, or cancel the job. The error is: " +
      `${asError(cause).message}`;
    advice.held(reason);
    return reason;
  }

  noteReturn(output: unknown): void {
    const { state } = this;
    // Such a handler has found that its job is not needed, or has done its work without steps.
    const hasNoEffect = !state.names.hasCalls && state.scopes.attempt.messages.length === 0;
    if (hasNoEffect) state.uncalled.excuseAll();
    this.endRun({ output }, state.requested === null && state.host.job.endReason === null);
  }

  noteThrow(error: unknown): void {
    const { state } = this;
    const { job } = state.host;
    const isFatal = error instanceof PermanentError ||
      (job.isLastAttempt && !job.isForgiven(error));
    // The job is held instead, unless another branch still calls the remaining entries.
    const needsReplay = state.version.isStrict && isFatal && !state.hasHandlerEnded;
    if (needsReplay) this.fatalError = error;
    this.endRun({ error }, needsReplay);
  }

  private endRun(ending: Ending, needsReplay: boolean): void {
    const end = () => Promise.resolve(this.state.setup.endRun!(ending));
    void (needsReplay ? this.state.afterReplay(end) : end());
  }

  /** Gives the effect of {@link finish} to a state that a call has built after its job was done. */
  noteDoneWithoutCalls(): void {
    this.state.phase = "returned";
    this.state.isOver = true;
    this.state.scopes.isJobDone = true;
  }

  /** Settles once the run has nothing left to start, so that no step runs twice. */
  async finish(ofHandler: Ending): Promise<unknown> {
    const { state } = this;
    let ending = ofHandler;
    state.uncalled.stop();
    const followsRequest = state.requested !== null;
    const hasResult = "output" in ending && !followsRequest;
    this.checkOpenWait(hasResult);
    state.phase = hasResult && state.mistake === null ? "returned" : "failed";
    const hasUnawaited = state.phase === "returned" && (state.order.isBusy || state.failed.hasAny);
    if (hasUnawaited) ending = await this.finishUnawaited() ?? ending;
    // A handler that fails after it has read a missing result would fail alike in every retry.
    const hasTripped = state.missingResult === state.childError && "error" in ending &&
      !followsRequest && state.host.job.endReason === null;
    if ((state.phase === "returned" || hasTripped) && state.childError !== null) {
      state.mistake ??= { error: state.childError, mayBeInStep: false };
    }
    if (state.mistake !== null || "error" in ending) state.phase = "failed";
    await this.finishBranches(ending, hasUnawaited);
    state.isOver = true;
    if (state.mistake !== null) throw state.mistake.error;
    if ("error" in ending && ending.step !== undefined) {
      const requeue = state.requested ?? ending.step.requeue;
      if (requeue === null) throw ending.error;
      return void requeue.report().catch(ignoreLostReport);
    }
    if ("error" in ending || state.requested !== null) {
      return this.endWithoutResult(ending, followsRequest);
    }
    if (state.scopes.attempt.messages.length > 0) await state.prepare(state.scopes.attempt);
    if (state.host.job.endReason !== null) return ending.output;
    state.scopes.isJobDone = true;
    return ending.output;
  }

  /** Lets the calls of a handler that has returned end, and returns the failure of one, if any. */
  private async finishUnawaited(): Promise<Ending | null> {
    const { state, state: { failed, host: { job } } } = this;
    const mayGoOn = () =>
      state.mistake === null && state.requested === null && job.endReason === null;
    const { openWait } = state;
    if (state.order.isBusy) await state.idle();
    while (mayGoOn() && failed.throwToCallback()) await state.idle();
    if (!mayGoOn()) return null;
    const step = failed.toRepeatAfterReturn;
    if (step !== undefined) return { error: step.thrown, step };
    if (state.openWait !== openWait) this.checkOpenWait(true);
    const error = state.mistake === null ? failed.takeOverlooked() : undefined;
    return error === undefined ? null : { error };
  }

  /** Reports a handler that has ended during a wait. */
  private checkOpenWait(hasResult: boolean): void {
    const { state } = this;
    if (state.openWait === null) return;
    const wait = `wait ${visible(state.openWait.name)}`;
    if (state.isSuspended) {
      state.warn(
        `is suspended in ${wait}, so the result or error of its handler is ignored. ` +
          "Promise.race cannot end a wait, so give the wait its own timeoutMs",
      );
    }
    if (!hasResult || (state.openWait.followsFailure && state.sentWait === null)) return;
    const reason =
      `its handler returned during ${wait}. Await every wait, and pass none to Promise.race`;
    const error = new TrilogError("invalid_argument", `Cannot finish the job: ${reason}`);
    state.mistake ??= { error, mayBeInStep: false };
  }

  /** Lets the branches of the handler end, and then stores their failures or lets the job die of them. */
  private async finishBranches(ending: Ending, wasIdle: boolean): Promise<void> {
    const { state, state: { failed, host: { job } } } = this;
    const step = "error" in ending ? ending.step : undefined;
    const error = "error" in ending ? ending.error ?? `The handler threw ${ending.error}` : null;
    // A compensation that the stop has interrupted must continue in the next run.
    const mayDie = error !== null && step === undefined && failed.hasRepairable;
    const delay = mayDie ? job.observer?.stopFailures?.signalDelay(error) : null;
    if (delay) await delay;
    const dies = mayDie && !job.isForgiven(error) &&
      state.mistake === null && (state.requested === null || error instanceof StepError);
    if (dies) return await this.die(error);
    if (step === undefined && !wasIdle && state.order.isBusy) await state.idle();
    const storing = state.phase === "returned" ? failed.storeWithSettled() : failed.store();
    if (storing !== null) await storing;
    if (error instanceof StepError && state.names.hasStoredFailure(error.step)) {
      state.advice.endedWithStoredFailure(error.step);
    }
    if (state.phase === "returned" || job.endReason !== null || state.mistake?.mayBeInStep) return;
    if (state.version.isStrict && state.uncalled.hasRequired) return;
    const isReleased = (state.requested ?? step?.requeue)?.outcome === "release" ||
      job.isForgiven(error);
    const isDead = error instanceof PermanentError || (job.isLastAttempt && !isReleased);
    await (isDead ? failed.forgetDeferred() : failed.defer());
  }

  /** Stores nothing more, so that a retry of the dead job runs its failed steps again. */
  private async die(thrown: unknown): Promise<never> {
    const { state, state: { failed, host: { job } } } = this;
    state.isOver = true;
    const error = failed.causeOfDeath(thrown);
    const forgetting = job.endReason === null ? failed.forgetDeferred() : null;
    if (forgetting !== null) await forgetting;
    job.reject({ error }).catch(ignoreLostReport);
    throw error;
  }

  /** A `PermanentError` prevails over a requested retry or release, and that over other errors. */
  private endWithoutResult(ending: Ending, followsRequest: boolean): void {
    const error = "error" in ending ? ending.error : null;
    // A request rejects the step that made it, and a `catch` may answer that with an error of its own.
    const mayBeReaction = followsRequest && !(error instanceof StepError);
    if (error instanceof PermanentError && !mayBeReaction) throw error;
    this.state.requested?.report().catch(ignoreLostReport);
    if ("error" in ending) throw error;
  }

  /**
   * Reports a retry or a release once the running steps are stored. Until then it resolves at once,
   * because one of those steps may be waiting for the caller.
   */
  requeue(requeue: Requeue): Promise<unknown> {
    const { state, state: { scopes, host } } = this;
    const isOfStep = scopes.caller.place === "step";
    const value = scopes.giveUp(requeue, isOfStep);
    if (isOfStep) return Promise.resolve(value);
    const report = () => state.failed.store()?.finally(requeue.report) ?? requeue.report();
    const requested = state.requested ??= { ...requeue, report };
    if (state.isOver || host.job.endReason !== null || this.mayRequeue) return requested.report();
    // Unless a step returns the value in this turn, none can be stored.
    host.clock.nextTurn(() => {
      if (scopes.mayAnyStepHaveGivenUp) requested.report().catch(ignoreLostReport);
    });
    return Promise.resolve(value);
  }

  /** Is called after each result, because a handler that goes on after its request must not keep the job. */
  reportIfRequested(): void {
    const { requested } = this.state;
    if (requested !== null && this.mayRequeue) requested.report().catch(ignoreLostReport);
  }

  private get mayRequeue(): boolean {
    const { phase, order, failed } = this.state;
    return phase === "running" && !order.isBusy && !failed.hasFinal;
  }
}
