/**
 * This module implements `Clock` with the system's clocks and timers. It is one of the few files
 * that may use them directly.
 */

import { appended, NO_ITEMS } from "../collections/short_lists.ts";
import process from "node:process";
import { busyLoopYielder } from "../async/busy_loops.ts";
import type { Clock, Timer } from "./clock.ts";
import { bulkTurns } from "../load/bulk_turns.ts";

/**
 * The runtime's timers are limited to 31 bits (about 24 days). A longer timer would fire at once.
 */
const MAX_TIMER_MS = 2 ** 31 - 1;

/**
 * Periodic tasks whose interval is a multiple of this value are aligned to shared ticks at
 * multiples of it.
 */
const SHARED_TICK_MS = 100;
/**
 * Slower tasks share every fifth tick, because with phases of their own they would use all five. A task
 * that is out of phase runs one tick early until it has reached that phase.
 */
const SLOW_TICK_MS = 500;
/** A timer that is due at most this long before a shared tick fires with that tick. */
const TICK_TOLERANCE_MS = 1;

export const systemClock: Clock = {
  /** Starts at 0 when the process starts. */
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after(delayMs: number, run: () => void): Timer {
    const dueMs = performance.now() + delayMs;
    const tickMs = Math.ceil(dueMs / SHARED_TICK_MS) * SHARED_TICK_MS;
    if (tickMs - dueMs > TICK_TOLERANCE_MS || delayMs < SHARED_TICK_MS / 2) {
      return timeout(delayMs, run);
    }
    return scheduleAtTick(tickMs, run);
  },
  sharedDelay(delayMs, repeats = false) {
    if (delayMs < SHARED_TICK_MS || delayMs % SHARED_TICK_MS !== 0) return delayMs;
    const nowMs = performance.now();
    const tickMs = Math.round((nowMs + delayMs) / SHARED_TICK_MS) * SHARED_TICK_MS;
    const isOutOfPhase = repeats && delayMs % SLOW_TICK_MS === 0 && tickMs % SLOW_TICK_MS !== 0;
    return tickMs - (isOutOfPhase ? SHARED_TICK_MS : 0) - TICK_TOLERANCE_MS / 2 - nowMs;
  },
  // setTimeout(0) costs 2 ms under Deno, setImmediate 3 us.
  nextTurn(run, withInput = false) {
    if (withInput) afterNetworkPoll(run);
    else setImmediate(run);
  },
  afterMicrotasks(run) {
    if (chainLength >= MAX_CHAIN_LENGTH) return void setImmediate(run);
    if (callsWithoutNextTick > 0) {
      callsWithoutNextTick -= 1;
      return void setImmediate(run);
    }
    if (chainLength === 0 && chained.length === 0) queueMicrotask(scheduleChained);
    chained = appended(chained, run);
  },
};
systemClock.yieldIfBusy = busyLoopYielder(systemClock);
systemClock.bulkTurn = bulkTurns(systemClock);

/** Returns a system clock whose turns go on if an application's test later installs fake timers. */
export function clockWithRealTurns(): Clock {
  const originalSetImmediate = setImmediate;
  return { ...systemClock, nextTurn: (run) => void originalSetImmediate(run) };
}

/**
 * The number of `afterMicrotasks` calls that may cause each other within one event. Further calls
 * wait for the event loop, so that they cannot starve input.
 */
const MAX_CHAIN_LENGTH = 3;
/** The number of times that waiting calls have run since the current event began. */
let chainLength = 0;
let chained: readonly (() => void)[] = NO_ITEMS;

let callsWithoutNextTick = 0;

/**
 * Lets the next calls of `afterMicrotasks` wait for the event loop. A short command then never needs
 * `process.nextTick`, whose module takes as long to load as the runtime takes to start.
 */
export function postponeNextTick(): void {
  callsWithoutNextTick = 100;
}

/** Called in a microtask, `process.nextTick` runs its callback once no microtask is left. */
function scheduleChained(): void {
  process.nextTick(runChained);
}

/** Runs the waiting calls. The chain ends when the previous calls have caused no further ones. */
function runChained(): void {
  if (chained.length === 0) return void (chainLength = 0);
  const calls = chained;
  chained = NO_ITEMS;
  chainLength += 1;
  queueMicrotask(scheduleChained);
  calls.forEach((run) => run());
}

function timeout(delayMs: number, run: () => void): Timer {
  // A deadline may have passed during a stall, and the runtime prints a warning for a negative delay.
  const id = setTimeout(run, delayMs > 0 ? Math.min(delayMs, MAX_TIMER_MS) : 0);
  return { cancel: () => clearTimeout(id) };
}

const sharedTicks = new Map<number, { readonly calls: Set<() => void>; readonly timer: Timer }>();

/**
 * Uses one timer for all calls that are due at a shared tick. Otherwise the runtime would wake up
 * for each of them, 2 ms apart.
 */
function scheduleAtTick(tickMs: number, run: () => void): Timer {
  const { calls, timer } = sharedTicks.get(tickMs) ?? {
    calls: new Set<() => void>(),
    timer: timeout(tickMs - performance.now(), () => {
      sharedTicks.delete(tickMs);
      for (const call of calls) call();
    }),
  };
  sharedTicks.set(tickMs, { calls, timer });
  // The wrapper allows the same function to be scheduled twice.
  const call = () => run();
  calls.add(call);
  return {
    cancel() {
      if (!calls.delete(call) || calls.size > 0) return;
      timer.cancel();
      sharedTicks.delete(tickMs);
    },
  };
}

/**
 * While the event loop is busy, Deno polls the network only once in this many turns (Tokio's
 * `event_interval`). Without waiting for a poll, heartbeats would be delayed by that many slices of
 * a long task.
 */
const TURNS_PER_POLL = 61;
/**
 * The longest wait for a network poll. Event-loop turns are short while all long tasks wait for the
 * poll. If other work makes the turns slow, the waiting tasks resume after this time.
 */
const MAX_POLL_WAIT_MS = 20;
const waiting: (() => void)[] = [];

function afterNetworkPoll(run: () => void): void {
  waiting.push(run);
  if (waiting.length === 1) skipTurns(TURNS_PER_POLL, performance.now() + MAX_POLL_WAIT_MS);
}

function skipTurns(turns: number, endMs: number): void {
  setImmediate(() => {
    if (turns > 1 && performance.now() < endMs) return skipTurns(turns - 1, endMs);
    for (const run of waiting.splice(0)) setImmediate(run);
  });
}
