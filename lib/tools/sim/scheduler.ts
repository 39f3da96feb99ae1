/**
 * Virtual time: a queue of events, run one after the other in the order of their times, and of
 * their scheduling where the times are equal. Nothing ever waits for the machine's clock.
 *
 * Production code also waits by promises. After each event the scheduler lets a fixed number of
 * microtask turns pass, so that chains of `await` which the event set off come to their end before
 * the next event. The number is fixed because the microtask queue cannot be looked into; a longer
 * chain goes on beside the next event, at the same place in every run of the seed.
 */

import { assert } from "../../base/assert.ts";
import type { Timer } from "../../base/clock.ts";
import { Heap } from "../../base/heap.ts";
import { TraceHash } from "./trace.ts";

/** Longest chain of awaits that ends within its event, unless a simulation asks for another. */
const MICROTASK_TURNS = 16;

interface SimEvent extends Timer {
  readonly atMs: number;
  /** Number of the event in the order of scheduling. */
  readonly order: number;
  readonly label: string;
  /** More text for the trace; it is not part of the trace hash. */
  readonly details: (() => string) | undefined;
  run: (() => void) | null;
}

export class Scheduler {
  readonly trace = new TraceHash();
  private readonly heap = new Heap(compare);
  private readonly hooks: (() => void)[] = [];
  /** Called with every event before it runs and with every note, for a trace that people read. */
  onEvent: ((atMs: number, label: string) => void) | null = null;
  private currentMs = 0;
  private nextOrder = 0;
  private stepCount = 0;

  /** `microtaskTurns`: the longest chain of awaits that ends within its event. */
  constructor(private readonly microtaskTurns: number = MICROTASK_TURNS) {}

  /** Virtual milliseconds since the simulation began. */
  get nowMs(): number {
    return this.currentMs;
  }

  /** Events run so far. */
  get steps(): number {
    return this.stepCount;
  }

  /** Whether a trace is written for people. */
  get traced(): boolean {
    return this.onEvent !== null;
  }

  /** Adds a line to the trace that people read; the trace hash does not see it. */
  note(text: string): void {
    this.onEvent?.(this.currentMs, text);
  }

  /**
   * Runs `run` after `delayMs`; the label goes into the trace, and into the trace that people read
   * `details` as well.
   */
  after(delayMs: number, label: string, run: () => void, details?: () => string): Timer {
    return this.at(this.currentMs + Math.max(0, delayMs), label, run, details);
  }

  /** Runs `run` at a moment, which may not lie in the past. */
  at(atMs: number, label: string, run: () => void, details?: () => string): Timer {
    assert(atMs >= this.currentMs, `event ${label} lies in the past`);
    const event: SimEvent = {
      // Rounded up to a microsecond, so that no timer ever fires early.
      atMs: Math.ceil(atMs * 1000 - 1e-3) / 1000,
      order: this.nextOrder++,
      label,
      details,
      run,
      cancel: () => {
        event.run = null;
      },
    };
    this.heap.push(event);
    return event;
  }

  /** Calls `hook` after every step, its microtasks included; what it throws ends the run. */
  afterEachStep(hook: () => void): void {
    this.hooks.push(hook);
  }

  /**
   * Runs all events up to `untilMs` and moves time there, or stops after the step that makes
   * `done` true. Returns whether `done` became true. Rejects with whatever an event throws.
   */
  async runUntil(untilMs: number, done: () => boolean = () => false): Promise<boolean> {
    if (done()) return true;
    for (;;) {
      const event = this.heap.peek();
      if (event === undefined || event.atMs > untilMs) break;
      this.heap.pop();
      if (event.run === null) continue;
      this.currentMs = Math.max(this.currentMs, event.atMs);
      this.stepCount += 1;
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

function compare(left: SimEvent, right: SimEvent): number {
  return left.atMs - right.atMs || left.order - right.order;
}
