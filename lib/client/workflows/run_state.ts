/**
 * This module holds what the calls of one run share. It starts and stores their work, and finds out
 * when the run is idle. DESIGN.md in this folder states the rules.
 */

import { TrilogError } from "../../base/errors.ts";
import { printable, visible } from "../../base/text/visible.ts";
import type { SentMessage } from "../../protocol/jobs/job_messages.ts";
import { SENT_CURSOR } from "../../protocol/jobs/library_entries.ts";
import type { AttemptTrace } from "../tracing/attempt_trace.ts";
import type { Requeue } from "../workers/job.ts";
import type { ChildError } from "./child_error.ts";
import { DeferredFailures, FAILURES_CURSOR } from "./deferred_failures.ts";
import { type FailedStep, FailedSteps, stepErrorOf } from "./failed_steps.ts";
import { CODES_CURSOR, FailureCodes } from "./failure_codes.ts";
import { Interruptions } from "./interruptions.ts";
import { MessageList } from "./message_list.ts";
import { MessageScopes } from "./message_scopes.ts";
import { RaceWatch } from "./race_watch.ts";
import type { RunSetup } from "./run_setup.ts";
import { SentMessages } from "./sent_messages.ts";
import type { StepAdvice } from "./step_advice.ts";
import type { StepFailure } from "./step_error.ts";
import type { StepHost } from "./step_host.ts";
import { type DeliveredStep, type EndedStep, StepNames } from "./step_names.ts";
import { StepOrder } from "./step_order.ts";
import { type Call, never, patiently, requestOf, resultOf } from "./step_requests.ts";
import { TimerRaces } from "./timer_races.ts";
import { UncalledSteps } from "./uncalled_steps.ts";
import { RunVersion } from "./run_version.ts";

/** A wait that the handler has called, and that has no answer yet. */
export interface OpenWait {
  readonly name: string;
  race: RaceWatch | null;
  /** Whether the handler has received a `StepError` since the call, and so may no longer need it. */
  followsFailure: boolean;
}

/** A step or a save that is running. `race` is null while its value is being stored. */
export interface Task {
  race: RaceWatch | null;
}

/** How long a run waits for a step whose value its handler no longer needs. */
const LOSER_PATIENCE_MS = 5_000;
/** The same for a step that a timer seems to have beaten, but which may be needed after all. */
const SUSPECTED_LOSER_PATIENCE_MS = 30_000;

export function endedError(): TrilogError {
  return new TrilogError("fenced", "Cannot continue the job: its attempt has ended");
}

export class RunState {
  readonly host: StepHost;
  readonly names: StepNames;
  readonly order: StepOrder<Task>;
  readonly interruptions: Interruptions;
  readonly failed: FailedSteps;
  readonly uncalled: UncalledSteps;
  readonly version: RunVersion;
  readonly races: TimerRaces;
  readonly scopes: MessageScopes;
  openWait: OpenWait | null = null;
  /** The wait that has been sent. It resolves with whether it has suspended the job. */
  sentWait: Promise<boolean> | null = null;
  isSuspended = false;
  phase: "running" | "returned" | "failed" = "running";
  /** Whether the run is over, so that it starts and stores nothing more. */
  isOver = false;
  hasStepFailed = false;
  /** The first mistake of usage. If a step may have made it, no running step can be trusted. */
  mistake: { readonly error: Error; readonly mayBeInStep: boolean } | null = null;
  /** The retry or release that the handler has asked for. It waits for the running steps. */
  requested: Requeue | null = null;
  /** The error for the failed children at which the handler has not looked yet. */
  childError: ChildError | null = null;
  /** The error of the last failed children whose result the handler has read. */
  missingResult: ChildError | null = null;
  private readonly codes: FailureCodes;
  private sentMessages: SentMessages | null = null;
  private saveCount = 0;
  private isAwaitingIdle = false;

  constructor(readonly setup: RunSetup, steps: readonly DeliveredStep[]) {
    const host = this.host = setup.host;
    this.scopes = new MessageScopes(setup.scope);
    this.names = new StepNames(steps);
    this.order = new StepOrder(host.clock, steps.length);
    this.interruptions = new Interruptions(host.clock, host.interruptedAfter ?? null);
    this.races = new TimerRaces(host.clock);
    // A job that dies still updates these cursors, although its run is over.
    const save = (name: string, text: string) => this.write(this.saveOf(name, text), []);
    this.codes = new FailureCodes(this.names.valueOfCursor(CODES_CURSOR), save);
    const deferred = new DeferredFailures(this.names.valueOfCursor(FAILURES_CURSOR), save);
    this.failed = new FailedSteps(
      deferred,
      this.codes,
      (name, error) => this.storeFailure(name, error),
    );
    const ofEarlierRuns = steps.filter(({ name }) => !host.givenSteps?.has(name));
    this.uncalled = new UncalledSteps(host, ofEarlierRuns);
    this.version = new RunVersion(host, this.uncalled);
  }

  get trace(): AttemptTrace | null {
    return this.setup.trace;
  }

  get advice(): StepAdvice {
    return this.setup.advice;
  }

  get sent(): SentMessages {
    const { scopes, names } = this;
    return this.sentMessages ??= new SentMessages(scopes.attempt, names.valueOfCursor(SENT_CURSOR));
  }

  get hasHandlerEnded(): boolean {
    return this.phase !== "running" || this.mistake !== null;
  }

  /** Whether the calling code is outside the handler's steps. */
  get setsFailureAside(): boolean {
    const { place, hasTimedOut } = this.scopes.caller;
    return place !== "step" && !hasTimedOut;
  }

  /** Runs a check of the handler's call. What it refuses fails the attempt, even if it is caught. */
  checked<Value>(check: () => Value): Value {
    try {
      return check();
    } catch (error) {
      if (error instanceof TrilogError && error.code === "invalid_argument") {
        this.noteMistake(error);
      }
      throw error;
    }
  }

  /** Precedes a new call of the handler. */
  requireCheckedChildren(): void {
    if (this.childError === null) return;
    this.noteMistake(this.childError);
    throw this.childError;
  }

  noteMistake(error: Error): void {
    const mayBeInStep = this.scopes.caller.place !== "handler" ||
      this.mistake?.mayBeInStep === true;
    this.mistake = { error: this.mistake?.error ?? error, mayBeInStep };
    this.setup.endRun?.({ error });
    this.order.scheduleTurn();
  }

  replay({ name, position, value, error }: EndedStep): Promise<unknown> {
    this.host.job.ownLog.recordStoredCall();
    this.uncalled.noteCall(name);
    return this.order.turnOf(position).then(() => {
      this.host.job.ownLog.recordStoredResult();
      this.interruptions.noteResult(position);
      if (!error) return value;
      const code = this.codes.get(name);
      throw stepErrorOf(name, { ...error, code, mayHaveSucceeded: error.may_have_succeeded });
    });
  }

  /**
   * Begins a new call, at once unless it may be the reaction to a timer that has beaten a step. A
   * caller without a context may be inside that step, which would then wait for itself.
   */
  afterRaces<Value>(call: () => Promise<Value>): Promise<Value> {
    if (!this.races.noteCall() || this.scopes.caller.place !== "handler") return call();
    this.advice.watchSlowSteps(() => this.scopes.runningStepNames);
    return this.races.after(() => {
      if (!this.isAwaitingIdle) this.advice.stopWatchingSteps();
      return call();
    });
  }

  /** Begins a new call once the handler has called the stored entries that its job requires. */
  afterReplay<Value>(call: () => Promise<Value>): Promise<Value> {
    if (!this.uncalled.holdsCallsBack) return call();
    const endOfReplay = () => this.order.turnOf(Infinity);
    return this.uncalled.hold(endOfReplay, () => void this.reactToFailures()).then(call);
  }

  /** Starts something that must be stored before the job is suspended or its attempt ends. */
  start<Value>(name: string, task: Task, run: () => Promise<Value>): Promise<Value> {
    if (this.sentWait !== null) return this.startAfterWait(name, task, run);
    const hasEnded = this.host.job.endReason !== null || this.mistake !== null || this.isOver;
    // Only a step that is still to be stored may make further calls.
    if (hasEnded || this.scopes.hasCallerGivenUp) return this.refuseStart();
    const storing = this.failed.store();
    return this.order.run(task, storing === null ? run : () => storing.then(run));
  }

  private async startAfterWait<Value>(
    name: string,
    task: Task,
    run: () => Promise<Value>,
  ): Promise<Value> {
    while (this.sentWait !== null) {
      if (!await this.sentWait) continue;
      this.warn(
        `was suspended before it called step ${visible(name)}, so that step will run only ` +
          "after the wait. In code that runs in parallel with a wait, await only steps, and move " +
          "other slow work into a step",
      );
      return never();
    }
    return await this.start(name, task, run);
  }

  private async refuseStart(): Promise<never> {
    // A loop that catches the errors of an ended attempt would otherwise block the event loop.
    if (this.host.job.endReason !== null) await this.order.turnOf(Infinity);
    if (this.mistake !== null) throw this.mistake.error;
    this.requireAttempt();
    await this.nextTurn();
    throw endedError();
  }

  nextTurn(): Promise<void> {
    return new Promise((resolve) => this.host.clock.nextTurn(resolve));
  }

  /** Ends the run for a step that needs a retry, and otherwise throws its failures. */
  async idle(): Promise<void> {
    this.isAwaitingIdle = true;
    do {
      this.advice.stopWatchingSteps();
      await this.order.idle(
        (task) => this.patienceMsOf(task),
        () => this.advice.watchSlowSteps(() => this.scopes.runningStepNames),
      );
    } while (this.throwNextFailure());
    this.advice.stopWatchingSteps();
    this.isAwaitingIdle = false;
    const step = this.failed.toRepeat;
    if (this.hasHandlerEnded || (step === null && !this.uncalled.isOverdue)) return;
    this.phase = "failed";
    this.setup.endRun?.(
      step === null ? { error: this.uncalled.refuse() } : { error: step.thrown, step },
    );
  }

  private throwNextFailure(): boolean {
    const mayGoOn = !this.hasHandlerEnded && this.requested === null &&
      this.host.job.endReason === null;
    if (!mayGoOn || !this.failed.throwNext()) return false;
    this.interruptions.noteResult();
    return true;
  }

  private patienceMsOf({ race }: Task): number {
    if (this.mistake?.mayBeInStep) return 0;
    if (race === null) return Infinity;
    const hasReturned = this.phase === "returned";
    if (hasReturned && !race.isLeftInRace) return Infinity;
    if (hasReturned && !race.hasLost) this.advice.timerInRace();
    if (hasReturned || race.hasLost) return LOSER_PATIENCE_MS;
    const mayHaveTimedOut = this.phase === "failed" && !this.hasStepFailed && race.isWrapped;
    if (!race.isRacing && !mayHaveTimedOut) return Infinity;
    // The step's timer may not have fired, and its effect must not follow a compensation. A
    // handler that has reached a wait may have passed both the timer and the failure.
    const holdsFailureBack = this.phase === "running" && this.openWait === null &&
      this.failed.wouldThrowBeside(race);
    return holdsFailureBack ? Infinity : SUSPECTED_LOSER_PATIENCE_MS;
  }

  /** Returns the promise of a call that has failed. */
  setAside(step: FailedStep): Promise<never> {
    step.race.onUse(() => void this.reactToFailures());
    void this.reactToFailures();
    return this.failed.add(step);
  }

  /** Ends the run once it is idle, for a call whose error is never thrown. */
  endRunAt(name: string, thrown: unknown, requeue: Requeue | null): Promise<never> {
    const [race, isOwnRelease] = [new RaceWatch(), requeue !== null];
    const step = { name, race, thrown, requeue, isOwnRelease };
    return this.setAside({ ...step, isFinal: false, mayHaveSucceeded: false });
  }

  /** Ends the run once it is idle, without counting its attempt. */
  releaseAt(name: string): Promise<never> {
    return this.endRunAt(name, endedError(), this.host.job.requeueOf("release", {}));
  }

  private async reactToFailures(): Promise<void> {
    while (this.sentWait !== null) if (await this.sentWait) return;
    if (!this.isAwaitingIdle && !this.hasHandlerEnded) await this.idle();
  }

  requireAttempt(): void {
    const reason = this.host.job.endReason;
    if (reason !== null) throw reason;
    if (this.isOver) throw endedError();
  }

  async prepare(list: MessageList): Promise<void> {
    await list.validate();
    await patiently(this.host, () => this.setup.prepareTopics?.(list, this.host.job.attempt > 1));
  }

  /** Returns the call that saves a cursor's JSON text after all earlier saves. */
  saveOf(name: string, value: string | null): Call {
    return { kind: "cursor", name, value, sequence: ++this.saveCount };
  }

  /** Returns the stored value, which is an earlier one if the step was stored before. */
  async store(call: Call, list: MessageList = new MessageList()): Promise<unknown> {
    if (list.messages.length > 0) await this.prepare(list);
    while (this.sentWait !== null) if (await this.sentWait) return never();
    if (this.mistake?.mayBeInStep) throw this.mistake.error;
    this.requireAttempt();
    return await this.write(call, this.traced(list.messages));
  }

  private write(call: Call, messages: readonly SentMessage[]): Promise<unknown> {
    const request = requestOf(call);
    request.messages = messages;
    request.restartsTimeout = true;
    return this.version.send(request, resultOf);
  }

  private async storeFailure(name: string, { code: _, ...error }: StepFailure): Promise<void> {
    await this.store({ kind: "step", name, error });
    const reason = printable(`${error.name}: ${error.message}`);
    this.warn(
      `continues after the failure of step ${visible(name)}, which will not be retried: ` +
        `${reason}`,
    );
  }

  traced(messages: readonly SentMessage[]): readonly SentMessage[] {
    return this.trace?.withContexts(messages) ?? messages;
  }

  warn(predicate: string): void {
    this.host.warn(`Job ${this.host.job.address} ${predicate}`);
  }
}
