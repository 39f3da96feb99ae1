/**
 * When a key is due by the leader's stamps, the leader proposes an entry whose stamp expires it on
 * all replicas. Without that the key would live until the next command.
 */

import { Chores } from "../../base/chores.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { every } from "../../base/periodic.ts";
import { kvApp } from "./application.ts";
import type { KvMachine } from "./machine.ts";

export interface ExpirerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly machine: Pick<KvMachine, "nextExpiryMs">;
  readonly isLeader: () => boolean;
  /** The stamp that this leader would give an entry now: keys expire by stamps. */
  readonly stampMs: () => number;
  /** Has a command replicated. */
  readonly propose: (command: Uint8Array) => Promise<unknown>;
}

/** How often the leader looks: a key ends at most so much later, and the time of one commit. */
export const LOOK_MS = 50;

/** Runs until it is cancelled. */
export function startExpirer(options: ExpirerOptions): Timer {
  const { clock, logger, machine, isLeader, stampMs, propose } = options;
  const proposals = new Chores(logger, "keys that are due could not be ended yet");
  return every(clock, LOOK_MS, () => {
    const dueMs = machine.nextExpiryMs;
    if (dueMs === null || proposals.isBusy() || !isLeader() || dueMs > stampMs()) return;
    proposals.begin(() => propose(kvApp.encodeCommand({ op: "expire" })));
  });
}
