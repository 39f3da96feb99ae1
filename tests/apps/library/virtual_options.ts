/** The harnesses on virtual time give a member these options, which resemble those of `startNode`. */

import { createLogger } from "../../../lib/base/logging/logger.ts";
import { SimClock } from "../../../lib/verify/sim/clock.ts";

export const ELECTION_TIMEOUT_MS = 1_000;

export const addressOf = (name) => `${name}:7101`;

/** `write` receives the log lines. The caller adds the disk, the sockets and the randomness. */
export function virtualOptions(name, names, process, write) {
  const clock = new SimClock(process, { rate: 1, wallOffsetMs: 0, turnMs: 0.01 });
  return {
    name,
    listen: addressOf(name),
    peers: [...names].map((name) => ({ name, address: addressOf(name) })),
    token: "secret",
    clock,
    logger: createLogger({ level: "info", format: "text", clock, write }).with({ node: name }),
    heartbeatMs: 50,
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
  };
}
