/** This module notices when a submission starts a timer that ignores the simulated clock. */

let usedTimer: string | null = null;

/** Returns the name of the first real timer function that the submission has called, or null. */
export function usedRealTimer(): string | null {
  return usedTimer;
}

/** The timers work as before. Only calls from the modules below `folderUrl` count. */
export function watchRealTimers(folderUrl: string): void {
  for (const name of ["setTimeout", "setInterval"] as const) {
    const start = globalThis[name];
    Reflect.set(globalThis, name, (...args: unknown[]) => {
      if (usedTimer === null && new Error().stack?.includes(folderUrl)) usedTimer = name;
      return Reflect.apply(start, globalThis, args);
    });
  }
}
