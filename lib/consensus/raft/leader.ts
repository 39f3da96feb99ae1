/**
 * The leader's term: how it begins, what clients and operators ask of it, and when it must end
 * (check-quorum, lease, stalled disk). Its log is in commit.ts, its followers in replication.ts.
 */

import { EMPTY_BYTES } from "../../base/bytes.ts";
import { advanceCommit, appendEntry, appendMembership, uncommittedBytes } from "./commit.ts";
import { type Core, Leadership } from "./core.ts";
import { broadcastHeartbeat, spareHeartbeat } from "./heartbeat.ts";
import { renewDeadlineMs } from "./lease.ts";
import { enterMembership, isJoint, targetFault } from "./membership.ts";
import { quorumValue } from "./quorum.ts";
import { needsRound } from "./reads.ts";
import { continueTransfer, replicate } from "./replication.ts";
import { EntryKind, type MembershipTarget, type ReplicaId } from "./types.ts";

/**
 * The election is won. The new leader appends a no-op: its commit index is complete only
 * when an entry of its own term is committed (paper 5.4.2).
 */
export function becomeLeader(core: Core): void {
  core.role = "leader";
  core.leader = core.id;
  core.votes.clear();
  core.endHint();
  // Votes carry the promises of nodes that may use leases although this one does not.
  const leadership = new Leadership(core.log.last.index + 1, core.nowMs, core.votesLeaseUntilMs);
  core.leadership = leadership;
  leadership.uncommittedBytes = uncommittedBytes(core);
  core.membershipChanged();
  appendEntry(core, leadership, EntryKind.noop, 0, EMPTY_BYTES);
  broadcastHeartbeat(core, leadership);
}

/** A command of the application. */
export function propose(core: Core, requestId: number, data: Uint8Array, timeMs: number): void {
  const leadership = core.leadership;
  if (leadership === null) return core.reject(requestId, "not_leader");
  if (leadership.transfer !== null) return core.reject(requestId, "transferring");
  const waiting = leadership.uncommittedBytes;
  if (waiting > 0 && waiting + data.length > core.options.maxUncommittedBytes) {
    return core.reject(requestId, "overloaded");
  }
  const id = appendEntry(core, leadership, EntryKind.command, timeMs, data);
  core.out.outcomes.push({ kind: "accepted", requestId, id });
}

/**
 * A change of members. One at a time, and none before the no-op is committed: until then an
 * older leader's change may be committed without this leader's knowledge (the bug found in
 * single-server changes after the thesis was published; joint changes need the same rule).
 */
export function changeMembers(
  core: Core,
  requestId: number,
  target: MembershipTarget,
  timeMs: number,
): void {
  const leadership = core.leadership;
  if (leadership === null) return core.reject(requestId, "not_leader");
  if (leadership.transfer !== null) return core.reject(requestId, "transferring");
  const { commit } = core.log;
  const busy = core.memberships.index > commit || isJoint(core.membership);
  if (commit < leadership.noop && !busy) return core.reject(requestId, "not_ready");
  if (busy) return core.reject(requestId, "membership_change_in_progress");
  if (targetFault(target) !== null) return core.reject(requestId, "invalid_membership");
  const id = appendMembership(core, leadership, enterMembership(core.membership, target), timeMs);
  core.out.outcomes.push({ kind: "accepted", requestId, id });
}

/** When the latest round was sent that a quorum answered. */
export function quorumContactMs(core: Core, leadership: Leadership): number {
  const contact = quorumValue(core.membership, core.graceContactOf);
  return Math.max(contact, leadership.watchedFromMs);
}

/** Check-quorum: whether a quorum answered something sent within an election timeout. */
export function hearsQuorum(core: Core, leadership: Leadership): boolean {
  return core.nowMs < silenceDeadlineMs(core, leadership);
}

/** When a leader that hears nothing more has heard no quorum for an election timeout. */
function silenceDeadlineMs(core: Core, leadership: Leadership): number {
  return quorumContactMs(core, leadership) + core.options.electionTimeoutMs + core.patienceMs;
}

/**
 * When this leader's disk will have been silent for too long while the others commit without it.
 * Where the others do not commit either (every disk is full), no other leader could do better,
 * and this one at least answers reads.
 */
function stallDeadlineMs(core: Core): number {
  const since = core.durability.stalledSinceMs;
  const outrun = core.log.commit > core.durability.index;
  return since === null || !outrun ? Infinity : since + core.options.diskStallMs;
}

/**
 * Steps down where it has lost the right to lead: it cannot hear a quorum (thesis 6.2), cannot
 * renew its lease, or its own disk is stalled. Returns whether it still leads.
 */
export function checkLeadership(core: Core, leadership: Leadership): boolean {
  const stays = hearsQuorum(core, leadership) && core.nowMs < renewDeadlineMs(core, leadership) &&
    core.nowMs < stallDeadlineMs(core);
  if (!stays) core.becomeFollower(core.term, null);
  return stays;
}

export function tickLeader(core: Core, leadership: Leadership): void {
  if (!checkLeadership(core, leadership)) return;
  const { transfer } = leadership;
  if (transfer !== null && core.nowMs >= transfer.deadlineMs) leadership.transfer = null;
  if (core.log.commit < leadership.noop) advanceCommit(core, leadership);
  if (core.leadership === leadership && core.nowMs >= leadership.heartbeatDueMs) {
    broadcastHeartbeat(core, leadership, true);
  }
}

/**
 * Hands leadership over (thesis 3.10); ignored where `to` cannot lead, and while an older leader may
 * still hold a lease: the next one would not wait for its end.
 */
export function transferLeadership(core: Core, to: ReplicaId): void {
  const leadership = core.leadership;
  if (leadership === null || to === core.id || !core.membership.voters.includes(to)) return;
  if (core.nowMs < leadership.leaseWaitUntilMs) return;
  const deadlineMs = core.nowMs + core.options.electionTimeoutMs;
  leadership.leaseGivenUp = true;
  leadership.transfer = { to, deadlineMs, requested: false };
  continueTransfer(core, leadership);
}

/** Everything that this turn's inputs make the leader send. */
export function flushLeader(core: Core, leadership: Leadership): void {
  if (leadership.roundWanted || needsRound(core, leadership)) broadcastHeartbeat(core, leadership);
  else spareHeartbeat(core, leadership);
  replicate(core, leadership);
}

/** When a tick has something to do for a leader. */
export function leaderDeadlineMs(core: Core, leadership: Leadership): number {
  const { transfer, leaseWaitUntilMs, noop } = leadership;
  return Math.min(
    leadership.heartbeatDueMs,
    silenceDeadlineMs(core, leadership),
    renewDeadlineMs(core, leadership),
    stallDeadlineMs(core),
    transfer?.deadlineMs ?? Infinity,
    core.log.commit < noop && leaseWaitUntilMs > core.nowMs ? leaseWaitUntilMs : Infinity,
  );
}
