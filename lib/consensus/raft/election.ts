/**
 * This module implements elections (Raft paper §5.2, 5.4.1) with pre-vote (thesis 9.6) and leader
 * stickiness (thesis 4.2.3). A pre-vote changes no state on other nodes. A node campaigns early
 * after a hint, which is a report from the host that the leader's process has probably died.
 *
 * - A denied vote carries the voter's term, so that a node with a long log but a low term can win
 *   its next campaign.
 * - A new campaign invalidates earlier votes. A candidate's timer therefore starts only when its
 *   own vote is durable, which is when its requests are sent. If no voter has refused, the requests
 *   are retried (Raft paper §5.1) instead of starting a new term.
 * - A host may postpone a campaign by setting `postponeCampaign` in its ticks.
 * - A tick reports how long the host was not running (`Starvation.pausedMs`). The election
 *   deadline, the last leader contact and check-quorum are shifted by that time. In addition,
 *   `timeoutExtensionMs` extends the election timeout while the host remains short of CPU time.
 *   Neither adjustment applies after a hint, and neither applies to leases, which use real time.
 */

import { assert } from "../../base/assert.ts";
import type { Core } from "./core.ts";
import { becomeLeader, hasActiveQuorum } from "./leader.ts";
import { leaseEndMs, remainingLeaseMs } from "./lease.ts";
import { quorumVote } from "./quorum.ts";
import { notifyIfRemoved } from "./removal.ts";
import { syncAllowanceMs, voteSyncDeadlineMs } from "./slow_syncs.ts";
import type { Message, ReplicaId, VoteRequest, VoteResponse } from "./types.ts";

/** After a hint, the campaign starts at a random time within this many milliseconds. */
const HINT_SPREAD_MS = 10;
/**
 * The range of the delay before an early campaign is retried after a split vote. The delay doubles
 * with each retry.
 */
const HINT_RETRY_MIN_MS = 10;
const HINT_RETRY_MAX_MS = 50;

/** Whether the election timer has expired at `nowMs` and this node may campaign. */
export function isCampaignDue(core: Core, nowMs: number): boolean {
  return core.started && core.leadership === null && core.mayCampaign &&
    nowMs >= electionDueMs(core);
}

/** Returns the time at which the next campaign is due, including the host's timeout extension. */
export function electionDueMs(core: Core): number {
  // The vote requests have not been sent yet. On a slow disk, a new campaign would only be delayed
  // further.
  if (core.role === "candidate" && !core.votes.has(core.id)) return Infinity;
  // The extension applies only to waiting for a leader's heartbeat, not to a hint or to the next
  // attempt.
  const timeoutExtensionMs = core.leader === null || core.hasFailureHint
    ? 0
    : core.timeoutExtensionMs;
  // A new campaign would discard the votes that are still being synced.
  const votesDueMs = core.role === "candidate" && wasRefused(core) ? core.votesDueMs : -Infinity;
  return Math.max(
    core.electionDeadlineMs + timeoutExtensionMs,
    votesDueMs,
    voteSyncDeadlineMs(core),
  );
}

/**
 * Starts a pre-vote or retries the vote requests if the election timer has expired, unless `postponeCampaign`
 * is true.
 */
export function tickElection(core: Core, postponeCampaign: boolean): void {
  if (core.nowMs < electionDueMs(core)) return;
  if (core.mayCampaign && !postponeCampaign) {
    if (core.role === "candidate" && !wasRefused(core)) resendVoteRequests(core);
    else preCampaign(core);
    return;
  }
  // Even if the node may not campaign or its campaign is postponed, it must report that it has no
  // leader.
  if (!core.mayCampaign) core.resetElectionTimer();
  core.leader = null;
  core.leaderContactMs = -Infinity;
  core.failReads();
}

/**
 * Starts a pre-vote, which changes no persistent state. Only a successful pre-vote leads to a new
 * term.
 */
function preCampaign(core: Core): void {
  core.role = "pre_candidate";
  core.leader = null;
  core.leaderContactMs = -Infinity;
  core.failReads();
  core.isTransferCampaign = false;
  core.votes.clear();
  core.votes.set(core.id, true);
  if (core.hasFailureHint) core.hintedCampaigns += 1;
  core.resetElectionTimer();
  requestVotes(core, true, (request) => core.send(request));
  tallyVotes(core);
}

/** Starts a new term as a candidate (Raft paper §5.2). */
function campaign(core: Core, transfer: boolean): void {
  core.term += 1;
  core.vote = core.id;
  core.role = "candidate";
  core.leader = null;
  core.leaderContactMs = -Infinity;
  core.failReads();
  core.isTransferCampaign = transfer;
  core.reportedLeaseUntilMs = core.nowMs + remainingLeaseMs(core, transfer);
  // Even the node's own vote counts only once it is durable. See `ownVoteSynced`.
  core.votes.clear();
  core.resetElectionTimer();
  // The requests also wait for the sync. Otherwise a crash could erase the term, and the node could
  // campaign in it again with a shorter log and count votes that were granted for the longer one.
  requestVotes(core, false, (request) => core.sendAfterSync(request));
}

function wasRefused({ votes }: Core): boolean {
  return [...votes.values()].includes(false);
}

/**
 * Resends the vote requests in the same term. No voter has refused, so late votes still count, and
 * a new term would invalidate them.
 */
function resendVoteRequests(core: Core): void {
  core.resetElectionTimer();
  requestVotes(core, false, (request) => {
    if (!core.votes.has(request.to)) core.sendAfterSync(request);
  });
}

function requestVotes(core: Core, preVote: boolean, send: (request: Message) => void): void {
  const { voters, outgoing } = core.membership;
  const requestVote = (to: ReplicaId) => {
    if (to === core.id) return;
    send({
      kind: "vote_request",
      from: core.id,
      to,
      term: preVote ? core.term + 1 : core.term,
      preVote,
      last: { index: core.log.last.index, term: core.log.last.term },
      transfer: core.isTransferCampaign,
    });
  };
  for (const voter of voters) requestVote(voter);
  for (const voter of outgoing) if (!voters.includes(voter)) requestVote(voter);
}

/**
 * Schedules an early retry when a voter refuses a campaign that followed a hint. That voter may not
 * have the hint yet, or may be campaigning itself. Without a refusal there is no early retry,
 * because it would invalidate the responses in flight.
 */
function retrySoon(core: Core): void {
  const spread = HINT_RETRY_MIN_MS +
    core.random.next() * (HINT_RETRY_MAX_MS - HINT_RETRY_MIN_MS);
  const delay = spread * 2 ** Math.min(core.hintedCampaigns - 1, 16);
  core.electionDeadlineMs = Math.min(core.electionDeadlineMs, core.nowMs + delay);
}

/** Gives the current election time to finish after the term and vote took `syncMs` to sync. */
export function allowForVoteSync(core: Core, syncMs: number): void {
  if (core.leader !== null || syncMs <= core.options.heartbeatMs) return;
  core.resetElectionTimer();
  // The random part of the timer keeps two candidates from retrying at the same moment.
  core.votesDueMs = core.electionDeadlineMs + syncAllowanceMs(core, syncMs);
}

/** Counts the node's own vote after a sync, if the durable vote belongs to the current campaign. */
export function ownVoteSynced(core: Core): void {
  if (core.role !== "candidate" || core.votes.has(core.id)) return;
  const { term, vote } = core.durability;
  if (term !== core.term || vote !== core.id) return;
  core.votes.set(core.id, true);
  core.resetElectionTimer();
  tallyVotes(core);
}

function tallyVotes(core: Core): void {
  const result = quorumVote(core.membership, (id) => core.votes.get(id));
  if (result === "pending") return;
  if (result === "lost") core.becomeFollower(core.term, null);
  else if (core.role === "pre_candidate") campaign(core, false);
  else becomeLeader(core);
}

/**
 * Whether this node considers a leader to be alive. It then votes for no other node, so that a
 * removed or partitioned node cannot disrupt the group (thesis 4.2.3).
 */
function isSticky(core: Core): boolean {
  if (core.leadership !== null) return hasActiveQuorum(core, core.leadership);
  return core.nowMs - core.leaderContactMs <
    core.options.electionTimeoutMs + core.timeoutExtensionMs;
}

/** Handles RequestVote (paper figure 2) and pre-vote requests. A pre-vote changes no state here. */
export function onVoteRequest(core: Core, request: VoteRequest): void {
  notifyIfRemoved(core, request.from);
  const refused = !request.transfer && isSticky(core);
  if (request.preVote) {
    const isFree = !refused && core.nowMs >= voteSyncDeadlineMs(core);
    const granted = isFree && request.term > core.term && core.log.isUpToDate(request.last);
    core.send(voteResponse(core, request, granted));
    if (!refused && !core.log.isUpToDate(request.last)) campaignInPlaceOf(core, request.from);
    return;
  }
  if (request.term > core.term) {
    if (refused) {
      core.send(voteResponse(core, request, false));
      return;
    }
    core.becomeFollower(request.term, null);
  }
  const canVote = core.vote === request.from || (core.vote === null && core.leader === null);
  const granted = request.term === core.term && canVote && core.log.isUpToDate(request.last);
  if (granted) {
    core.vote = request.from;
    core.resetElectionTimer();
  }
  core.sendAfterSync(voteResponse(core, request, granted));
}

/**
 * Makes a campaign due at once after this node refused a pre-vote for a shorter log. If the leader
 * of three voters is gone, only this node can win, and waiting for its own timer would make failover
 * slower whenever one follower lags (see deferral.ts). If the leader is not known to be the missing
 * voter, or there are more voters, several nodes could react to the request and split the vote.
 */
function campaignInPlaceOf(core: Core, candidate: ReplicaId): void {
  const { role, leader, hasFailureHint, membership: { voters, outgoing } } = core;
  if (voters.length !== 3 || outgoing.length > 0 || !voters.includes(candidate)) return;
  const hasLostLeader = role === "follower" && leader !== candidate &&
    (hasFailureHint || leader !== null);
  // The candidate refused this node's pre-vote while it still followed the leader.
  const wasTooEarly = role === "pre_candidate" && core.votes.get(candidate) === false;
  if (hasLostLeader || wasTooEarly) core.electionDeadlineMs = 0;
}

function voteResponse(core: Core, request: VoteRequest, granted: boolean): VoteResponse {
  return {
    kind: "vote_response",
    from: core.id,
    to: request.from,
    term: core.term,
    preVote: request.preVote,
    requestTerm: request.term,
    granted,
    remainingLeaseMs: granted ? remainingLeaseMs(core, request.transfer) : 0,
  };
}

/** Handles a vote response. It counts only for the campaign that it responds to. */
export function onVoteResponse(core: Core, response: VoteResponse): void {
  if (core.role !== (response.preVote ? "pre_candidate" : "candidate")) return;
  const campaignTerm = response.preVote ? core.term + 1 : core.term;
  if (response.requestTerm !== campaignTerm) return;
  if (response.granted) {
    core.reportedLeaseUntilMs = Math.max(
      core.reportedLeaseUntilMs,
      leaseEndMs(core, response.remainingLeaseMs),
    );
  }
  core.votes.set(response.from, response.granted || core.votes.get(response.from) === true);
  if (core.hasFailureHint && !response.granted) retrySoon(core);
  tallyVotes(core);
}

/** Handles the leader's request to take over by campaigning at once (thesis 3.10). */
export function onTimeoutNow(core: Core): void {
  assert(core.role !== "leader", "there is one leader in a term");
  if (core.mayCampaign && core.role === "follower") campaign(core, true);
}

/**
 * Handles the hint that the leader's process has died, without waiting for the election timeout.
 */
export function leaderUnreachable(core: Core): void {
  core.leaderContactMs = -Infinity;
  scheduleEarlyElection(core);
}

/** Schedules an early campaign, with early retries if it fails. */
export function scheduleEarlyElection(core: Core): void {
  core.hasFailureHint = true;
  core.hintedCampaigns = 0;
  if (!core.mayCampaign) return;
  const soon = core.nowMs + core.random.next() * HINT_SPREAD_MS;
  core.electionDeadlineMs = Math.min(core.electionDeadlineMs, soon);
}
