/**
 * A run that can be watched: it goes on event by event, takes actions, and goes back by playing
 * the same plan again up to an earlier moment.
 */

import { Prng } from "../../../base/prng.ts";
import { type Failure, failureOf } from "../../failure/failure.ts";
import { act, type Stage } from "./actions.ts";
import { LabClient } from "./client.ts";
import { Director, Scene } from "./director.ts";
import { LESSONS } from "./lessons.ts";
import { MISTAKES } from "./mistakes.ts";
import { Observer } from "./observer.ts";
import type { RunPlan, TimedAction } from "./run_plan.ts";
import { FLIGHT_MS, newSimulation } from "./simulation.ts";
import { SteppedScheduler } from "./stepped_scheduler.ts";

/** How a run ended: nothing of it goes on. */
export interface Ending {
  /** Null: it ended well. */
  readonly failure: Failure | null;
  /** The group that broke; null: none, or it concerns all. */
  readonly group: string | null;
}

/** Events that run before the caller gets its turn. */
const SLICE_EVENTS = 2_000;

export class Session {
  readonly scheduler = new SteppedScheduler();
  readonly stage: Stage;
  readonly observer: Observer;
  ending: Ending | null = null;
  /** Actions so far, those of the plan first. */
  readonly done: TimedAction[] = [];
  /** Actions of the plan that are still to come. */
  readonly waiting: TimedAction[];
  private readonly director: Director | null;

  constructor(readonly plan: RunPlan) {
    const { scheduler } = this;
    const simulation = newSimulation(plan, scheduler);
    const { cluster, operator } = simulation;
    this.observer = new Observer(() => scheduler.nowMs, FLIGHT_MS[1]);
    const { observer } = this;
    cluster.network.onCarry = (carried) => observer.carried(carried);
    const mistake = plan.mistake === null ? undefined : MISTAKES[plan.mistake];
    for (const { oracle } of cluster.groups) {
      oracle.onFollow = (replica) => {
        const { id } = replica.status();
        const node = cluster.nodes.find((node) => node.id === id)!;
        observer.follow(replica, node.name);
        mistake?.make?.(replica);
      };
    }
    const client = new LabClient(cluster, plan.system, observer, new Prng(plan.seed ^ 0xc11e47));
    this.stage = { cluster, operator, client, observer };
    this.waiting = [...plan.actions];
    const scene = new Scene(cluster, observer);
    this.director = plan.lesson === null ? null : new Director(LESSONS[plan.lesson], scene);
    simulation.run().then(() => this.end({ failure: null, group: null }), (thrown) => {
      this.end(this.brokenBy(thrown instanceof Error ? thrown.message : String(thrown)));
    });
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  /** Position of the lesson's present chapter; -1 without a lesson. */
  get chapter(): number {
    return this.director?.chapter ?? -1;
  }

  /** What the lesson speaks of; null without a lesson. */
  get scene(): Scene | null {
    return this.director?.scene ?? null;
  }

  /** A hash of all that happened, 16 digits; equal runs have equal ones. */
  get traceHash(): string {
    return this.scheduler.trace.digest();
  }

  /**
   * Goes on to a moment, or until `stop` holds after an event. Returns false when it gave up its
   * turn before that; call it again.
   */
  async advance(untilMs: number, stop?: () => boolean): Promise<boolean> {
    const firstStep = this.scheduler.steps;
    for (;;) {
      if (this.ending !== null) return true;
      const next = this.waiting[0];
      const limitMs = Math.min(untilMs, next?.atMs ?? Infinity);
      const events = SLICE_EVENTS - (this.scheduler.steps - firstStep);
      if (events <= 0) return false;
      const { director } = this;
      const isDue = () => director?.isDue === true || stop?.() === true;
      await this.scheduler.allow({ untilMs: limitMs, events, stop: isDue });
      if (director?.isDue === true) {
        await this.direct(director);
        if (stop?.() !== true) continue;
      }
      if (stop?.() === true) return true;
      if (this.scheduler.steps - firstStep >= SLICE_EVENTS) return false;
      if (next === undefined || next.atMs > untilMs) return true;
      this.waiting.shift();
      await this.carryOut(next);
    }
  }

  /** Runs one event. */
  async step(): Promise<void> {
    const { steps } = this.scheduler;
    await this.advance(Infinity, () => this.scheduler.steps > steps);
  }

  /** Goes on until something was sent. */
  async stepMessage(): Promise<void> {
    const { messages } = this.observer;
    while (!await this.advance(Infinity, () => this.observer.messages > messages));
  }

  /** Does something now, after all that is due at this moment. */
  async act(text: string): Promise<void> {
    const atMs = this.nowMs;
    while (!await this.advance(atMs));
    await this.carryOut({ atMs, text });
  }

  private async direct(director: Director): Promise<void> {
    for (const text of director.take(this.nowMs)) {
      act(this.stage, text);
      await this.settle();
    }
  }

  private async carryOut(action: TimedAction): Promise<void> {
    this.done.push(action);
    act(this.stage, action.text);
    await this.settle();
  }

  private async settle(): Promise<void> {
    // What it set off by promises ends before the next event, as after any event.
    for (let turn = 0; turn < ACTION_TURNS; turn += 1) await undefined;
  }

  /** Replicas in what is said of them get the names of their nodes. */
  private brokenBy(said: string): Ending {
    const { observer, stage: { cluster } } = this;
    const [, group = null, text] = /^(?:group (\w+): )?([^]*)$/.exec(said)!;
    const named = text.replace(/\b[0-9a-f]{16}\b/g, observer.nameOf);
    const down = cluster.nodes.filter(({ running }) => !running).map(({ name }) => name);
    const shown = group ?? cluster.groups[0].name;
    const recording = observer.record.recording(shown, named, cluster.nodes.length, down);
    return { failure: failureOf(recording), group };
  }

  private end(ending: Ending): void {
    this.ending = ending;
    const { failure, group } = ending;
    if (failure !== null) this.observer.note("broken", failure.sentence, null, group);
    this.scheduler.end();
  }
}

const ACTION_TURNS = 24;
