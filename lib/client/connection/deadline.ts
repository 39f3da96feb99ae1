/** This module defines when a call gives up, which is at a time or when its signal aborts. */

import type { Clock, Timer } from "../../base/time/clock.ts";
import { isCausedByClosedClient, TrilogError } from "../../base/errors.ts";
import { MAX_OVERDUE_MS, retriesExhaustedError, withTimeout } from "../../base/async/retry.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import type { Managers } from "./managers.ts";

const SETUP_RETRY_MS = 100;
export const NO_ANSWER = "the cluster has not answered";

/** Each signal has one listener, because Node.js warns about more than ten. */
const abortListeners = new WeakMap<AbortSignal, { callbacks: Set<() => void>; listener(): void }>();

export class Deadline {
  /** The monotonic time at which the call gives up. */
  readonly endMs: number;
  /** The calls that share a deadline also share its timer. */
  private alarm: { readonly timer: Timer; readonly callbacks: Set<() => void> } | null = null;

  /**
   * `timeoutMs` may be `Infinity`. A deadline that `isDefault` lets an attempt in flight finish,
   * because its outcome is worth more than a punctual error.
   */
  constructor(
    readonly clock: Clock,
    readonly timeoutMs: number,
    readonly signal?: AbortSignal,
    readonly isDefault = false,
  ) {
    this.endMs = clock.monotonicMs() + timeoutMs;
  }

  /** Returns the caller's deadline if that has a time, and otherwise a default with its signal. */
  static orDefault(given: Deadline | undefined, clock: Clock, defaultMs: number): Deadline {
    if (given !== undefined && given.endMs < Infinity) return given;
    return new Deadline(clock, defaultMs, given?.signal, true);
  }

  get remainingMs(): number {
    return this.endMs - this.clock.monotonicMs();
  }

  get isOver(): boolean {
    return this.signal?.aborted === true || this.remainingMs <= 0;
  }

  /** Calls `end` when the time is up and when the signal aborts, until the result is called. */
  watch(end: () => void): () => void {
    const { clock, signal } = this;
    if (signal === undefined && this.endMs < Infinity) return this.watchTime(end);
    const delayMs = signal?.aborted ? 0 : Math.max(0, this.remainingMs);
    const timer = delayMs < Infinity ? clock.after(delayMs, end) : null;
    const unlisten = signal && onAbort(signal, end);
    return () => {
      timer?.cancel();
      unlisten?.();
    };
  }

  private watchTime(end: () => void): () => void {
    if (this.alarm === null || this.alarm.callbacks.size === 0) {
      const callbacks = new Set<() => void>();
      const timer = this.clock.after(Math.max(0, this.remainingMs), () => {
        this.alarm = null;
        for (const callback of callbacks) callback();
      });
      this.alarm = { timer, callbacks };
    }
    const { timer, callbacks } = this.alarm;
    callbacks.add(end);
    return () => {
      if (callbacks.delete(end) && callbacks.size === 0) timer.cancel();
    };
  }

  /** Returns the error of a call that gives up. `obstacle` is the last failure in its way. */
  error(obstacle: TrilogError, mayBeStored: boolean): TrilogError {
    if (!this.signal?.aborted) return retriesExhaustedError(obstacle, mayBeStored);
    const message = "Cannot complete request: its signal was aborted";
    const aborted = new TrilogError("cancelled", message, { cause: this.signal.reason });
    return mayBeStored ? retriesExhaustedError(aborted, true) : aborted;
  }

  /** Waits for work that continues after the call has given up. A write then has an unknown outcome. */
  race<T>(work: () => Promise<T>, reason: () => Text, isWrite = false): Promise<T> {
    return new Promise((resolve, reject) => {
      const end = (mayBeStored = isWrite) => reject(this.error(obstacleOf(reason()), mayBeStored));
      if (this.isOver) return end(false);
      work().then(resolve, reject).finally(this.watch(end));
    });
  }
}

/** Returns the cause of a timeout for which no failed attempt is to blame. */
export function obstacleOf(reason: Text): TrilogError {
  return new TrilogError("unavailable", sentence`Cannot complete request: ${reason}`);
}

/**
 * Ends the wait for a read that has the same timeout, but would outlast it while its bytes move. The
 * read's own error comes first, because that names the servers.
 */
export function endingWithin<T>(
  clock: Clock,
  timeoutMs: number | undefined,
  read: Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined || timeoutMs === Infinity) return read;
  const timeoutError = () => retriesExhaustedError(obstacleOf(NO_ANSWER), false);
  return withTimeout(clock, timeoutMs + 3 * MAX_OVERDUE_MS, read, timeoutError);
}

/**
 * Runs an idempotent step that precedes the sending of jobs. Concurrent calls share such steps, so a
 * step keeps its own timeout, and is abandoned or repeated to match the deadline.
 */
export function setUpWithin<T>(
  deadline: Deadline | undefined,
  client: {
    readonly clock: Clock;
    readonly managers?: Partial<Pick<Managers, "request" | "silence">>;
  },
  step: () => Promise<T>,
): Promise<T> {
  if (deadline === undefined) return step();
  const hasTime = () => deadline.endMs < Infinity && !deadline.isOver;
  const repeat = () => repeatDuringOutage(client.clock, hasTime, step);
  return deadline.race(repeat, () => client.managers?.silence ?? NO_ANSWER);
}

/** Repeats an idempotent step for as long as the cluster is unavailable and the step `isNeeded`. */
export async function repeatDuringOutage<T>(
  clock: Pick<Clock, "after">,
  isNeeded: () => boolean,
  step: () => T | Promise<T>,
): Promise<T> {
  for (;;) {
    try {
      return await step();
    } catch (thrown) {
      const isOutage = thrown instanceof TrilogError &&
        (thrown.code === "unavailable" || thrown.code === "outcome_unknown");
      if (!isOutage || isCausedByClosedClient(thrown) || !isNeeded()) throw thrown;
    }
    await new Promise<void>((resolve) => clock.after(SETUP_RETRY_MS, resolve));
  }
}

function onAbort(signal: AbortSignal, callback: () => void): () => void {
  if (!abortListeners.has(signal)) {
    const callbacks = new Set<() => void>();
    abortListeners.set(signal, { callbacks, listener: () => callbacks.forEach((end) => end()) });
  }
  const { callbacks, listener } = abortListeners.get(signal)!;
  if (callbacks.size === 0) signal.addEventListener("abort", listener);
  callbacks.add(callback);
  return () => {
    callbacks.delete(callback);
    // Node.js never frees a result of `AbortSignal.any` that has a listener.
    if (callbacks.size === 0) signal.removeEventListener("abort", listener);
  };
}
