/** This module implements the follower's side of replication (Raft paper §5.3, figures 2 and 13). */

import { assert } from "../../base/assert.ts";
import type { Core } from "./core.ts";
import { grantLease } from "./lease.ts";
import { decodeMembership } from "./membership.ts";
import {
  type AppendRequest,
  type Entry,
  EntryKind,
  type HeartbeatRequest,
  type Index,
  type ReplicaId,
  type SnapshotInstalled,
} from "./types.ts";

/**
 * Follows the leader of the current term after a message from it, regardless of this node's role.
 */
function followLeader(core: Core, leader: ReplicaId): void {
  assert(core.role !== "leader", "there is one leader in a term");
  if (core.role === "follower" && core.leader === leader) {
    core.recordLeaderContact();
    return;
  }
  assert(core.leader === null || core.leader === leader, "there is one leader in a term");
  core.becomeFollower(core.term, leader);
}

/** Handles AppendEntries (paper figure 2). */
export function onAppendRequest(core: Core, request: AppendRequest): void {
  followLeader(core, request.from);
  grantLease(core, request.leaseMs);
  const { log } = core;
  const { prev, entries } = request;
  // Committed entries match every leader's log (leader completeness), even if the preceding entry
  // has been compacted and its term is unknown.
  if (prev.index > log.commit && !log.matches(prev)) {
    rejectAppend(core, request);
    return;
  }
  appendNewEntries(core, entries);
  // Only entries that are known to match may be committed, because later ones may come from another
  // leader. Entries that are already committed are known to match.
  const matched = Math.max(prev.index + entries.length, log.commit);
  log.commitTo(Math.min(request.commit, matched));
  acceptAppend(core, request, matched);
}

/**
 * Appends the new entries. The log is truncated only if an entry conflicts (paper figure 2, step
 * 3).
 */
function appendNewEntries(core: Core, entries: readonly Entry[]): void {
  const { log } = core;
  let at = 0;
  while (at < entries.length && isInLog(core, entries[at])) at += 1;
  if (at === entries.length) return;
  if (entries[at].index <= log.last.index) truncate(core, entries[at].index);
  for (; at < entries.length; at += 1) {
    const entry = entries[at];
    log.append(entry);
    if (entry.kind === EntryKind.membership) {
      core.memberships.append(entry.index, decodeMembership(entry.data));
    }
  }
}

function isInLog(core: Core, entry: Entry): boolean {
  return entry.index <= core.log.commit || core.log.matches(entry);
}

function truncate(core: Core, from: Index): void {
  core.log.truncate(from);
  core.durability.truncate(from - 1);
  core.memberships.truncate(from);
}

function acceptAppend(core: Core, request: AppendRequest, match: Index): void {
  core.sendAfterSync({
    kind: "append_response",
    from: core.id,
    to: request.from,
    term: core.term,
    round: request.round,
    prevIndex: request.prev.index,
    match,
    hint: null,
  });
}

/**
 * Rejects the request with a hint of where the logs may still match. The hint is never below this
 * follower's commit index, because the leader's log contains every committed entry.
 */
function rejectAppend(core: Core, { from, prev, round }: AppendRequest): void {
  const { index, term } = core.log.lastAtMost(prev.index, prev.term);
  core.send({
    kind: "append_response",
    from: core.id,
    to: from,
    term: core.term,
    round,
    prevIndex: prev.index,
    match: null,
    hint: { index, term },
  });
}

export function onHeartbeatRequest(core: Core, request: HeartbeatRequest): void {
  followLeader(core, request.from);
  grantLease(core, request.leaseMs);
  core.log.commitTo(request.commit);
  core.send({
    kind: "heartbeat_response",
    from: core.id,
    to: request.from,
    term: core.term,
    round: request.round,
    lastSynced: core.durability.index,
  });
}

/**
 * Handles a snapshot that has been completely received and stored (paper figure 13). A snapshot
 * holds committed state, so it is valid regardless of which leader sent it and when. For the same
 * reason it does not show that a leader is alive, and the response belongs to no round.
 */
export function onSnapshotInstalled(core: Core, { from, term, meta }: SnapshotInstalled): void {
  // A leader's log already contains all committed entries, and a leader only appends to it.
  if (core.role === "leader") return;
  if (meta.last.index > core.log.commit) adoptSnapshot(core, meta);
  if (term !== core.term) return;
  core.sendAfterSync({
    kind: "append_response",
    from: core.id,
    to: from,
    term,
    round: 0,
    prevIndex: meta.last.index,
    match: core.log.commit,
    hint: null,
  });
}

function adoptSnapshot(core: Core, meta: SnapshotInstalled["meta"]): void {
  // The current campaign's votes were requested with a log that may be truncated now.
  if (core.role !== "follower") core.becomeFollower(core.term, null);
  const committedBefore = core.log.commit;
  const keptSuffix = core.log.restore(meta);
  if (keptSuffix) core.memberships.compact(meta.last.index, meta.membership);
  else {
    core.durability.truncate(committedBefore);
    core.memberships.compact(Infinity, meta.membership);
  }
  core.fetchedToApply = [];
  core.out.snapshot = meta;
}
