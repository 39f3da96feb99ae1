/**
 * This module sends heartbeats. Each heartbeat carries the commit index and opens a round
 * (rounds.ts), whose responses confirm reads, leases and leadership (Raft paper §5.2, thesis 6.4). In a
 * busy group, AppendEntries messages do most of this work.
 */

import type { Core, Leadership } from "./core.ts";
import { requestedLeaseMs } from "./lease.ts";
import type { Progress } from "./progress.ts";
import { quorumValue } from "./quorum.ts";
import { confirmReads } from "./reads.ts";
import type { RaftOptions } from "./types.ts";

const MIN_HEARTBEATS_PER_TIMEOUT = 3;

/**
 * Returns the longer heartbeat interval for a process in which heartbeats would be a large part of
 * the load.
 */
export function relaxedHeartbeatMs(
  { heartbeatMs, electionTimeoutMs }: Pick<RaftOptions, "heartbeatMs" | "electionTimeoutMs">,
): number {
  const longestMs = electionTimeoutMs / MIN_HEARTBEATS_PER_TIMEOUT;
  return Math.max(heartbeatMs, Math.min(2 * heartbeatMs, longestMs));
}

/** The number of unanswered rounds above which heartbeats are sent less often. */
const MAX_ROUNDS_IN_FLIGHT = 3;

/**
 * Returns the delay until the next heartbeat. It is longer on a host with hundreds of groups,
 * except for a new leader that has appended only its no-op, because its followers must catch up. If
 * a quorum is slow to respond, more heartbeats would only wait in the same queue. The delay is then
 * half the time for which the oldest unconfirmed round has waited, up to half an election timeout.
 */
function heartbeatDelayMs(core: Core, { rounds, noop }: Leadership): number {
  const { options, membership, roundOf, nowMs, loadExtensionMs, log } = core;
  const isRelaxed = loadExtensionMs > 0 && log.last.index > noop;
  const baseMs = isRelaxed ? relaxedHeartbeatMs(options) : options.heartbeatMs;
  const confirmedRound = quorumValue(membership, roundOf);
  if (rounds.latest - confirmedRound <= MAX_ROUNDS_IN_FLIGHT) return baseMs;
  const waitedMs = Math.min(nowMs - rounds.sentMs(confirmedRound + 1), options.electionTimeoutMs);
  return Math.max(baseMs, waitedMs / 2);
}

/**
 * Whether a member's last heartbeat is probably still queued behind those of other groups. Sending
 * more would lengthen that queue until none is answered in time.
 */
function hasQueuedHeartbeat(
  { nowMs, loadExtensionMs }: Core,
  { round, heartbeatRound, heartbeatSentMs }: Progress,
): boolean {
  return round < heartbeatRound && nowMs - heartbeatSentMs < loadExtensionMs / 2;
}

/**
 * Opens a round and sends a heartbeat to every other member. If `isRoutine` is true, the heartbeat
 * is merely periodic, and members with a queued heartbeat are skipped.
 */
export function broadcastHeartbeat(core: Core, leadership: Leadership, isRoutine = false): void {
  const { progress } = leadership;
  const { log, durability } = core;
  const synced = durability.term === core.term ? durability.index : 0;
  const round = openRound(core, leadership);
  leadership.needsNewRound = false;
  leadership.heartbeatDueMs = core.nowMs + heartbeatDelayMs(core, leadership);
  const leaseMs = requestedLeaseMs(core, leadership);
  for (const follower of progress.values()) {
    if (isRoutine && hasQueuedHeartbeat(core, follower)) continue;
    follower.heartbeatRound = round;
    follower.heartbeatSentMs = core.nowMs;
    const commit = Math.min(log.commit, follower.match);
    follower.recordCommitSent(commit, round);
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
 * Postpones the heartbeat if entries are about to be sent to every member. The AppendEntries
 * messages then open the next round (Raft paper §5.2).
 *
 * Unlike heartbeat responses, responses to entries wait for disk syncs and do not show the leader
 * that messages were lost. The heartbeat is therefore postponed only if all members are responding,
 * no lease needs renewal, and the later heartbeat would still be in time for check-quorum. It is
 * never postponed for longer than an election timeout, because only heartbeats report the leader's
 * durable index.
 */
export function postponeHeartbeat(core: Core, leadership: Leadership): void {
  const { nowMs, options, log } = core;
  const { rounds, progress, sendPending } = leadership;
  if (!sendPending || progress.size === 0 || options.leaseMs > 0) return;
  if (nowMs - rounds.sentMs(rounds.latest) < options.heartbeatMs / 2) return;
  const timeoutMs = options.electionTimeoutMs + core.loadExtensionMs;
  for (const follower of progress.values()) {
    const { state, next, round, heartbeatSentMs, inflightMessages, inflightBytes } = follower;
    const getsEntries = state === "replicate" && next <= log.last.index && log.isCached(next) &&
      inflightMessages < options.maxInflightMessages && inflightBytes < options.maxInflightBytes;
    if (!getsEntries || round < rounds.latest || nowMs - heartbeatSentMs >= timeoutMs) return;
  }
  const delayMs = heartbeatDelayMs(core, leadership);
  if (delayMs * MIN_HEARTBEATS_PER_TIMEOUT > timeoutMs) return;
  openRound(core, leadership);
  leadership.heartbeatDueMs = nowMs + delayMs;
}

function openRound(
  { nowMs, options, loadExtensionMs }: Core,
  { rounds }: Leadership,
): number {
  const round = rounds.open(nowMs);
  rounds.discardBefore(
    nowMs - 2 * Math.max(options.electionTimeoutMs, options.leaseMs) - loadExtensionMs,
  );
  return round;
}
