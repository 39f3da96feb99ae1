/**
 * Heartbeats: each opens a round (rounds.ts), whose answers confirm reads, leases and leadership,
 * and carries the commit index (paper 5.2, thesis 6.4). In a busy group entries do most of that.
 */

import type { Core, Leadership } from "./core.ts";
import { askedLeaseMs } from "./lease.ts";
import type { Progress } from "./progress.ts";
import { quorumValue } from "./quorum.ts";
import { confirmReads } from "./reads.ts";
import type { RaftOptions } from "./types.ts";

const LEAST_HEARTBEATS_PER_TIMEOUT = 3;

/** Time between heartbeats where they would be much of a process's work. */
export function sparingPauseMs(
  { heartbeatMs, electionTimeoutMs }: Pick<RaftOptions, "heartbeatMs" | "electionTimeoutMs">,
): number {
  const longestMs = electionTimeoutMs / LEAST_HEARTBEATS_PER_TIMEOUT;
  return Math.max(heartbeatMs, Math.min(2 * heartbeatMs, longestMs));
}

/** Rounds that may be under way before heartbeats become rarer. */
const ROUNDS_UNDER_WAY = 3;

/**
 * Time to the next heartbeat. Among hundreds of groups it is longer, though not for a new leader, who
 * is to get its followers level. Where a quorum is behind with its answers, the next ones only wait in
 * the same queue: then half of the time that an answer takes, and half an election timeout at most.
 */
function pauseMs(core: Core, { rounds, noop }: Leadership): number {
  const { options, membership, roundOf, nowMs, crowdMs, log } = core;
  const isSparing = crowdMs > 0 && log.last.index > noop;
  const usualMs = isSparing ? sparingPauseMs(options) : options.heartbeatMs;
  const answered = quorumValue(membership, roundOf);
  if (rounds.latest - answered <= ROUNDS_UNDER_WAY) return usualMs;
  const waitedMs = Math.min(nowMs - rounds.sentMs(answered + 1), options.electionTimeoutMs);
  return Math.max(usualMs, waitedMs / 2);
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
  const { progress } = leadership;
  const { log, durability } = core;
  const synced = durability.term === core.term ? durability.index : 0;
  const round = openRound(core, leadership);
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

/**
 * Entries that are about to leave for every member open the next round, and so put the heartbeat off
 * (paper 5.2). Their answers wait for disks and show no loss: so only while all answer, without a
 * lease to renew, and where the heartbeat would still be in time for check-quorum. And not for ever,
 * since only a heartbeat says what is synced here.
 */
export function spareHeartbeat(core: Core, leadership: Leadership): void {
  const { nowMs, options, log } = core;
  const { rounds, progress, sendPending } = leadership;
  if (!sendPending || progress.size === 0 || options.leaseMs > 0) return;
  if (nowMs - rounds.sentMs(rounds.latest) < options.heartbeatMs / 2) return;
  const timeoutMs = options.electionTimeoutMs + core.crowdMs;
  for (const follower of progress.values()) {
    const { state, next, round, askedMs, inflightMessages, inflightBytes } = follower;
    const getsEntries = state === "replicate" && next <= log.last.index && log.isCached(next) &&
      inflightMessages < options.maxInflightMessages && inflightBytes < options.maxInflightBytes;
    if (!getsEntries || round < rounds.latest || nowMs - askedMs >= timeoutMs) return;
  }
  const delayMs = pauseMs(core, leadership);
  if (delayMs * LEAST_HEARTBEATS_PER_TIMEOUT > timeoutMs) return;
  openRound(core, leadership);
  leadership.heartbeatDueMs = nowMs + delayMs;
}

function openRound({ nowMs, options, crowdMs }: Core, { rounds }: Leadership): number {
  const round = rounds.open(nowMs);
  rounds.forget(nowMs - 2 * Math.max(options.electionTimeoutMs, options.leaseMs) - crowdMs);
  return round;
}
