/**
 * This module decides when a handler learns the result of a step, and when it has nothing left to
 * start. DESIGN.md in this folder gives the reasons.
 */

import type { Clock, Timer } from "../../base/time/clock.ts";

export type StepClock = Pick<Clock, "monotonicMs" | "wallMs" | "after" | "nextTurn">;

/** Lets the runs of one worker share each turn of the event loop, because a turn is costly. */
export function withSharedTurns(clock: Clock): StepClock {
  const waiting: (() => void)[] = [];
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    after: (delayMs, run) => clock.after(delayMs, run),
    nextTurn(run) {
      if (waiting.push(run) === 1) clock.nextTurn(() => waiting.splice(0).forEach((one) => one()));
    },
  };
}

interface IdleWaiter<Task> {
  readonly sinceMs: number;
  readonly patienceMsOf: (task: Task) => number;
  readonly onUnlimited: () => void;
  readonly resolve: () => void;
}

/** A `Task` describes a step or a save that is running. */
export class StepOrder<Task> {
  private readonly running = new Set<Task>();
  /** The results that the handler has asked for and not yet received, by their positions. */
  private readonly ready: { readonly position: number; readonly deliver: () => void }[] = [];
  private waiter: IdleWaiter<Task> | null = null;
  private timer: Timer | null = null;
  private isTurnScheduled = false;

  /** `nextPosition` is the number of steps that earlier runs have stored. */
  constructor(private readonly clock: StepClock, private nextPosition: number) {}

  get isBusy(): boolean {
    return this.running.size > 0 || this.ready.length > 0;
  }

  /** Resolves in a turn of its own, once no result with a lower position is waiting. */
  turnOf(position: number): Promise<void> {
    return new Promise((deliver) => this.enqueue(position, deliver));
  }

  /** Runs a task. Its value or its error follows all results that are known when it ends. */
  run<Value>(task: Task, work: () => Promise<Value>): Promise<Value> {
    this.running.add(task);
    return new Promise((resolve, reject) => {
      const fail = (error: unknown) => this.end(task, () => reject(error));
      try {
        work().then((value) => this.end(task, () => resolve(value)), fail);
      } catch (thrown) {
        fail(thrown);
      }
    });
  }

  private end(task: Task, deliver: () => void): void {
    this.running.delete(task);
    this.enqueue(this.nextPosition++, deliver);
  }

  private enqueue(position: number, deliver: () => void): void {
    const before = this.ready.findLastIndex((other) => other.position < position);
    this.ready.splice(before + 1, 0, { position, deliver });
    this.scheduleTurn();
  }

  /**
   * Resolves when the handler has nothing left to start: it has had a turn to react to every result,
   * and each running task has outlasted its patience. A later call takes the place of this one.
   * `onUnlimited` is called whenever it begins to wait for a task without a limit.
   */
  idle(patienceMsOf: (task: Task) => number, onUnlimited: () => void): Promise<void> {
    return new Promise((resolve) => {
      this.waiter = { sinceMs: this.clock.monotonicMs(), patienceMsOf, onUnlimited, resolve };
      this.scheduleTurn();
    });
  }

  /** Makes `idle` ask for the patience of the running tasks again. */
  scheduleTurn(): void {
    if (this.isTurnScheduled) return;
    this.isTurnScheduled = true;
    this.clock.nextTurn(() => this.takeTurn());
  }

  private takeTurn(): void {
    this.isTurnScheduled = false;
    this.timer?.cancel();
    const next = this.ready.shift();
    if (next !== undefined) {
      next.deliver();
      if (this.ready.length > 0 || this.waiter !== null) this.scheduleTurn();
    } else if (this.waiter !== null) this.checkIdle(this.waiter);
  }

  private checkIdle({ sinceMs, patienceMsOf, onUnlimited, resolve }: IdleWaiter<Task>): void {
    let patienceMs = 0;
    for (const task of this.running) {
      patienceMs = Math.max(patienceMs, patienceMsOf(task));
      if (patienceMs === Infinity) return onUnlimited();
    }
    const remainingMs = Math.ceil(sinceMs + patienceMs - this.clock.monotonicMs());
    if (remainingMs > 0) this.timer = this.clock.after(remainingMs, () => this.scheduleTurn());
    else {
      this.waiter = null;
      resolve();
    }
  }
}
