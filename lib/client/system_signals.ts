/** This module stops workers at SIGTERM and SIGINT, and then lets the signal end the process. */

import process from "node:process";
import { systemClock } from "../base/time/system_clock.ts";

const EXIT_CODES = { SIGINT: 130, SIGTERM: 143 } as const;
export const SIGNALS = Object.keys(EXIT_CODES) as Signal[];
/** All copies of the library in a process share one listener, which has their workers under this key. */
const WORKERS = Symbol.for("trilog.workersToStop");
/** Marks a listener that only observes a signal which the application handles. */
export const OBSERVER: unique symbol = Symbol.for("trilog.signalObserver");
/** Ctrl-C arrives twice within this time if a parent such as `npm run` passes it on. */
const ECHO_MS = 100;

type Signal = keyof typeof EXIT_CODES;
type Stop = () => Promise<void>;
type Listener = ((signal: string) => void) & { readonly [WORKERS]: Set<Stop> };

/** When a signal began to stop the workers, or null. */
let stoppingSinceMs: number | null = null;

const listener: Listener = Object.assign((name: string): void => {
  const signal = name as Signal;
  const endsProcess = !hasOtherListener(signal);
  const nowMs = systemClock.monotonicMs();
  if (stoppingSinceMs !== null) {
    if (endsProcess && nowMs - stoppingSinceMs > ECHO_MS) raise(signal);
    return;
  }
  stoppingSinceMs = nowMs;
  void Promise.all(Array.from(listener[WORKERS], (stop) => stop())).then(() => {
    stoppingSinceMs = null;
    if (endsProcess) raise(signal);
  });
}, { [WORKERS]: new Set<Stop>() });

/** Calls `stop` at a signal, until the returned function is called. */
export function stopAtSignal(stop: Stop): () => void {
  const installed = process.listeners("SIGINT").find((one) => WORKERS in one);
  const shared = (installed ?? listener) as Listener;
  // A later listener would not count those that were added with `once`.
  if (installed === undefined) {
    for (const signal of SIGNALS) process.prependListener(signal, shared);
  }
  shared[WORKERS].add(stop);
  return () => {
    shared[WORKERS].delete(stop);
    if (shared[WORKERS].size === 0) { for (const signal of SIGNALS) process.off(signal, shared); }
  };
}

/**
 * Many packages load `signal-exit`, whose listeners end the process only if there are no others.
 * Counting them would make each side wait for the other.
 */
export function hasOtherListener(signal: Signal): boolean {
  const emitters = [
    Reflect.get(globalThis, Symbol.for("signal-exit emitter")),
    Reflect.get(process, "__signal_exit_emitter__"),
  ];
  const passive = emitters.reduce((sum, emitter) => sum + (emitter?.count ?? 0), 0);
  const others = process.listeners(signal).filter((one) => !(WORKERS in one || OBSERVER in one));
  return others.length > passive;
}

function raise(signal: Signal): void {
  for (const one of SIGNALS) process.off(one, listener);
  // The first process of a container ignores a signal for which it has no listener.
  if (process.pid === 1) process.exit(EXIT_CODES[signal]);
  try {
    process.kill(process.pid, signal);
  } catch {
    // Deno may lack the permission to send signals.
    process.exit(EXIT_CODES[signal]);
  }
}
