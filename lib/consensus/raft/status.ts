/** This module reports the core's state to its host. */

import type { Core } from "./core.ts";
import { electionDueMs } from "./election.ts";
import { leaderDeadlineMs } from "./leader.ts";
import { learnerSyncOf } from "./learner_sync.ts";
import { leaseUntilMs } from "./lease.ts";
import { isJoint } from "./membership.ts";
import type { Progress } from "./progress.ts";
import { quorumVote } from "./quorum.ts";
import type { RaftStatus, ReplicaId } from "./types.ts";

export function statusOf(core: Core): RaftStatus {
  const { log, leadership, memberships } = core;
  return {
    id: core.id,
    role: core.role,
    term: core.term,
    vote: core.vote,
    leader: core.leader,
    commit: log.commit,
    applied: log.applied,
    last: { index: log.last.index, term: log.last.term },
    synced: core.durability.index,
    firstIndex: log.firstIndex,
    membership: memberships.current,
    membershipIndex: memberships.index,
    membershipSince: leadership === null
      ? 0
      : Math.max(leadership.noop, memberships.lastKnownIndex),
    idle: isIdle(core),
    readReady: leadership !== null && log.commit >= leadership.noop,
    leaseUntilMs: leaseUntilMs(core),
    removed: core.removed,
    transferTo: leadership?.transfer?.to ?? null,
    learnerSync: learnerSyncOf(core),
    progress: leadership === null
      ? []
      : [...leadership.progress.values()].map((progress) => progress.status()),
    nextDeadlineMs: nextDeadlineMs(core),
  };
}

/** See `RaftStatus.nextDeadlineMs`. */
export function nextDeadlineMs(core: Core): number {
  if (!core.started) return 0;
  if (core.leadership !== null) return leaderDeadlineMs(core, core.leadership);
  let deadline = electionDueMs(core);
  for (const batch of core.reads.forwarded) {
    deadline = Math.min(deadline, batch.deadlineMs, batch.retryAtMs);
  }
  return deadline;
}

/** See `RaftStatus.idle`. */
export function isIdle(core: Core): boolean {
  if (!isLocallyIdle(core)) return false;
  if (core.leadership === null) return core.role === "follower" && core.leader !== null;
  for (const progress of core.leadership.progress.values()) {
    if (!isCaughtUp(core, progress)) return false;
  }
  return true;
}

/** Whether this node is a leader without local work, and every member has stored its whole log. */
export function isFullyReplicated(core: Core): boolean {
  if (core.leadership === null || !isLocallyIdle(core)) return false;
  for (const { match } of core.leadership.progress.values()) {
    if (match !== core.log.commit) return false;
  }
  return true;
}

/** Whether this node has no local work, regardless of what other members lack. */
function isLocallyIdle(core: Core): boolean {
  const { log, leadership } = core;
  const { commit } = log;
  const hasNoPendingWork = core.started && commit === log.last.index && log.applied === commit &&
    core.durability.index === commit && !core.durability.waiting && core.reads.idle;
  if (!hasNoPendingWork || leadership === null) return hasNoPendingWork;
  // A lease must be renewed, so a leader with leases always has something to do.
  if (core.options.leaseMs > 0 || leadership.transfer !== null) return false;
  return commit >= leadership.noop && !isJoint(core.membership);
}

function isCaughtUp({ log: { commit } }: Core, { match, acknowledgedCommit }: Progress): boolean {
  return match === commit && acknowledgedCommit === commit;
}

/**
 * Returns the other members that are caught up, meaning that they have the leader's log and commit
 * index and have responded at or after `sinceMs`. Returns null in any of these cases:
 *
 * - This node has work left, or a responding member is not caught up.
 * - A member is not responding, and `isDown` does not report it as down. `isDown` receives the time
 *   since which this leader has tracked the member.
 * - The caught-up members and this node do not form a quorum.
 */
export function caughtUpMembers(
  core: Core,
  sinceMs: number,
  isDown: (id: ReplicaId, sinceMs: number) => boolean,
): readonly ReplicaId[] | null {
  const { leadership, membership } = core;
  if (leadership === null || !isLocallyIdle(core)) return null;
  const caughtUp: ReplicaId[] = [];
  for (const progress of leadership.progress.values()) {
    const { id, lastHeardMs, sinceMs: trackedMs } = progress;
    const isResponding = lastHeardMs !== null && lastHeardMs >= sinceMs;
    if (isResponding ? !isCaughtUp(core, progress) : !isDown(id, trackedMs)) return null;
    if (isResponding) caughtUp.push(id);
  }
  if (caughtUp.length === leadership.progress.size) return caughtUp;
  const isAvailable = (id: ReplicaId) => id === core.id || caughtUp.includes(id) || undefined;
  return quorumVote(membership, isAvailable) === "won" ? caughtUp : null;
}
