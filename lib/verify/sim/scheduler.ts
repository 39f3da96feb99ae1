/**
 * This module implements virtual time as a queue of events. Events run one at a time, ordered by
 * their time and then by the order in which they were scheduled. Nothing waits for the real clock.
 *
 * Production code also waits on promises. After each event, the scheduler runs a fixed number of
 * microtask rounds, so that the chains of `await` that the event started complete before the next
 * event. The number is fixed because the microtask queue cannot be inspected. A longer chain
 * continues during the next event, at the same point in every run of the seed.
 */

import { assert, enableStrictChecks } from "../../base/assert.ts";
import type { Timer } from "../../base/time/clock.ts";
import { EventQueue } from "./event_queue.ts";
import { TraceHash } from "./trace.ts";

/** The default length of the longest chain of awaits that completes within one event. */
const MICROTASK_TURNS = 16;
/** More events at one instant mean an endless loop, which no deadline in virtual time would end. */
const MAX_STEPS_PER_INSTANT = 1_000_000;

interface SimEvent extends Timer {
  readonly atMs: number;
  /** The sequence number that the event got when it was scheduled. */
  readonly order: number;
  readonly label: string;
  /** Returns additional text for the trace, which is not part of the trace hash. */
  readonly details: (() => string) | undefined;
  run: (() => void) | null;
}

export class Scheduler {
  readonly trace = new TraceHash();
  private readonly events = new EventQueue<SimEvent>();
  private readonly hooks: (() => void)[] = [];
  /**
   * Called before every event and for every additional line of the human-readable trace, to write
   * that trace.
   */
  onEvent: ((atMs: number, label: string) => void) | null = null;
  private currentMs = 0;
  private nextOrder = 0;
  private stepCount = 0;
  /** The number of events that had run when an event last advanced the time. */
  private stepsBeforeInstant = 0;

  /**
   * `microtaskTurns` is the length of the longest chain of awaits that completes within one event.
   */
  constructor(private readonly microtaskTurns: number = MICROTASK_TURNS) {
    // Every simulation and every test on virtual time has a scheduler, so none can omit the checks.
    enableStrictChecks();
  }

  /** The virtual milliseconds since the simulation began. */
  get nowMs(): number {
    return this.currentMs;
  }

  /** The number of events that have run. */
  get steps(): number {
    return this.stepCount;
  }

  /** Whether a human-readable trace is being written. */
  get isTraced(): boolean {
    return this.onEvent !== null;
  }

  /** Adds a line to the human-readable trace. It does not affect the trace hash. */
  addTraceLine(text: string): void {
    this.onEvent?.(this.currentMs, text);
  }

  /**
   * Schedules `run` after `delayMs`. The label is part of the trace hash, and `details` appears
   * only in the human-readable trace.
   */
  after(delayMs: number, label: string, run: () => void, details?: () => string): Timer {
    return this.at(this.currentMs + Math.max(0, delayMs), label, run, details);
  }

  /** Schedules `run` at a time, which must not be in the past. */
  at(atMs: number, label: string, run: () => void, details?: () => string): Timer {
    assert(atMs >= this.currentMs, `event ${label} lies in the past`);
    const event: SimEvent = {
      // The time is rounded up to a microsecond, so that no timer fires early.
      atMs: Math.ceil(atMs * 1000 - 1e-3) / 1000,
      order: this.nextOrder++,
      label,
      details,
      run,
      cancel: () => {
        event.run = null;
      },
    };
    this.events.push(event);
    return event;
  }

  /**
   * Advances the time without running an event, as if all machines were suspended while their clocks
   * kept running. The events that have become due then run at once, in their order.
   */
  skip(forMs: number): void {
    this.currentMs += forMs;
  }

  /** Calls `hook` after every step and its microtasks. If the hook throws, the run ends. */
  afterEachStep(hook: () => void): void {
    this.hooks.push(hook);
  }

  /**
   * Runs all events up to `untilMs` and advances the time to it, or stops after the step that makes
   * `done` true. Returns whether `done` became true. Rejects if an event throws.
   */
  async runUntil(untilMs: number, done: () => boolean = () => false): Promise<boolean> {
    if (done()) return true;
    for (;;) {
      const event = this.events.first;
      if (event === undefined || event.atMs > untilMs) break;
      this.events.removeFirst();
      if (event.run === null) continue;
      if (event.atMs > this.currentMs) {
        this.currentMs = event.atMs;
        this.stepsBeforeInstant = this.stepCount;
      }
      this.stepCount += 1;
      if (this.stepCount - this.stepsBeforeInstant > MAX_STEPS_PER_INSTANT) {
        throw new Error(
          `virtual time does not advance: the event "${event.label}" repeats for ever`,
        );
      }
      this.trace.number(this.currentMs);
      this.trace.text(event.label);
      this.onEvent?.(this.currentMs, textOf(event));
      event.run();
      for (let turn = 0; turn < this.microtaskTurns; turn += 1) await undefined;
      for (const hook of this.hooks) hook();
      if (done()) return true;
    }
    this.currentMs = Math.max(this.currentMs, untilMs);
    return false;
  }
}

function textOf({ label, details }: SimEvent): string {
  return details === undefined ? label : `${label} ${details()}`;
}
