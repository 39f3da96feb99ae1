/** This module runs the steps of one attempt, and stores their values and messages. */

import { visible } from "../../../base/text/visible.ts";
import { parsedJson } from "../jobs/job_json.ts";
import { integerOption, requireKnownOptions } from "../options.ts";
import { outgoingOf } from "./message_list.ts";
import type { Scope } from "./message_scopes.ts";
import type { RaceWatch } from "./race_watch.ts";
import { endedError, type RunState, type Task } from "./run_state.ts";
import { stepArgument } from "./step_argument.ts";
import { invalidCall } from "./step_names.ts";
import { storable } from "./step_requests.ts";
import { StepTry } from "./step_try.ts";
import type { Destination, RunningStep, SendOptions, StepOptions } from "./step_types.ts";

export type StepFunction = (step: RunningStep) => unknown;

export class StepCalls {
  /** Whether a step may have had its effect although it has failed. */
  hasLostValue = false;

  constructor(private readonly state: RunState) {}

  async step(
    name: string,
    run: StepFunction,
    options: StepOptions | undefined,
    race: RaceWatch,
  ): Promise<unknown> {
    const { state } = this;
    const ended = state.checked(() => {
      const ended = state.names.claim("run step", name, "step");
      if (ended !== undefined || typeof run === "function") return ended;
      throw invalidCall("run step", name, "its second argument is not a function");
    });
    if (ended !== undefined) return await state.replay(ended);
    state.host.job.ownLog.endReplay();
    if (state.setsFailureAside) {
      const retries = state.checked(() => this.retriesOf(name, options));
      const trace = state.advice.traceOfCall();
      return await state.afterRaces(() => {
        const tried = new StepTry(state.host.job, retries, state.interruptions.mayHaveReachedCall);
        return state.afterFailedSteps(() => this.tryStep(name, run, tried, race, trace));
      });
    }
    if (options?.retries !== undefined) state.advice.ignoredRetries(name, state.isWorkflow);
    const task = { race };
    return await state.start(name, task, () => this.tracedStep(name, run, task, null));
  }

  send(topic: Destination, value: unknown, options: SendOptions, scope?: Scope): void {
    const { state } = this;
    state.checked(() => {
      const outgoing = outgoingOf(state.host, topic, value, options);
      state.scopes.add(scope ?? state.scopes.implied(), outgoing);
      state.trace?.create(outgoing.message);
    });
  }

  private retriesOf(name: string, options: StepOptions = {}): number {
    requireKnownOptions(options, ["retries"]);
    if (options.retries === undefined) return Infinity;
    const { advice, host: { job } } = this.state;
    const retries = integerOption("retries", options.retries, 0);
    if (retries > job.retries) advice.excessRetries(name, job.retries);
    return retries;
  }

  /** Runs a step of a workflow, whose handler receives no error but a `StepError` or a mistake. */
  private async tryStep(
    name: string,
    run: StepFunction,
    tried: StepTry,
    race: RaceWatch,
    trace: Error | null,
  ) {
    const { state, state: { advice, races } } = this;
    const hasContext = state.scopes.caller !== null;
    const task = { race };
    races.begin(race);
    try {
      const value = await state.start(name, task, () => {
        tried.begin(state.failed.deferredFailureOf(name));
        return this.tracedStep(name, run, task, tried);
      });
      state.interruptions.noteResult();
      if (!races.wasBeaten(race, value)) return value;
      advice.timerInRace();
      return await state.releaseAt(name);
    } catch (thrown) {
      if (state.mistake !== null) throw thrown;
      advice.blockedStep(name, trace, hasContext);
      return await state.setAside({ name, race, ...tried.failureOf(thrown) });
    } finally {
      races.end(race);
    }
  }

  private tracedStep(name: string, run: StepFunction, task: Task, tried: StepTry | null) {
    const runAndStore = () => this.runAndStore(name, run, task, tried);
    return this.state.trace?.step(name, runAndStore) ?? runAndStore();
  }

  private async runAndStore(name: string, run: StepFunction, task: Task, tried: StepTry | null) {
    const { state, state: { scopes, host, host: { clock, job } } } = this;
    const startedMs = clock.monotonicMs();
    const isNested = scopes.isCalledByStep;
    state.caughtSteps.delete(name);
    let own!: Scope;
    const runIn = (scope: Scope) => {
      own = scope;
      return run(
        stepArgument(job, name, (to, value, options = {}) => this.send(to, value, options, scope)),
      );
    };
    try {
      return await scopes.runStep(name, runIn, async (result) => {
        task.race = null;
        if (scopes.mayAnyStepHaveGivenUp) await state.nextTurn();
        if (scopes.requeueOf(own) !== null) throw endedError();
        const value = storable(host, result, `step ${visible(name)}`);
        // The branch of a loser has no reason to fail, now that its job is done.
        if (state.isOver && state.phase === "returned") return parsedJson(value, host.values);
        const runMs = Math.round(clock.monotonicMs() - startedMs);
        return await state.store({ kind: "step", name, value, runMs }, own);
      });
    } catch (thrown) {
      state.hasStepFailed = true;
      const requeue = scopes.requeueOf(own);
      const hasReturned = task.race === null && requeue === null;
      this.hasLostValue ||= hasReturned;
      if (tried === null) {
        if (!isNested) state.caughtSteps.add(name);
        state.names.release(name);
        throw thrown;
      }
      tried.requeue = requeue;
      tried.mayHaveSucceeded ||= hasReturned;
      const isStopped = await job.observer?.isCausedByStop?.(thrown) ?? false;
      this.hasLostValue ||= isStopped;
      tried.isCutShort = isStopped || (requeue !== null && state.requested !== null);
      throw thrown;
    }
  }
}
