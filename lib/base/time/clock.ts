/**
 * This module defines the clock interface. All of trilog reads the time through it, so that the
 * simulator can control time. `system_clock.ts` contains the real implementation.
 */

/** A scheduled call. Cancelling it after it has run has no effect. */
export interface Timer {
  /** Cancels the call. */
  cancel(): void;
}

/** A source of time and timers. */
export interface Clock {
  /**
   * Returns milliseconds since an arbitrary start. The value never decreases and cannot be set. Use
   * it for durations.
   */
  monotonicMs(): number;
  /**
   * Returns milliseconds since 1970 UTC. The value may jump in either direction. Use it for
   * timestamps.
   */
  wallMs(): number;
  /** Calls `run` once after at least `delayMs` (0 or more). */
  after(delayMs: number, run: () => void): Timer;
  /**
   * Calls `run` in the next turn of the event loop. If `withInput` is true, it waits for as many
   * turns as the runtime needs to poll the network, which costs about 0.25 ms.
   */
  nextTurn(run: () => void, withInput?: boolean): void;
  /**
   * Calls `run` when the promises of the current event have settled, which is cheaper and sooner
   * than the next turn of the event loop. Calls that keep causing each other wait for the next turn,
   * so that they cannot starve input and timers. If a clock lacks this method, callers use
   * `nextTurn`.
   */
  afterMicrotasks?(run: () => void): void;
  /**
   * Returns a delay close to `delayMs` that aligns periodic tasks with each other, because waking
   * the process costs more than most of these tasks. If a clock lacks this method, callers use
   * `delayMs` unchanged. With `repeats`, the delay may also be a tenth of a second shorter.
   */
  sharedDelay?(delayMs: number, repeats?: boolean): number;
  /**
   * Returns a promise for a turn of the event loop, including its network input, if the last such
   * turn was a while ago. Otherwise it returns null, which saves an `await`. Call it in every step of
   * a loop that runs an application's code. A clock that does not advance while code runs needs none.
   */
  yieldIfBusy?(): Promise<void> | null;
  /**
   * Resolves when a bulk task may take its next step, in a time slice that all such tasks share. A
   * clock that does not advance while code runs needs none.
   */
  bulkTurn?(): Promise<void>;
}

/** Resolves after `delayMs` of the clock's time. */
export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    clock.after(delayMs, resolve);
  });
}

/**
 * A system timer can wait for at most about 24 days, so a longer delay is split into steps of this
 * length.
 */
const TIMER_STEP_MS = 2 ** 30;

/** Like {@link Clock.after}, but for a delay of any length, including `Infinity`. */
export function afterLongDelay(
  clock: Pick<Clock, "after">,
  delayMs: number,
  run: () => void,
): Timer {
  let timer: Timer;
  const wait = (remainingMs: number) => {
    timer = remainingMs <= TIMER_STEP_MS
      ? clock.after(remainingMs, run)
      : clock.after(TIMER_STEP_MS, () => wait(remainingMs - TIMER_STEP_MS));
  };
  wait(delayMs);
  return { cancel: () => timer.cancel() };
}

/**
 * The longest time for which one task may block the process from reading, sending and running
 * timers.
 */
export const TIME_SLICE_MS = 10;

/**
 * Yields to the event loop, including its network input. Long-running tasks call this regularly.
 */
export function yieldToEventLoop(clock: Pick<Clock, "nextTurn">): Promise<void> {
  return new Promise((resolve) => clock.nextTurn(resolve, true));
}

/** Returns a clock that differs from `clock` only in the source of its wall time. */
export function withWallTime(clock: Clock, wallMs: () => number): Clock {
  const { afterMicrotasks, sharedDelay, yieldIfBusy, bulkTurn } = clock;
  return {
    wallMs,
    monotonicMs: () => clock.monotonicMs(),
    after: (delayMs, run) => clock.after(delayMs, run),
    nextTurn: (run, withInput) => clock.nextTurn(run, withInput),
    ...afterMicrotasks && { afterMicrotasks: afterMicrotasks.bind(clock) },
    ...sharedDelay && { sharedDelay: sharedDelay.bind(clock) },
    ...yieldIfBusy && { yieldIfBusy: yieldIfBusy.bind(clock) },
    ...bulkTurn && { bulkTurn: bulkTurn.bind(clock) },
  };
}

/** From this length on, a timeout does not suffer from being a tenth of a second longer. */
const LONG_TIMEOUT_MS = 2_000;

/**
 * Like `clock.after`, for a timeout that is usually cancelled. A long one may end up to 150 ms late,
 * so that concurrent requests share a timer of the runtime.
 */
export function afterAbout(clock: Clock, delayMs: number, run: () => void): Timer {
  if (clock.sharedDelay === undefined || delayMs < LONG_TIMEOUT_MS) {
    return clock.after(delayMs, run);
  }
  return clock.after(clock.sharedDelay(delayMs + 100), run);
}
