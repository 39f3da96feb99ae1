/**
 * This module controls one run in the lab. In this module, a session is such a run, which advances
 * event by event and accepts actions. Its plan is the data that determines the run (see
 * `run_plan.ts`). To go back in time, the same plan is replayed up to the earlier moment.
 */

import { Prng } from "../../../base/prng.ts";
import { type Failure, failureOf } from "../../../verify/failure/failure.ts";
import { act, type ActionTarget } from "./actions.ts";
import { LabClient } from "./client.ts";
import { Director, Scene } from "./director.ts";
import { LESSONS } from "./lessons.ts";
import { MISTAKES } from "./mistakes.ts";
import { Observer } from "./observer.ts";
import type { RunPlan, TimedAction } from "./run_plan.ts";
import { FLIGHT_MS, newSimulation } from "./simulation.ts";
import { SteppedScheduler } from "./stepped_scheduler.ts";
import { violationOf, withServerNames } from "../../../verify/failure/violation.ts";

/** The result of a run that has ended. */
export interface RunResult {
  /** The failure, or null if the run passed. */
  readonly failure: Failure | null;
  /** The Raft group that failed. It is null if none did, or if the failure concerns all groups. */
  readonly group: string | null;
}

/** The maximum number of events that run before control returns to the caller. */
const MAX_EVENTS_PER_SLICE = 2_000;
/** A running node sends something within an election timeout, which is at most two seconds. */
const MAX_SILENCE_MS = 5_000;

export class Session {
  readonly scheduler = new SteppedScheduler();
  readonly target: ActionTarget;
  readonly observer: Observer;
  ending: RunResult | null = null;
  /** The actions of the plan and of the user that have been performed so far, in order. */
  readonly performedActions: TimedAction[] = [];
  /** The actions of the plan that have not been performed yet. */
  readonly pendingActions: TimedAction[];
  private readonly director: Director | null;

  constructor(readonly plan: RunPlan) {
    const { scheduler } = this;
    const simulation = newSimulation(plan, scheduler);
    const { cluster, operator } = simulation;
    this.observer = new Observer(() => scheduler.nowMs, FLIGHT_MS[1]);
    const { observer } = this;
    cluster.network.onTransmit = (message) => observer.recordMessage(message);
    const mistake = plan.mistake === null ? undefined : MISTAKES[plan.mistake];
    for (const { oracle } of cluster.groups) {
      oracle.onReplicaInstrumented = (replica) => {
        const { id } = replica.status();
        const node = cluster.nodes.find((node) => node.id === id)!;
        observer.observe(replica, node.name);
        mistake?.patchReplica?.(replica);
      };
    }
    const client = new LabClient(cluster, plan.system, observer, new Prng(plan.seed ^ 0xc11e47));
    this.target = { cluster, operator, client, observer };
    this.pendingActions = [...plan.actions];
    const scene = new Scene(cluster, observer);
    this.director = plan.lesson === null ? null : new Director(LESSONS[plan.lesson], scene);
    simulation.run().then(() => this.end({ failure: null, group: null }), (thrown) => {
      this.end(this.resultOfFailure(thrown));
    });
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  /** The index of the lesson's current chapter, or -1 if there is no lesson. */
  get chapter(): number {
    return this.director?.chapter ?? -1;
  }

  /** The state that the lesson refers to, or null if there is no lesson. */
  get scene(): Scene | null {
    return this.director?.scene ?? null;
  }

  /** A 16-digit hash of everything that has happened. Identical runs have the same hash. */
  get traceHash(): string {
    return this.scheduler.trace.digest();
  }

  /**
   * Advances to `untilMs`, or until `stop` returns true after an event. Returns false if the method
   * stopped early to return control, in which case the caller must call it again.
   */
  async advance(untilMs: number, stop?: () => boolean): Promise<boolean> {
    const firstStep = this.scheduler.steps;
    for (;;) {
      if (this.ending !== null) return true;
      const next = this.pendingActions[0];
      const limitMs = Math.min(untilMs, next?.atMs ?? Infinity);
      const events = MAX_EVENTS_PER_SLICE - (this.scheduler.steps - firstStep);
      if (events <= 0) return false;
      const { director } = this;
      const isDue = () => director?.isDue === true || stop?.() === true;
      await this.scheduler.allow({ untilMs: limitMs, events, stop: isDue });
      if (director?.isDue === true) {
        await this.fireCue(director);
        if (stop?.() !== true) continue;
      }
      if (stop?.() === true) return true;
      if (this.scheduler.steps - firstStep >= MAX_EVENTS_PER_SLICE) return false;
      if (next === undefined || next.atMs > untilMs) return true;
      this.pendingActions.shift();
      await this.perform(next);
    }
  }

  /** Runs one event. */
  async step(): Promise<void> {
    const { steps } = this.scheduler;
    await this.advance(Infinity, () => this.scheduler.steps > steps);
  }

  /** Advances until a message is sent, and returns whether one was within {@link MAX_SILENCE_MS}. */
  async stepMessage(): Promise<boolean> {
    const { messages } = this.observer;
    const isSent = () => this.observer.messages > messages;
    const untilMs = this.nowMs + MAX_SILENCE_MS;
    while (!await this.advance(untilMs, isSent));
    return isSent();
  }

  /** Performs an action now, after all events that are due at the current time. */
  async act(text: string): Promise<void> {
    const atMs = this.nowMs;
    while (!await this.advance(atMs));
    await this.perform({ atMs, text });
  }

  private async fireCue(director: Director): Promise<void> {
    for (const text of director.fire(this.nowMs)) {
      act(this.target, text);
      await this.settle();
    }
  }

  private async perform(action: TimedAction): Promise<void> {
    this.performedActions.push(action);
    act(this.target, action.text);
    await this.settle();
  }

  private async settle(): Promise<void> {
    // Let the promises that the action triggered settle before the next event, as they do after any
    // event.
    for (let round = 0; round < SETTLE_MICROTASKS; round += 1) await undefined;
  }

  /** Converts an error to a {@link RunResult}, and replaces its replica ids with node names. */
  private resultOfFailure(thrown: unknown): RunResult {
    const errorMessage = thrown instanceof Error ? thrown.message : String(thrown);
    const { observer, target: { cluster } } = this;
    const [, group = null, text] = /^(?:group (\w+): )?([^]*)$/.exec(errorMessage)!;
    const withNodeNames = text.replace(/\b[0-9a-f]{16}\b/g, observer.nameOf);
    const down = cluster.nodes.filter(({ running }) => !running).map(({ name }) => name);
    const groupName = group ?? cluster.groups[0].name;
    const recording = observer.record.recording(
      groupName,
      withNodeNames,
      cluster.nodes.length,
      down,
    );
    const observed = violationOf(thrown);
    const violation = observed && withServerNames(observed, observer.nameOf);
    return { failure: failureOf({ ...recording, violation }), group };
  }

  private end(ending: RunResult): void {
    this.ending = ending;
    const { failure, group } = ending;
    if (failure !== null) this.observer.addEvent("broken", failure.sentence, null, group);
    this.scheduler.end();
  }
}

const SETTLE_MICROTASKS = 24;
