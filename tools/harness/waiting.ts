/** This module waits for conditions, by default on the real clock. */

/** The default time limit for something that should be quick. It allows for a busy machine. */
export const TIMEOUT_MS = 60_000;

/** Returns the monotonic time in milliseconds, for measuring durations. */
export function nowMs(): number {
  return performance.now();
}

export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

type NotYet = false | null | undefined;
export type Attempt<T> = () => Promise<T | NotYet> | T | NotYet;

/**
 * Retries `attempt` until it returns a value other than false, null or undefined without throwing.
 */
export async function eventually<T>(
  what: string,
  attempt: Attempt<T>,
  timeoutMs: number = TIMEOUT_MS,
  time = { nowMs, sleep },
): Promise<T> {
  const endMs = time.nowMs() + timeoutMs;
  let last: unknown = null;
  while (time.nowMs() < endMs) {
    const startMs = time.nowMs();
    try {
      const value = await attempt();
      if (value !== false && value !== null && value !== undefined) return value;
    } catch (thrown) {
      last = thrown;
    }
    // Wait at least as long as the attempt took, so that the awaited work also gets CPU time. An
    // attempt that starts a process is expensive, so it is repeated less often in a long wait.
    const [attemptMs, waitedMs] = [time.nowMs() - startMs, time.nowMs() - (endMs - timeoutMs)];
    const backoffMs = time.sleep === sleep ? Math.min(8 * attemptMs, waitedMs / 5, 2_000) : 0;
    await time.sleep(Math.max(15, attemptMs, backoffMs));
  }
  const reason = last instanceof Error ? `; last: ${last.message}` : "";
  throw new Error(`${what} did not happen within ${timeoutMs} ms${reason}`);
}
