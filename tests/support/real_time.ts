/**
 * This module has helpers for servers that run inside the test's process with the real clock,
 * sockets and disk.
 */

import { silentLogger } from "../../lib/base/logging/logger.ts";
import { Prng } from "../../lib/base/prng.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { randomIdentity } from "../../lib/base/system_random.ts";

export { eventually, TIMEOUT_MS } from "../../tools/harness/waiting.ts";

/** Returns the common options for such a server. `name` consists of a letter and a digit. */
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
