/**
 * Time enters every part of trilog through this interface, so that the simulator can own it.
 * `system_clock.ts` is the real one.
 */

/** A pending call; `cancel` after it ran does nothing. */
export interface Timer {
  /** Takes the call back. */
  cancel(): void;
}

/** Where code gets its time from. */
export interface Clock {
  /** Milliseconds since an arbitrary start; never goes back, not set by anyone. For durations. */
  monotonicMs(): number;
  /** Milliseconds since 1970 UTC; may jump in both directions. For stamps that people read. */
  wallMs(): number;
  /** Calls `run` once after at least `delayMs` (0 or more). */
  after(delayMs: number, run: () => void): Timer;
  /**
   * Calls `run` in the next turn of the event loop. `withInput`: after as many as the runtime needs to
   * take in what the network has for this process, which costs a quarter of a millisecond.
   */
  nextTurn(run: () => void, withInput?: boolean): void;
  /**
   * About `delayMs`, for work that is repeated: what a process repeats then falls due together, for it
   * costs more to wake than most of that work. Without it: `delayMs`.
   */
  sharedDelay?(delayMs: number): number;
}

/** Resolves after `delayMs` of the clock's time. */
export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    clock.after(delayMs, resolve);
  });
}

/** Longest time that one piece of work keeps the process from reading, sending and ticking. */
export const STRETCH_MS = 10;

/** Lets other work go on, that for new input of the network as well: for use in work that takes long. */
export function giveWay(clock: Pick<Clock, "nextTurn">): Promise<void> {
  return new Promise((resolve) => clock.nextTurn(resolve, true));
}
