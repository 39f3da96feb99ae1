/**
 * This module expires keys promptly. Keys expire by the timestamps of log entries, so a key would
 * otherwise remain until the next command. When the leader's clock reaches the expiry time of a
 * key, the leader proposes an entry whose timestamp expires the key on all replicas.
 */

import { BackgroundTasks } from "../../base/async/background_tasks.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { every } from "../../base/async/periodic.ts";
import type { LogMs } from "../../base/time/time_kinds.ts";
import { kvApp } from "./application.ts";
import type { KvMachine } from "./machine.ts";

export interface ExpirerOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly machine: Pick<KvMachine, "nextExpiryMs">;
  readonly isLeader: () => boolean;
  /**
   * Returns the timestamp that this leader would give a new entry. Keys expire by log timestamps.
   */
  readonly logTimeMs: () => LogMs;
  /** Replicates a command. */
  readonly propose: (command: Uint8Array) => Promise<unknown>;
}

/**
 * The interval at which the leader checks for keys that are due to expire. A key outlives its
 * expiry time by at most this interval plus the time of one commit.
 */
export const CHECK_INTERVAL_MS = 50;

/** Starts the periodic check, which runs until it is cancelled. */
export function startExpirer(options: ExpirerOptions): Timer {
  const { clock, logger, machine, isLeader, logTimeMs, propose } = options;
  const proposals = new BackgroundTasks(logger, "cannot expire keys yet; will retry");
  return every(clock, CHECK_INTERVAL_MS, () => {
    const dueMs = machine.nextExpiryMs;
    if (dueMs === null || proposals.isBusy() || !isLeader() || dueMs > logTimeMs()) return;
    proposals.start(() => propose(kvApp.encodeCommand({ op: "expire" })));
  });
}
