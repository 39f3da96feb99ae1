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
import { RunState } from "./run_state.ts";
import { type QueueAdvice, StepAdvice } from "./step_advice.ts";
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
export type RunHooks = Pick<RunState, "trace" | "prepareTopics" | "onSuspended" | "advice">;

export class JobSteps {
  private readonly state: RunState;
  private readonly steps: StepCalls;
  private readonly cursors: CursorCalls;
  private readonly waits: WaitCalls;
  private readonly ending: RunEnding;
  private input: StandardSchema<unknown, unknown> | undefined;
  private readonly waived: string[] = [];
  private callCount = 0;

  /**
   * `delivered` is the JSON text of the steps that have ended. `largeValues` has the JSON text of the
   * values that it omits, by the names of their steps.
   */
  constructor(host: StepHost, delivered: string, largeValues?: ReadonlyMap<string, string>) {
    const listed = parsedJson(delivered, host.values) as DeliveredStep[];
    const steps = largeValues === undefined ? listed : listed.map((step) => {
      const text = largeValues.get(step.name);
      return text === undefined ? step : { ...step, value: parsedJson(text, host.values) };
    });
    const state = this.state = new RunState(host, steps);
    this.steps = new StepCalls(state);
    this.cursors = new CursorCalls(state);
    this.waits = new WaitCalls(state);
    this.ending = new RunEnding(state);
    const replayed = steps.filter(({ kind }) => kind !== "cursor").length;
    host.job.ownLog.beginReplay(replayed, host.isInWait ?? false);
    host.job.onInterrupted = () => {
      state.advice.stop();
      state.scopes.discard();
    };
    if (!state.version.isStrict) return;
    host.job.reasonToHold = (error, isFatal) => this.ending.reasonToHold(error, isFatal);
  }

  get version(): number {
    return this.state.host.versioned?.version ?? 0;
  }

  get restarts(): number {
    return this.state.host.versioned?.restarts ?? 0;
  }

  /** The names that the handler has used so far, for the report of a replay. */
  get usage(): Record<"called" | "waived" | "cursorsOutsideSteps", readonly string[]> {
    const { state: { names: { called } }, waived, cursors } = this;
    return { called, waived, cursorsOutsideSteps: [...cursors.outsideSteps] };
  }

  /** Resolves when the handler has received every stored result that it has asked for. */
  endOfReplay(): Promise<void> {
    return this.state.order.turnOf(Infinity);
  }

  get hooks(): RunHooks {
    return this.state;
  }

  /** Is called before the handler runs, with what its program has declared. */
  declare(
    isWorkflow: boolean,
    advice: QueueAdvice,
    input?: StandardSchema<unknown, unknown>,
  ): void {
    this.input = input;
    this.state.isWorkflow = isWorkflow;
    this.state.advice = new StepAdvice(this.state.host, advice);
  }

  /** Whether the job would forget the effect of a step if the attempt ended now. */
  get mayHaveUnstoredEffects(): boolean {
    return this.steps.hasLostValue || this.state.scopes.hasUnstoredSteps;
  }

  /** Reads a cursor of the library itself, which affects neither logs nor messages. */
  ownCursor(name: string): unknown {
    return this.state.names.claim("read cursor", name, "cursor")?.value;
  }

  /** Stores the JSON text of such a cursor, before the handler runs. */
  async saveOwnCursor(name: string, value: string): Promise<void> {
    await this.state.store(this.state.saveOf(name, value));
  }

  /** The messages to send if this attempt completes the job. */
  get messages(): readonly SentMessage[] {
    return this.state.traced(this.state.scopes.attempt.messages);
  }

  /** Runs a handler, and settles once it has nothing left to start, so that no step runs twice. */
  run(handler: () => unknown): Promise<unknown> {
    const { advice, order } = this.state;
    advice.watchForStall(() => order.isBusy ? null : this.callCount);
    return this.ending.run(handler);
  }

  requeue(requeue: Requeue): Promise<unknown> {
    if (this.state.scopes.caller.hasTimedOut) return Promise.resolve({});
    return this.ending.requeue(requeue);
  }

  /**
   * Returns the promise of a wait or a save. Its error cannot be stored, so a workflow is retried
   * instead of compensating for a call that may succeed in the next run.
   */
  called<Value>(name: string, result: Promise<Value>): Promise<Value> {
    const { state } = this;
    if (!state.setsFailureAside) return this.watched(name, result);
    const retry = (thrown: unknown) =>
      state.mistake === null ? state.endRunAt(name, thrown, null) : Promise.reject(thrown);
    return this.watched(name, result.catch(retry));
  }

  step(name: string, run: StepFunction, options?: StepOptions): Promise<unknown> {
    const race = new RaceWatch(this.waits.noteConsumerOfStep);
    return this.watched(name, this.steps.step(name, run, options, race), race);
  }

  waive(name: string): boolean {
    const { state } = this;
    state.checked(() => {
      state.version.require("waive a step");
      const problem = problemOfStepName(name);
      if (problem !== null) throw invalidCall("waive step", name, problem);
    });
    this.waived.push(name);
    state.uncalled.noteCall(name);
    return state.names.has(name) || state.version.kindOfOpenWait(name) !== undefined;
  }

  restart(next: unknown): Promise<never> {
    return this.waits.restart(next, this.input);
  }

  save(name: string, value: unknown, options: SaveOptions<Destination> = {}): Promise<void> {
    return this.cursors.save(name, value, options);
  }

  saved(name: string): unknown {
    return this.cursors.saved(name);
  }

  send(topic: Destination, value: unknown, options: SendOptions): void {
    this.steps.send(topic, value, options);
  }

  async sleep(name: string, durationMs: number): Promise<void> {
    await this.waits.wait(name, "sleep", () => waits.sleepFields(durationMs));
  }

  async sleepUntil(name: string, time: Date | number): Promise<void> {
    await this.waits.wait(name, "sleep", () => waits.sleepUntilFields(name, time));
  }

  async waitFor(name: string, options: WaitForOptions): Promise<ReceivedSignal | null> {
    const answer = await this.waits.wait(name, "signal", () => waits.signalFields(name, options));
    const signal = answer as ReceivedSignal | null;
    return signal && { name: signal.name, value: signal.value };
  }

  children(
    name: string,
    children: readonly ChildJob[],
    options: ChildrenOptions = {},
  ): Promise<ChildOutcome[]> {
    return this.waits.children(name, children, options);
  }

  /** Returns the promise of a call in the form that the handler may await later, or never. */
  private watched<Value>(
    name: string,
    result: Promise<Value>,
    race = new RaceWatch(),
  ): Promise<Value> {
    const { state } = this;
    const call = state.failures.begin(name, race, state.scopes.caller.place === "step");
    this.callCount += 1;
    if (state.openWait?.name === name && state.openWait.race === null) {
      state.openWait.race = race;
      if (state.isWorkflow) race.onRace(() => this.waits.reportRace(name));
    }
    void result.then(() => {
      state.races.noteResult();
      state.failures.noteValue();
    }, (error) => {
      state.races.noteResult();
      const isLate = state.hasHandlerEnded || state.requested !== null;
      if (isLate || state.host.job.endReason !== null) tolerateUnhandled(error);
      if (error instanceof StepError && state.openWait) state.openWait.followsFailure = true;
      if (error instanceof StepError && error.step === name) state.names.noteFailure(name);
      state.failures.noteError(call, error, isLate);
    }).then(() => this.ending.reportIfRequested());
    return race.watched(result);
  }
}
