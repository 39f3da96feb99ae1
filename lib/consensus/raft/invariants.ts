/**
 * This module checks the invariants of a single Raft core, for every state, every step and every
 * Ready. Tests and the simulator run these checks after each step. They use only the core's public
 * interface.
 */

import { assert } from "../../base/assert.ts";
import { membersOf } from "./membership.ts";
import { quorumValue } from "./quorum.ts";
import type {
  Index,
  Input,
  Membership,
  Message,
  ProgressStatus,
  RaftStatus,
  Ready,
  ReplicaId,
} from "./types.ts";

/** Checks the invariants of a state. */
export function checkState(status: RaftStatus): void {
  const { applied, commit, last, firstIndex, synced, term, role } = status;
  assert(applied <= commit, "applied <= commit");
  assert(commit <= last.index, "commit <= last");
  assert(firstIndex - 1 <= applied, "only applied entries are compacted");
  assert(synced <= last.index, "synced <= last");
  assert(last.term <= term, "no entry is of a later term");
  assert(status.membershipIndex <= last.index, "the membership is in the log");
  checkMembership(status.membership);
  if (role === "leader") checkLeader(status);
  else {
    assert(status.progress.length === 0, "only a leader tracks others");
    assert(status.transferTo === null, "only a leader transfers leadership");
    assert(!status.readReady && status.leaseUntilMs === null, "only a leader answers reads");
    assert(role === "follower" || status.leader === null, "a candidate has no leader");
    assert(status.leader !== status.id, "only a leader names itself as the leader");
  }
  if (role === "candidate") assert(status.vote === status.id, "a candidate votes for itself");
}

function checkLeader(status: RaftStatus): void {
  const { id, last, term, progress, membership } = status;
  assert(status.leader === id, "a leader has itself as the leader");
  assert(status.vote === id, "a leader voted for itself");
  assert(
    last.term === term,
    "a leader's last entry has the current term, because it appended a no-op",
  );
  const others = membersOf(membership).filter((member) => member !== id);
  const tracked = progress.map((follower) => follower.id).sort();
  assert(tracked.join() === others.join(), "a leader tracks exactly the other members");
  for (const follower of progress) checkProgress(follower, last.index);
}

function checkProgress({ match, next, state, inflightMessages }: ProgressStatus, last: Index) {
  assert(match < next, "match < next");
  assert(next <= last + 1, "next <= last + 1");
  assert(state === "replicate" || inflightMessages === 0, "only replication is pipelined");
}

/**
 * The memberships that have already been checked. They are immutable, and most steps keep the same
 * one.
 */
const checkedMemberships = new WeakSet<Membership>();

function checkMembership(membership: Membership): void {
  if (checkedMemberships.has(membership)) return;
  const { voters, outgoing, learners, learnersNext } = membership;
  for (const list of [voters, outgoing, learners, learnersNext]) {
    const ascending = list.every((id, at) => at === 0 || list[at - 1] < id);
    assert(ascending, "members are sorted and named once");
  }
  const isVoter = (id: ReplicaId) => voters.includes(id) || outgoing.includes(id);
  assert(!learners.some(isVoter), "a learner does not vote");
  assert(learnersNext.every((id) => outgoing.includes(id)), "next learners are outgoing voters");
  assert(membersOf(membership).every((id) => id in membership.nodes), "members have addresses");
  checkedMemberships.add(membership);
}

/** Checks the invariants of a step. */
export function checkTransition(before: RaftStatus, after: RaftStatus, input: Input): void {
  assert(after.term >= before.term, "the term never goes back", "monotonicTerms");
  assert(after.commit >= before.commit, "the commit index never goes back");
  assert(after.applied >= before.applied, "the applied index never decreases");
  assert(after.firstIndex >= before.firstIndex, "the log's start never goes back");
  assert(
    after.last.index >= before.commit,
    "committed entries are never removed",
    "committedStays",
  );
  // All entries of a term come from one leader, which only appends. So a log that still ends in
  // that term has lost none of them (log matching, paper 5.3).
  assert(
    after.last.term !== before.last.term || after.last.index >= before.last.index,
    "entries that match the leader's log are never removed",
  );
  if (after.term === before.term) checkSameTerm(before, after);
  const mayReplaceEntries = input.kind === "message" &&
    (input.message.kind === "append_request" || input.message.kind === "snapshot_installed");
  if (!mayReplaceEntries) {
    assert(after.last.index >= before.last.index, "only a leader's message removes entries");
    assert(after.synced >= before.synced, "durable entries stay durable");
  }
  const isPreVote = input.kind === "message" && input.message.kind === "vote_request" &&
    input.message.preVote;
  if (isPreVote) {
    const same = after.term === before.term && after.vote === before.vote &&
      after.role === before.role && after.leader === before.leader;
    assert(same, "a pre-vote request changes no state");
  }
  if (before.role === "leader" && after.role === "leader") checkLeading(before, after, input);
}

function checkSameTerm(before: RaftStatus, after: RaftStatus): void {
  assert(before.vote === null || after.vote === before.vote, "a vote is kept within its term");
  const { leader } = before;
  assert(
    leader === null || after.leader === null || after.leader === leader,
    "a term has one leader",
  );
  if (after.role === "leader" && before.role !== "leader") {
    assert(before.role === "candidate", "leaders were candidates of the same term");
  }
  if (before.role === "leader" && after.role !== "leader") {
    assert(after.role === "follower", "a leader becomes a follower");
  }
}

function checkLeading(before: RaftStatus, after: RaftStatus, input: Input): void {
  assert(after.last.index >= before.last.index, "a leader only appends (Raft paper §5.3)");
  if (after.commit > before.commit) {
    const quorum = quorumValue(before.membership, (id) => matchIn(before, after, input, id));
    assert(
      after.commit <= quorum,
      "a committed entry is durable on a majority of both voter lists",
    );
  }
  if (after.membershipIndex > before.membershipIndex) {
    assert(before.membershipIndex <= after.commit, "one membership change at a time");
    assert(after.readReady, "no membership change before the no-op is committed");
  }
  for (const { id, match } of before.progress) {
    const current = after.progress.find((follower) => follower.id === id);
    assert(
      current === undefined || current.match >= match,
      "a match index never decreases within a term",
    );
  }
}

/**
 * Returns a member's match index at the moment within the step when the leader committed. When a
 * leader commits a joint configuration, it leaves that configuration in the same step and stops
 * tracking the removed members. The response of such a member can then be found only in the input.
 */
function matchIn(before: RaftStatus, after: RaftStatus, input: Input, id: ReplicaId): Index {
  if (id === after.id) return after.synced;
  const tracked = [after, before].map(({ progress }) =>
    progress.find((follower) => follower.id === id)
  );
  const match = tracked[0]?.match ?? tracked[1]?.match ?? 0;
  if (input.kind !== "message" || input.message.kind !== "append_response") return match;
  const { from, term, match: acknowledgedIndex } = input.message;
  const counted = tracked[0] === undefined && from === id && term === after.term;
  return counted ? Math.max(match, acknowledgedIndex ?? 0) : match;
}

/** Checks the invariants of a Ready, given the state after it was taken. */
export function checkReady(ready: Ready, status: RaftStatus): void {
  const { entries, committed, hardState } = ready;
  for (let at = 1; at < entries.length; at += 1) {
    assert(entries[at].index === entries[at - 1].index + 1, "entries follow each other");
    assert(entries[at].timeMs >= entries[at - 1].timeMs, "time never goes back along a log");
  }
  for (let at = 1; at < committed.length; at += 1) {
    assert(
      committed[at].index === committed[at - 1].index + 1,
      "entries are applied in order",
      "inOrder",
    );
  }
  if (committed.length > 0) {
    const last = committed[committed.length - 1].index;
    assert(
      last <= status.commit && last <= status.synced,
      "applied entries are committed and durable on this node",
    );
  }
  const writes = hardState !== null || entries.length > 0 || ready.snapshot !== null;
  assert(ready.mustSync || !writes, "a Ready that writes anything must be synced");
  assert(
    hardState === null || hardState.commit <= status.commit,
    "the stored commit index does not exceed the current one",
  );
  assert(!ready.messages.some(needsSync), "votes and acknowledgements wait for the disk");
  for (const message of [...ready.messages, ...ready.messagesAfterSync]) {
    assert(message.from === status.id && message.to !== status.id, "messages go to others");
    assert(message.kind !== "snapshot_installed", "an installed snapshot is never sent");
  }
}

/** Whether a message makes a promise that must survive a crash. */
function needsSync(message: Message): boolean {
  if (message.kind === "append_response") return message.match !== null;
  if (message.kind === "vote_request") return !message.preVote;
  return message.kind === "vote_response" && !message.preVote && message.granted;
}
