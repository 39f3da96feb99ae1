/**
 * This module is what a worker and a handler see of the steps, cursors and waits of one attempt.
 * DESIGN.md in this folder states the rules, which Python's library shares.
 */

import type { SentMessage } from "../../protocol/jobs/job_messages.ts";
import { parsedJson } from "../jobs/job_json.ts";
import { tolerateUnhandled } from "../system_rejections.ts";
import type { Requeue } from "../workers/job.ts";
import type { ChildJob } from "./child_job.ts";
import { CursorCalls } from "./cursor_calls.ts";
import { RaceWatch } from "./race_watch.ts";
import { RunEnding } from "./run_ending.ts";
import { type Ending, RunSetup } from "./run_setup.ts";
import { RunState } from "./run_state.ts";
import type { QueueAdvice } from "./step_advice.ts";
import { StepCalls, type StepFunction } from "./step_calls.ts";
import { StepError } from "./step_error.ts";
import type { StepHost } from "./step_host.ts";
import { type DeliveredStep, invalidCall } from "./step_names.ts";
import type {
  ChildOutcome,
  ChildrenOptions,
  Destination,
  ReceivedSignal,
  SaveOptions,
  SendOptions,
  StepOptions,
  WaitForOptions,
} from "./step_types.ts";
import { WaitCalls } from "./wait_calls.ts";
import * as waits from "./waits.ts";
import type { StandardSchema } from "../queues/standard_schema.ts";
import { problemOfStepName } from "../../protocol/jobs/job_steps.ts";

/** What the rest of the library may attach to a run. */
export type RunHooks = Pick<RunSetup, "trace" | "prepareTopics" | "readChild">;

/** The state of a run, and the classes that work on it. */
interface RunParts {
  readonly state: RunState;
  readonly steps: StepCalls;
  readonly waits: WaitCalls;
  readonly ending: RunEnding;
  readonly waived: string[];
}

export class JobSteps {
  private readonly setup: RunSetup;
  /** It is null while the job has stored nothing and its handler has called nothing. */
  private built: RunParts | null = null;
  private cursorCalls: CursorCalls | null = null;
  private isDoneWithoutCalls = false;
  private input: StandardSchema<unknown, unknown> | undefined;
  private callCount = 0;

  /**
   * `delivered` is the JSON text of the steps that have ended. `largeValues` has the JSON text of the
   * values that it omits, by the names of their steps.
   */
  constructor(host: StepHost, delivered: string, largeValues?: ReadonlyMap<string, string>) {
    const { job, versioned, isInWait } = host;
    this.setup = new RunSetup(host);
    if (delivered !== "[]" || isInWait || versioned.openWaits.length) {
      const steps = stepsOf(host, delivered, largeValues);
      const replayed = steps.filter(({ kind }) => kind !== "cursor").length;
      job.ownLog.beginReplay(replayed, isInWait ?? false);
      this.built = this.build(steps);
    }
    job.onInterrupted = () => this.setup.builtAdvice?.stop();
    job.reasonToHold = (error, isFatal) => this.parts.ending.reasonToHold(error, isFatal);
  }

  private get parts(): RunParts {
    return this.built ??= this.build([]);
  }

  private get cursors(): CursorCalls {
    return this.cursorCalls ??= new CursorCalls(this.parts.state);
  }

  private build(delivered: readonly DeliveredStep[]): RunParts {
    const state = new RunState(this.setup, delivered);
    const ending = new RunEnding(state);
    if (this.isDoneWithoutCalls) ending.noteDoneWithoutCalls();
    const steps = new StepCalls(state);
    return { state, steps, waits: new WaitCalls(state, steps), ending, waived: [] };
  }

  get version(): number {
    return this.setup.host.versioned.version;
  }

  get restarts(): number {
    return this.setup.host.versioned.restarts;
  }

  /** The names that the handler has used so far, for the report of a replay. */
  get usage(): Record<"called" | "waived" | "cursorsOutsideSteps", readonly string[]> {
    const { state: { names: { called } }, waived } = this.parts;
    return { called, waived, cursorsOutsideSteps: [...this.cursors.outsideSteps] };
  }

  /** Resolves when the handler has received every stored result that it has asked for. */
  endOfReplay(): Promise<void> {
    return this.parts.state.order.turnOf(Infinity);
  }

  get hooks(): RunHooks {
    return this.setup;
  }

  /** Is called before the handler runs, with what its program has declared. */
  declare(advice: QueueAdvice, input?: StandardSchema<unknown, unknown>): void {
    this.input = input;
    this.setup.queueAdvice = advice;
  }

  /** Whether the job would forget the effect of a step if the attempt ended now. */
  get mayHaveUnstoredEffects(): boolean {
    const { built } = this;
    return built !== null && (built.steps.hasLostValue || built.state.scopes.hasUnstoredSteps);
  }

  /** Whether the handler has called a step, a save or a wait, which an ended delivery refuses. */
  get hasCalls(): boolean {
    return this.callCount > 0;
  }

  /** Reads a cursor of the library itself, which affects neither logs nor messages. */
  ownCursor(name: string): unknown {
    return this.parts.state.names.claim("read cursor", name, "cursor")?.value;
  }

  /** Stores the JSON text of such a cursor, before the handler runs. */
  async saveOwnCursor(name: string, value: string): Promise<void> {
    const { state } = this.parts;
    await state.store(state.saveOf(name, value));
  }

  /** The messages to send if this attempt completes the job. */
  get messages(): readonly SentMessage[] {
    const { messages } = this.setup.scope;
    return this.built?.state.traced(messages) ?? messages;
  }

  /** Runs a handler, and settles once it has nothing left to start, so that no step runs twice. */
  run(handler: () => unknown): Promise<unknown> {
    const { setup } = this;
    if (setup.queueAdvice.hasBlockedStep) {
      setup.advice.watchForStall(() => this.built?.state.order.isBusy ? null : this.callCount);
    }
    return new Promise<Ending>((resolve) => {
      setup.endRun = resolve;
      void setup.scope.run(() => this.callHandler(handler));
    }).then((ending) => this.finish(ending));
  }

  private async callHandler(handler: () => unknown): Promise<void> {
    try {
      const output = await this.setup.followed(handler());
      if (this.built === null) this.setup.endRun!({ output });
      else this.built.ending.noteReturn(output);
    } catch (error) {
      this.parts.ending.noteThrow(error);
    }
  }

  private finish(ending: Ending): unknown {
    const { builtAdvice, host: { job } } = this.setup;
    builtAdvice?.stopWatchingHandler();
    if (this.built !== null || "error" in ending || job.endReason !== null) {
      return this.parts.ending.finish(ending);
    }
    this.isDoneWithoutCalls = true;
    return ending.output;
  }

  requeue(requeue: Requeue): Promise<unknown> {
    if (this.parts.state.scopes.caller.hasTimedOut) return Promise.resolve({});
    return this.parts.ending.requeue(requeue);
  }

  /**
   * Returns the promise of a wait or a save. Its error cannot be stored, so the job is retried
   * instead of compensating for a call that may succeed in the next run.
   */
  called<Value>(name: string, result: Promise<Value>): Promise<Value> {
    const { state } = this.parts;
    if (!state.setsFailureAside) return this.watched(name, result);
    const retry = (thrown: unknown) =>
      state.mistake === null ? state.endRunAt(name, thrown, null) : Promise.reject(thrown);
    return this.watched(name, result.catch(retry));
  }

  step(name: string, run: StepFunction, options?: StepOptions): Promise<unknown> {
    const { steps, waits } = this.parts;
    const race = new RaceWatch(waits.noteConsumerOfStep);
    let result;
    try {
      result = steps.step(name, run, options, race);
    } catch (thrown) {
      result = Promise.reject(thrown);
    }
    return this.watched(name, result, race);
  }

  waive(name: string): boolean {
    const { state } = this.parts;
    state.checked(() => {
      const problem = problemOfStepName(name);
      if (problem !== null) throw invalidCall("waive step", name, problem);
    });
    this.parts.waived.push(name);
    state.uncalled.noteCall(name);
    state.sent.waive(name);
    return state.names.has(name) || state.version.kindOfOpenWait(name) !== undefined;
  }

  restart(next: unknown): Promise<never> {
    return this.parts.waits.restart(next, this.input);
  }

  save(name: string, value: unknown, options: SaveOptions<Destination> = {}): Promise<void> {
    return this.cursors.save(name, value, options);
  }

  saved(name: string): unknown {
    return this.cursors.saved(name);
  }

  send(topic: Destination, value: unknown, options: SendOptions): void {
    this.parts.steps.send(topic, value, options);
  }

  async sleep(name: string, durationMs: number): Promise<void> {
    await this.parts.waits.wait(name, "sleep", () => waits.sleepFields(durationMs));
  }

  async sleepUntil(name: string, time: Date | number): Promise<void> {
    await this.parts.waits.wait(name, "sleep", () => waits.sleepUntilFields(name, time));
  }

  async waitFor(name: string, options: WaitForOptions): Promise<ReceivedSignal | null> {
    const answer = await this.parts.waits.wait(
      name,
      "signal",
      () => waits.signalFields(name, options),
    );
    const signal = answer as ReceivedSignal | null;
    return signal && { name: signal.name, value: signal.value };
  }

  children(
    name: string,
    children: readonly ChildJob[],
    options: ChildrenOptions = {},
  ): Promise<ChildOutcome[]> {
    return this.parts.waits.children(name, children, options);
  }

  /** Returns the promise of a call in the form that the handler may await later, or never. */
  private watched<Value>(
    name: string,
    result: Promise<Value>,
    race = new RaceWatch(),
  ): Promise<Value> {
    const { state } = this.parts;
    race.callNumber = this.callCount += 1;
    if (state.openWait?.name === name && state.openWait.race === null) {
      state.openWait.race = race;
      race.onRace(() => this.parts.waits.reportRace(name));
    }
    return race.watched(result, () => {
      state.races.noteResult();
      this.parts.ending.reportIfRequested();
    }, (error) => {
      state.races.noteResult();
      const isLate = state.hasHandlerEnded || state.requested !== null;
      if (isLate || state.host.job.endReason !== null) tolerateUnhandled(error);
      if (error instanceof StepError && state.openWait) state.openWait.followsFailure = true;
      if (error instanceof StepError && error.step === name) state.names.noteFailure(name);
      state.failed.noteRejection({ name, race, thrown: error, callCount: this.callCount });
      this.parts.ending.reportIfRequested();
    });
  }
}

function stepsOf(
  { values }: StepHost,
  delivered: string,
  largeValues?: ReadonlyMap<string, string>,
): DeliveredStep[] {
  const listed = parsedJson(delivered, values) as DeliveredStep[];
  return largeValues === undefined ? listed : listed.map((step) => {
    const text = largeValues.get(step.name);
    return text === undefined ? step : { ...step, value: parsedJson(text, values) };
  });
}
