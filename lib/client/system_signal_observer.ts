/**
 * A worker without `stopOnSignal` must learn of a signal too, but a listener of its own would keep that
 * signal from ending the process. It therefore listens only while the application does.
 */

import process from "node:process";
import { hasOtherListener, OBSERVER, SIGNALS } from "./system_signals.ts";

type Signal = typeof SIGNALS[number];

interface Watcher {
  isSignalled: boolean;
}

/** The references are weak, so that a worker that is abandoned without a stop can be collected. */
const watchers = new Set<WeakRef<Watcher>>();
const observer = Object.assign(() => {
  for (const watcher of watchers.values().map((one) => one.deref())) {
    if (watcher !== undefined) watcher.isSignalled = true;
  }
}, { [OBSERVER]: true });

/** Marks a watcher at SIGINT and SIGTERM if the application handles them, until the returned function is called. */
export function observeSignals(watcher: Watcher): () => void {
  const reference = new WeakRef(watcher);
  const change = (method: "on" | "off") => {
    for (const event of ["newListener", "removeListener"]) process[method](event, onListenerChange);
    withdrawObserver();
    addObserver();
  };
  if (watchers.add(reference).size === 1) change("on");
  return () => {
    if (watchers.delete(reference) && watchers.size === 0) change("off");
  };
}

function onListenerChange(event: string | symbol): void {
  if (!SIGNALS.some((signal) => signal === event)) return;
  // Deno ignores `prepend`, so a listener that removes itself at the signal runs before the observer.
  const isLeftAlone = isObserved(event as Signal) && !needsObserver(event as Signal);
  if (isLeftAlone && "deno" in process.versions) observer();
  // An application may remove its listener and raise the signal in the next statement.
  withdrawObserver();
  // `newListener` is emitted before its listener is added.
  queueMicrotask(addObserver);
}

function withdrawObserver(): void {
  for (const signal of SIGNALS) {
    if (isObserved(signal) && !needsObserver(signal)) process.off(signal, observer);
  }
}

/** The observer removes itself before the other listeners run, because some of those count them. */
function addObserver(): void {
  for (const signal of SIGNALS) {
    if (!isObserved(signal) && needsObserver(signal)) process.prependOnceListener(signal, observer);
  }
}

function isObserved(signal: Signal): boolean {
  return process.listeners(signal).includes(observer);
}

function needsObserver(signal: Signal): boolean {
  return watchers.size > 0 && hasOtherListener(signal);
}
