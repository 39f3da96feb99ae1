/** For servers in the test's own process, on the machine's clock, sockets and disk. */

import { sleep } from "../lib/base/clock.ts";
import { silentLogger } from "../lib/base/logger.ts";
import { Prng } from "../lib/base/prng.ts";
import { systemClock } from "../lib/base/system_clock.ts";
import { randomIdentity } from "../lib/base/system_random.ts";

/** Time for anything that a test waits for. */
export const PATIENCE_MS = 60_000;

/** Tries until `attempt` gives something else than null or undefined and does not throw. */
export async function eventually<T>(
  what: string,
  attempt: () => Promise<T | null | undefined> | T | null | undefined,
): Promise<T> {
  const endMs = systemClock.monotonicMs() + PATIENCE_MS;
  let last: unknown = null;
  while (systemClock.monotonicMs() < endMs) {
    try {
      const value = await attempt();
      if (value !== null && value !== undefined) return value;
    } catch (thrown) {
      last = thrown;
    }
    await sleep(systemClock, 10);
  }
  throw new Error(`not within ${PATIENCE_MS} ms: ${what}; last: ${last}`);
}

/** What every such server is started with; `name`: a letter and a digit. */
export function serverOptions(name: string) {
  return {
    name,
    clock: systemClock,
    random: new Prng(name.charCodeAt(1)),
    logger: silentLogger,
    heartbeatMs: 40,
    electionTimeoutMs: 200,
    newIdentity: randomIdentity,
  };
}
