/**
 * This module appends to the leader's log and advances its commit index (Raft paper §5.3, 5.4.2). It also
 * starts the second half of a membership change once the first half is committed (Raft paper §6).
 */

import type { Core, Leadership } from "./core.ts";
import { broadcastHeartbeat } from "./heartbeat.ts";
import { limitToLearners } from "./learner_sync.ts";
import { entryBytes } from "./log.ts";
import { encodeMembership, isJoint, leaveMembership } from "./membership.ts";
import { quorumValue } from "./quorum.ts";
import { releaseEarlyReads } from "./reads.ts";
import { EntryKind, type LogId, type Membership } from "./types.ts";

/** Returns the size of a cached entry, or 0 if the entry is not in memory. */
function cachedBytes(core: Core, index: number): number {
  const entry = core.log.cached(index);
  return entry === null ? 0 : entryBytes(entry);
}

/** Returns the size of the cached entries that are not yet committed. */
export function uncommittedBytes(core: Core): number {
  let bytes = 0;
  for (let index = core.log.commit + 1; index <= core.log.last.index; index += 1) {
    bytes += cachedBytes(core, index);
  }
  return bytes;
}

/**
 * Appends an entry to the leader's log. It is sent to the followers with the next {@link Ready}.
 */
export function appendEntry(
  core: Core,
  leadership: Leadership,
  kind: EntryKind,
  timeMs: number,
  data: Uint8Array,
): LogId {
  const { log, term } = core;
  const index = log.last.index + 1;
  const entry = { index, term, kind, timeMs: Math.max(Math.floor(timeMs), log.lastTimeMs), data };
  log.append(entry);
  leadership.uncommittedBytes += entryBytes(entry);
  leadership.sendPending = true;
  return { index, term };
}

/** Appends a membership entry, which takes effect as soon as it is appended (Raft paper §6). */
export function appendMembership(
  core: Core,
  leadership: Leadership,
  next: Membership,
  timeMs: number,
): LogId {
  const id = appendEntry(core, leadership, EntryKind.membership, timeMs, encodeMembership(next));
  core.memberships.append(id.index, next);
  core.membershipChanged();
  return id;
}

/**
 * Commits the highest entry that is durable on a quorum, if it belongs to the leader's own term.
 * Entries of older terms are committed along with it, never by counting their replicas (paper
 * 5.4.2, figure 8).
 */
export function advanceCommit(core: Core, leadership: Leadership): void {
  const { log } = core;
  // An old leader may still serve reads under its lease, and a commit now would make those reads
  // stale.
  if (core.nowMs < leadership.leaseWaitUntilMs) return;
  const stored = quorumValue(core.membership, core.matchOf);
  const index = limitToLearners(core, leadership, stored);
  if (index <= log.commit || log.termAt(index) !== core.term) return;
  const before = log.commit;
  log.commitTo(index);
  if (index > core.durability.index) {
    leadership.followerCommitMs = core.nowMs - (core.durability.submittedMsOf(index) ?? core.nowMs);
  }
  for (let at = before + 1; at <= index; at += 1) {
    leadership.uncommittedBytes -= cachedBytes(core, at);
  }
  if (before < leadership.noop) releaseEarlyReads(core, leadership);
  advanceMembership(core, leadership);
}

/**
 * Leaves a joint configuration once it is committed. A leader steps down once a final configuration
 * that excludes it is committed.
 */
function advanceMembership(core: Core, leadership: Leadership): void {
  const { membership, memberships, log } = core;
  if (memberships.index > log.commit) return;
  if (isJoint(membership)) {
    appendMembership(core, leadership, leaveMembership(membership), 0);
  } else if (!core.isVoter) {
    // This last heartbeat carries the new commit index to the others.
    broadcastHeartbeat(core, leadership);
    core.becomeFollower(core.term, null);
  }
}
