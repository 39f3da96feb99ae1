/**
 * PURE. This module admits the appends of all protocols to a server that is short of processor time.
 * Without it, the server would begin every append and finish none in time. See "Overload" in
 * `lib/server/DESIGN.md`. It keeps these invariants:
 *
 * - A server that is on time and has no queue starts every append at once.
 * - Appends start in the order of their arrival, and a refused append has never started.
 * - A late server runs what it can finish in `WINDOW_MS`, and at least `MIN_WINDOW` appends.
 * - While appends keep arriving, none waits longer than `limits.appendWaitMs`. None is refused
 *   sooner either, unless the queue is full or its caller has less time.
 */

import type { Clock, Timer } from "../time/clock.ts";
import { TrilogError } from "../errors.ts";
import type { EventLoopDelay } from "./event_loop_delay.ts";
import { limits } from "../limits.ts";

/** This many appends may always run, so that they can share their syncs and their messages. */
const MIN_WINDOW = 128;
/** The window is the number of appends that the server finishes in this time. */
const WINDOW_MS = 500;
/** An append that takes longer probably waits for an unavailable partition, and leaves the window. */
const RUNNING_MS = 3_000;
/** A burst has ended when nothing has arrived or been refused for this long. */
const BURST_GAP_MS = 1_000;
const CHECK_MS = 100;

export interface Append<Result> {
  start(): Promise<Result>;
  /** Is called instead of `start` if the append cannot wait any longer. Without it, it starts then. */
  refuse?(error: TrilogError): Promise<Result>;
  /** Lowers `limits.appendWaitMs`. */
  readonly maxWaitMs?: number;
  /** What the append counts towards `limits.waitingAppendBytes` while it waits. */
  readonly bytes?: number;
  /** Returns whether the caller has stopped waiting. */
  isAbandoned?(): boolean;
}

interface Waiting {
  readonly append: Append<unknown>;
  readonly sinceMs: number;
  resolve(result: unknown): void;
}

/** All refusals share one error, because a stack trace would be a large part of their cost. */
const REFUSAL = new TrilogError(
  "overloaded",
  "Cannot accept messages: the server is short of CPU time, and has stored none of them. " +
    "Try again later",
);

export class AppendQueue {
  refusedCount = 0;
  /** Both sets are in the order of arrival. */
  private readonly waiting = new Set<Waiting>();
  private readonly running = new Set<{ readonly startMs: number }>();
  private waitingBytes = 0;
  private window = MIN_WINDOW;
  private finished = { count: 0, sinceMs: 0 };
  private activeAtMs = -Infinity;
  private timer: Timer | null = null;

  constructor(
    private readonly clock: Pick<Clock, "monotonicMs" | "after">,
    private readonly loopDelay: Pick<EventLoopDelay, "isLate">,
  ) {}

  /** While this is false, appends may bypass the queue. */
  get isLimiting(): boolean {
    return this.loopDelay.isLate || this.waiting.size > 0;
  }

  /** Returns the error for an append that arrives now, or null if it may wait. */
  refuseAtEntry(): TrilogError | null {
    const isFull = this.waiting.size >= limits.waitingAppends ||
      this.waitingBytes >= limits.waitingAppendBytes;
    return isFull ? this.countRefusal() : null;
  }

  /** Starts an append after those that have arrived earlier, or refuses it. */
  run<Result>(append: Append<Result>): Promise<Result> {
    if (!this.isLimiting) return append.start();
    const refusal = append.refuse && this.refuseAtEntry();
    if (refusal) return append.refuse!(refusal);
    if (this.waiting.size === 0 && this.running.size < this.window) return this.start(append);
    const sinceMs = this.activeAtMs = this.clock.monotonicMs();
    this.waitingBytes += append.bytes ?? 0;
    this.timer ??= this.clock.after(CHECK_MS, () => this.check());
    return new Promise((resolve) => {
      this.waiting.add({ append, sinceMs, resolve });
    });
  }

  private start<Result>(append: Append<Result>): Promise<Result> {
    const running = { startMs: this.clock.monotonicMs() };
    this.running.add(running);
    const result = new Promise<Result>((resolve) => resolve(append.start()));
    const finish = () => {
      if (this.running.delete(running)) this.finished.count += 1;
      this.startWaiting();
    };
    result.then(finish, finish);
    return result;
  }

  private startWaiting(): void {
    for (const waiting of this.waiting) {
      if (this.running.size >= this.window) return;
      if (waiting.append.isAbandoned?.()) this.expire(waiting);
      else this.leave(waiting, this.start(waiting.append));
    }
  }

  private check(): void {
    const nowMs = this.clock.monotonicMs();
    const elapsedMs = nowMs - this.finished.sinceMs;
    if (elapsedMs >= WINDOW_MS) {
      this.window = Math.max(MIN_WINDOW, this.finished.count * WINDOW_MS / elapsedMs);
      this.finished = { count: 0, sinceMs: nowMs };
    }
    // In a server that is on time, the running appends wait for something other than the processor.
    for (const running of this.running) {
      if (!this.loopDelay.isLate || nowMs - running.startMs >= RUNNING_MS) {
        this.running.delete(running);
      }
    }
    this.startWaiting();
    // The rest of a burst delays no other call, so it may take as long as its callers wait.
    const hasEnded = nowMs - this.activeAtMs >= BURST_GAP_MS;
    const limitMs = hasEnded ? Infinity : limits.appendWaitMs;
    for (const waiting of this.waiting) {
      const { sinceMs, append: { maxWaitMs = Infinity } } = waiting;
      if (nowMs - sinceMs >= Math.min(maxWaitMs, limitMs)) this.expire(waiting);
    }
    this.timer = this.waiting.size === 0 ? null : this.clock.after(CHECK_MS, () => this.check());
  }

  private expire(waiting: Waiting): void {
    const { append } = waiting;
    this.leave(waiting, append.refuse?.(this.countRefusal()) ?? this.start(append));
  }

  private leave(waiting: Waiting, result: Promise<unknown>): void {
    this.waiting.delete(waiting);
    this.waitingBytes -= waiting.append.bytes ?? 0;
    waiting.resolve(result);
  }

  private countRefusal(): TrilogError {
    this.refusedCount += 1;
    this.activeAtMs = this.clock.monotonicMs();
    return REFUSAL;
  }
}
