/**
 * This module implements a leader's term: how it starts, how the leader handles requests from
 * clients and operators, and when it must step down (check-quorum, lease expiry or a stalled disk).
 * See commit.ts for the leader's log and replication.ts for its followers.
 */

import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { levelOf } from "../../base/levels.ts";
import { advanceCommit, appendEntry, appendMembership, uncommittedBytes } from "./commit.ts";
import { type Core, Leadership } from "./core.ts";
import { broadcastHeartbeat, postponeHeartbeat } from "./heartbeat.ts";
import { learnerDeadlineMs } from "./learner_sync.ts";
import { renewDeadlineMs } from "./lease.ts";
import { enterMembership, isJoint, validateTarget, withLevel } from "./membership.ts";
import { quorumValue } from "./quorum.ts";
import { needsRound } from "./reads.ts";
import { continueTransfer, replicate, sendDeferred } from "./replication.ts";
import { syncAllowanceMs } from "./slow_syncs.ts";
import {
  EntryKind,
  type Input,
  type Membership,
  type MembershipTarget,
  type ReplicaId,
} from "./types.ts";

/**
 * Becomes the leader and appends a no-op entry, because the commit index is up to date only once an
 * entry of the leader's own term is committed (Raft paper §5.4.2).
 */
export function becomeLeader(core: Core): void {
  core.role = "leader";
  core.leader = core.id;
  core.votes.clear();
  core.clearFailureHint();
  const raised = raisedMembership(core);
  const noop = core.log.last.index + (raised === null ? 1 : 2);
  // The leader waits for the leases that its voters reported, even if its own leases are disabled,
  // because the earlier leader may have used them.
  const leadership = new Leadership(noop, core.nowMs, core.reportedLeaseUntilMs);
  core.leadership = leadership;
  leadership.uncommittedBytes = uncommittedBytes(core);
  core.membershipChanged();
  // The previous term may have promised that they have every acknowledged entry.
  for (const progress of leadership.progress.values()) progress.sync = "in_sync";
  if (raised !== null) appendMembership(core, leadership, raised, 0);
  appendEntry(core, leadership, EntryKind.noop, 0, EMPTY_BYTES);
  broadcastHeartbeat(core, leadership);
}

/**
 * Returns the current membership at the level that a leader needs, or null if it has that level.
 *
 * This entry precedes the no-op, so every command of the term follows it, and every read waits for
 * it. Unlike {@link changeMembers}, it need not wait for an earlier change to commit, because it
 * changes no quorum.
 */
function raisedMembership({ membership, options }: Core): Membership | null {
  const level = options.leaderLevel?.() ?? 0;
  return level > levelOf(membership) ? withLevel(membership, level) : null;
}

/** Proposes a command of the application. */
export function propose(
  core: Core,
  { requestId, data, timeMs, preceding }: Extract<Input, { kind: "propose" }>,
): void {
  const leadership = core.leadership;
  if (leadership === null) return core.reject(requestId, "not_leader");
  if (leadership.transfer !== null) return core.reject(requestId, "transferring");
  const pendingBytes = leadership.uncommittedBytes;
  const addedBytes = preceding?.reduce((sum, { length }) => sum + length, data.length) ??
    data.length;
  if (pendingBytes > 0 && pendingBytes + addedBytes > core.options.maxUncommittedBytes) {
    return core.reject(requestId, "overloaded");
  }
  preceding?.forEach((one) => appendEntry(core, leadership, EntryKind.command, timeMs, one));
  const id = appendEntry(core, leadership, EntryKind.command, timeMs, data);
  core.report({ kind: "accepted", requestId, id });
}

/**
 * Proposes a membership change. Only one change may be in progress, and none is accepted before the
 * no-op is committed. Until then, an earlier leader's change could be committed without this
 * leader's knowledge. This bug was found in single-server changes after the thesis was published,
 * and joint changes need the same rule.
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
  if (validateTarget(target) !== null) return core.reject(requestId, "invalid_membership");
  const id = appendMembership(core, leadership, enterMembership(core.membership, target), timeMs);
  core.report({ kind: "accepted", requestId, id });
}

/** Returns the send time of the latest round that a quorum responded to. */
export function quorumContactMs(core: Core, leadership: Leadership): number {
  const contact = quorumValue(core.membership, core.graceContactOf);
  return Math.max(contact, leadership.quorumCheckStartMs);
}

/**
 * Implements check-quorum. Returns whether a quorum responded to a round sent within the last
 * election timeout.
 */
export function hasActiveQuorum(core: Core, leadership: Leadership): boolean {
  return core.nowMs < checkQuorumDeadlineMs(core, leadership);
}

/** Returns the time at which check-quorum fails if no further response arrives. */
function checkQuorumDeadlineMs(core: Core, leadership: Leadership): number {
  return quorumContactMs(core, leadership) + core.options.electionTimeoutMs +
    core.timeoutExtensionMs;
}

/**
 * Returns the time at which the leader's disk counts as stalled. A disk counts as stalled only
 * while the followers commit entries without it. If they cannot commit either, for example because
 * every disk is full, another leader would do no better, and this leader can at least serve reads.
 * Nor would it do better if the followers' disks are about as slow.
 */
function stallDeadlineMs(core: Core, { followerCommitMs }: Leadership): number {
  const since = core.durability.stalledSinceMs;
  const othersAreAhead = core.log.commit > core.durability.index;
  if (since === null || !othersAreAhead) return Infinity;
  return since + core.options.diskStallMs + syncAllowanceMs(core, followerCommitMs);
}

/**
 * Steps down if the leader cannot reach a quorum (thesis 6.2), cannot renew its lease, or has a
 * stalled disk. Returns whether it is still the leader.
 */
export function checkLeadership(core: Core, leadership: Leadership): boolean {
  const remainsLeader = hasActiveQuorum(core, leadership) &&
    core.nowMs < renewDeadlineMs(core, leadership) &&
    core.nowMs < stallDeadlineMs(core, leadership);
  if (!remainsLeader) core.becomeFollower(core.term, null);
  return remainsLeader;
}

export function tickLeader(core: Core, leadership: Leadership): void {
  if (!checkLeadership(core, leadership)) return;
  const { transfer } = leadership;
  if (transfer !== null && core.nowMs >= transfer.deadlineMs) leadership.transfer = null;
  continueTransfer(core, leadership);
  if (core.log.commit < leadership.noop || core.nowMs >= learnerDeadlineMs(core, leadership)) {
    advanceCommit(core, leadership);
  }
  if (core.leadership === leadership && core.nowMs >= leadership.heartbeatDueMs) {
    broadcastHeartbeat(core, leadership, true);
  }
}

/**
 * Starts a leadership transfer (thesis 3.10). The request is ignored if `to` is not a voter. It is
 * also ignored while an earlier leader may still hold a lease, because the next leader would not
 * wait for that lease to expire.
 */
export function transferLeadership(core: Core, to: ReplicaId): void {
  const leadership = core.leadership;
  if (leadership === null || to === core.id || !core.membership.voters.includes(to)) return;
  if (core.nowMs < leadership.leaseWaitUntilMs) return;
  const deadlineMs = core.nowMs + core.options.electionTimeoutMs;
  leadership.leaseReleased = true;
  leadership.transfer = { to, deadlineMs, requested: false };
  sendDeferred(core, leadership);
  continueTransfer(core, leadership);
}

/** Sends all messages that result from the inputs since the last Ready. */
export function flushLeader(core: Core, leadership: Leadership): void {
  if (leadership.needsNewRound || needsRound(core, leadership)) {
    broadcastHeartbeat(core, leadership);
  } else postponeHeartbeat(core, leadership);
  replicate(core, leadership);
}

/** Returns the next time at which a leader needs a tick. */
export function leaderDeadlineMs(core: Core, leadership: Leadership): number {
  const { transfer, leaseWaitUntilMs, noop } = leadership;
  return Math.min(
    leadership.heartbeatDueMs,
    checkQuorumDeadlineMs(core, leadership),
    renewDeadlineMs(core, leadership),
    stallDeadlineMs(core, leadership),
    learnerDeadlineMs(core, leadership),
    transfer?.deadlineMs ?? Infinity,
    core.log.commit < noop && leaseWaitUntilMs > core.nowMs ? leaseWaitUntilMs : Infinity,
  );
}
