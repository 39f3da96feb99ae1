/** This module runs the steps of one attempt, and stores their values and messages. */

import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import { parsedJson } from "../jobs/job_json.ts";
import { flagOption, integerOption, numberOption, requireKnownOptions } from "../options.ts";
import { tolerateUnhandled } from "../system_rejections.ts";
import { outgoingOf } from "./message_list.ts";
import type { Scope } from "./message_scopes.ts";
import type { RaceWatch } from "./race_watch.ts";
import { endedError, type RunState, type Task } from "./run_state.ts";
import { stepArgument } from "./step_argument.ts";
import { invalidCall } from "./step_names.ts";
import { never, storableResult } from "./step_requests.ts";
import { StepTry } from "./step_try.ts";
import type {
  Destination,
  SendAtEndOptions,
  SendOptions,
  StepOptions,
  WorkflowStep,
} from "./step_types.ts";
import { StepTimeout } from "./step_timeout.ts";
import { PermanentError } from "../workers/job_errors.ts";
import type { EndMessage } from "../../protocol/jobs/job_versions.ts";
import { problemOfEndMessage } from "../../protocol/jobs/end_messages.ts";

export type StepFunction = (step: WorkflowStep) => unknown;

const NO_LIMITS = { retries: Infinity, timeoutMs: Infinity };

export class StepCalls {
  /** Whether a step may have had its effect although it has failed. */
  hasLostValue = false;

  constructor(private readonly state: RunState) {}

  /** Throws at once if the call is a mistake of usage. */
  step(
    name: string,
    run: StepFunction,
    options: StepOptions | undefined,
    race: RaceWatch,
  ): Promise<unknown> {
    const { state } = this;
    const ended = state.checked(() => {
      const ended = state.names.claim("run step", name, "step");
      if (state.version.isStrict && state.scopes.caller.place === "step") {
        const reason = "it is inside another step, so a replay would never call it. " +
          "Make the outer step a plain function";
        throw invalidCall("run step", name, reason);
      }
      if (ended !== undefined || typeof run === "function") return ended;
      throw invalidCall("run step", name, "its second argument is not a function");
    });
    if (ended !== undefined) return state.replay(ended);
    state.host.job.ownLog.endReplay();
    if (state.setsFailureAside) {
      if (state.scopes.isJobDone) {
        this.refuseLate(`run step ${visible(name)}`);
        // A `catch` must not compensate for a step that has not run.
        return never();
      }
      state.requireCheckedChildren();
      const { retries, timeoutMs } = options === undefined
        ? NO_LIMITS
        : state.checked(() => this.limitsOf(name, options));
      const trace = state.advice.traceOfCall();
      return state.afterRaces(() => {
        const { mayHaveReachedCall } = state.interruptions;
        const tried = new StepTry(state.host.job, retries, mayHaveReachedCall, timeoutMs);
        return state.afterReplay(() => this.tryStep(name, run, tried, race, trace));
      });
    }
    if (options?.retries !== undefined) state.advice.ignoredRetries(name);
    if (options?.timeoutMs !== undefined) state.advice.ignoredTimeout(name);
    const task = { race };
    return state.start(name, task, () => this.tracedStep(name, run, task, null));
  }

  send(topic: Destination, value: unknown, options: SendOptions, scope?: Scope): void {
    const { state } = this;
    state.checked(() => {
      const outgoing = outgoingOf(state.host, topic, value, options);
      const sender = scope ?? state.scopes.implied();
      // The messages of a step that has lost a race are discarded with its value.
      if (sender === state.scopes.attempt) {
        if (state.scopes.isJobDone) {
          throw this.refuseLate(`send a message to ${outgoing.message.topic}`);
        }
        state.requireCheckedChildren();
      }
      state.scopes.add(sender, outgoing);
      state.trace?.create(outgoing.message);
    });
  }

  /** Nothing awaits such a caller, so its error is logged, and does not end the process. */
  private refuseLate(action: string): TrilogError {
    const message = `Cannot ${action}: the job has already completed. Await the code that makes ` +
      "this call before the handler returns";
    const error = new TrilogError("fenced", message);
    tolerateUnhandled(error);
    this.state.warn(`has refused a call. ${message}`);
    return error;
  }

  private sendAtEnd(topic: Destination, value: unknown, given: SendAtEndOptions, scope: Scope) {
    const { state } = this;
    state.checked(() => {
      const { ifDead = false, ...options } = given;
      const outgoing = outgoingOf(state.host, topic, value, options);
      const problem = problemOfEndMessage(outgoing.message);
      if (problem !== null) throw invalidCall("send a message in step", scope.stepName!, problem);
      state.scopes.add(scope, outgoing, { ifDead: flagOption("ifDead", ifDead) });
      state.trace?.create(outgoing.message, { isAtEnd: true });
    });
  }

  private async endMessagesOf(
    { list, ifDead }: NonNullable<Scope["atEnd"]>,
  ): Promise<EndMessage[]> {
    await this.state.prepare(list);
    return this.state.traced(list.messages).map((message, at) => ({ message, ifDead: ifDead[at] }));
  }

  private limitsOf(name: string, options: StepOptions): typeof NO_LIMITS {
    requireKnownOptions(options, ["retries", "timeoutMs"]);
    return {
      retries: this.retriesOf(name, options),
      timeoutMs: numberOption("timeoutMs", options.timeoutMs ?? Infinity, 1),
    };
  }

  private retriesOf(name: string, options: StepOptions): number {
    if (options.retries === undefined) return Infinity;
    const { advice, host: { job } } = this.state;
    const retries = integerOption("retries", options.retries, 0);
    if (retries > job.retries) advice.excessRetries(name, job.retries);
    return retries;
  }

  /** Runs an outermost step, whose caller receives no error but a `StepError` or a mistake. */
  private async tryStep(
    name: string,
    run: StepFunction,
    tried: StepTry,
    race: RaceWatch,
    trace: Error | null,
  ) {
    const { state, state: { advice, races } } = this;
    const hasContext = state.scopes.caller.place !== "unknown";
    const task = { race };
    races.begin(race);
    try {
      const begin = () => {
        tried.begin(state.failed.deferredFailureOf(name));
        return this.tracedStep(name, run, task, tried);
      };
      const beginLater = () => {
        if (state.mistake !== null) throw state.mistake.error;
        state.requireAttempt();
        return begin();
      };
      const value = await state.start(
        name,
        task,
        () => state.version.store()?.then(beginLater) ?? begin(),
      );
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

  private callFunction(run: StepFunction, scope: Scope, timeoutMs = Infinity): unknown {
    const { host } = this.state;
    const timeout = timeoutMs === Infinity ? null : new StepTimeout(host, timeoutMs);
    const step = stepArgument(
      host.job,
      scope.stepName!,
      (to, value, options = {}) => this.send(to, value, options, scope),
      (to, value, options = {}) => this.sendAtEnd(to, value, options, scope),
      timeout,
    );
    const call = () => this.state.setup.followed(run(step));
    return timeout === null ? call() : timeout.run(scope, call);
  }

  private async runAndStore(name: string, run: StepFunction, task: Task, tried: StepTry | null) {
    const { state, state: { scopes, host, host: { clock, job } } } = this;
    const startedMs = clock.monotonicMs();
    const own = scopes.open(name);
    try {
      const result = await own.run(() => this.callFunction(run, own, tried?.timeoutMs));
      scopes.noteReturn(own, result);
      task.race = null;
      if (scopes.mayAnyStepHaveGivenUp) await state.nextTurn();
      if (scopes.requeueOf(own) !== null) throw endedError();
      const value = storableResult(host, result, `step ${visible(name)}`);
      const runMs = Math.round(clock.monotonicMs() - startedMs);
      // The branch of a loser has no reason to fail, now that its job is done.
      const isMoot = state.isOver && state.phase === "returned";
      const endMessages = isMoot ? null : own.atEnd && await this.endMessagesOf(own.atEnd);
      const stored = isMoot
        ? parsedJson(value, host.values)
        : await state.store({ kind: "step", name, value, runMs, endMessages }, own);
      scopes.noteStored(own);
      return stored;
    } catch (thrown) {
      scopes.noteFailure(own);
      state.hasStepFailed = true;
      const requeue = scopes.requeueOf(own);
      const hasReturned = task.race === null && requeue === null;
      this.hasLostValue ||= hasReturned;
      if (tried === null) {
        state.names.release(name);
        throw thrown;
      }
      tried.requeue = requeue;
      tried.mayHaveSucceeded ||= hasReturned;
      // A request that has timed out looks like any other error, and may have had its effect.
      const isCertain = thrown instanceof PermanentError || requeue?.outcome === "release";
      if (own.hasTimedOut || own.hasYielded || (state.version.isStrict && !isCertain)) {
        this.hasLostValue = tried.mayHaveSucceeded = true;
      }
      const cause = requeue?.error ?? thrown;
      await job.observer?.stopFailures?.signalDelay(cause);
      const isStopped = job.isForgiven(cause);
      this.hasLostValue ||= isStopped;
      tried.isCutShort = isStopped || (requeue !== null && state.requested !== null);
      throw thrown;
    }
  }
}
