/**
 * Heartbeats: each opens a round (rounds.ts), whose answers confirm reads, leases and leadership,
 * and carries the commit index (paper 5.2, thesis 6.4).
 */

import type { Core, Leadership } from "./core.ts";
import { askedLeaseMs } from "./lease.ts";
import type { Progress } from "./progress.ts";
import { quorumValue } from "./quorum.ts";
import { confirmReads } from "./reads.ts";

/** Rounds that may be under way before heartbeats become rarer. */
const ROUNDS_UNDER_WAY = 3;

/**
 * Time to the next heartbeat. Where a quorum is behind with its answers, the next ones only wait in the
 * same queue: then half of the time that an answer takes, and half an election timeout at most.
 */
function pauseMs({ options, membership, roundOf, nowMs }: Core, { rounds }: Leadership): number {
  const answered = quorumValue(membership, roundOf);
  if (rounds.latest - answered <= ROUNDS_UNDER_WAY) return options.heartbeatMs;
  const waitedMs = Math.min(nowMs - rounds.sentMs(answered + 1), options.electionTimeoutMs);
  return Math.max(options.heartbeatMs, waitedMs / 2);
}

/**
 * Whether a member's last heartbeat most likely still waits behind those of other groups. More of
 * them would make that queue longer, until none is answered in time.
 */
function isBehind({ nowMs, crowdMs }: Core, { round, askedRound, askedMs }: Progress): boolean {
  return round < askedRound && nowMs - askedMs < crowdMs / 2;
}

/**
 * Opens a round and sends it to every other member. `isRoutine`: only the time has come, and
 * members that are behind are left out.
 */
export function broadcastHeartbeat(core: Core, leadership: Leadership, isRoutine = false): void {
  const { rounds, progress } = leadership;
  const { options, log, durability } = core;
  const synced = durability.term === core.term ? durability.index : 0;
  const round = rounds.open(core.nowMs);
  rounds.forget(
    core.nowMs - 2 * Math.max(options.electionTimeoutMs, options.leaseMs) - core.crowdMs,
  );
  leadership.roundWanted = false;
  leadership.heartbeatDueMs = core.nowMs + pauseMs(core, leadership);
  const leaseMs = askedLeaseMs(core, leadership);
  for (const follower of progress.values()) {
    if (isRoutine && isBehind(core, follower)) continue;
    follower.askedRound = round;
    follower.askedMs = core.nowMs;
    const commit = Math.min(log.commit, follower.match);
    follower.informed(commit, round);
    core.send({
      kind: "heartbeat_request",
      from: core.id,
      to: follower.id,
      term: core.term,
      commit,
      round,
      leaseMs,
      synced,
    });
  }
  confirmReads(core);
}
