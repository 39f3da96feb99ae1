/** The machine's own clocks and timers: one of the few files that may touch them. */

import type { Clock, Timer } from "./clock.ts";

/** The runtime's timers take 31 bits, some 24 days; a longer one would fire at once. */
const LONGEST_TIMER_MS = 2 ** 31 - 1;

/** Work that is repeated at multiples of this is due at multiples of it: the shared moments. */
const SHARED_MS = 100;
/** Timers that are due so shortly before a shared moment wait for it. */
const JOINING_MS = 1;

export const systemClock: Clock = {
  /** Begins at 0 with the process. */
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs: number, run: () => void): Timer {
    const dueMs = performance.now() + delayMs;
    const momentMs = Math.ceil(dueMs / SHARED_MS) * SHARED_MS;
    if (momentMs - dueMs > JOINING_MS || delayMs < SHARED_MS / 2) return timeout(delayMs, run);
    return joinMoment(momentMs, run);
  },
  sharedDelay(delayMs) {
    if (delayMs < SHARED_MS || delayMs % SHARED_MS !== 0) return delayMs;
    const nowMs = performance.now();
    return Math.round((nowMs + delayMs) / SHARED_MS) * SHARED_MS - JOINING_MS / 2 - nowMs;
  },
  // setTimeout(0) costs 2 ms under Deno, setImmediate 3 us.
  nextTurn(run, withInput = false) {
    if (withInput) afterInput(run);
    else setImmediate(run);
  },
};

function timeout(delayMs: number, run: () => void): Timer {
  const id = setTimeout(run, Math.min(delayMs, LONGEST_TIMER_MS));
  return { cancel: () => clearTimeout(id) };
}

const moments = new Map<number, { readonly calls: Set<() => void>; readonly timer: Timer }>();

/** One timer for all that is due at a moment: the runtime would wake for each, 2 ms apart. */
function joinMoment(momentMs: number, run: () => void): Timer {
  const { calls, timer } = moments.get(momentMs) ?? {
    calls: new Set<() => void>(),
    timer: timeout(momentMs - performance.now(), () => {
      moments.delete(momentMs);
      for (const call of calls) call();
    }),
  };
  moments.set(momentMs, { calls, timer });
  // The same function may wait twice.
  const call = () => run();
  calls.add(call);
  return {
    cancel() {
      if (!calls.delete(call) || calls.size > 0) return;
      timer.cancel();
      moments.delete(momentMs);
    },
  };
}

/**
 * While there is always work, Deno looks only once in so many turns whether the network has input
 * (`event_interval` of Tokio). Heartbeats would wait for as many pieces of a long work.
 */
const INPUT_TURNS = 61;
/** The turns are short while all long work waits for them. Where other work fills them, it goes on. */
const LONGEST_INPUT_MS = 20;
const waiting: (() => void)[] = [];

function afterInput(run: () => void): void {
  waiting.push(run);
  if (waiting.length === 1) passTurns(INPUT_TURNS, performance.now() + LONGEST_INPUT_MS);
}

function passTurns(turns: number, endMs: number): void {
  setImmediate(() => {
    if (turns > 1 && performance.now() < endMs) return passTurns(turns - 1, endMs);
    for (const run of waiting.splice(0)) setImmediate(run);
  });
}
