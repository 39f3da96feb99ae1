/** Waiting for conditions, by default on the machine's clock. */

/** How long a test waits for something that should take a moment; the machine may be busy. */
export const PATIENCE_MS = 60_000;

/** Milliseconds of the monotonic clock, for durations. */
export function nowMs(): number {
  return performance.now();
}

export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

type NotYet = false | null | undefined;
export type Attempt<T> = () => Promise<T | NotYet> | T | NotYet;

/** Tries until `attempt` gives something else than false, null or undefined, and does not throw. */
export async function eventually<T>(
  what: string,
  attempt: Attempt<T>,
  patienceMs: number = PATIENCE_MS,
  time = { nowMs, sleep },
): Promise<T> {
  const endMs = time.nowMs() + patienceMs;
  let last: unknown = null;
  while (time.nowMs() < endMs) {
    const startMs = time.nowMs();
    try {
      const value = await attempt();
      if (value !== false && value !== null && value !== undefined) return value;
    } catch (thrown) {
      last = thrown;
    }
    // An attempt may be a process of its own: what is waited for needs the processor too.
    await time.sleep(Math.max(15, time.nowMs() - startMs));
  }
  const reason = last instanceof Error ? `; last: ${last.message}` : "";
  throw new Error(`${what} did not happen within ${patienceMs} ms${reason}`);
}
