/**
 * Elections (paper 5.2, 5.4.1) with a pre-vote that disturbs no other node (thesis 9.6), stickiness
 * towards a living leader (thesis 4.2.3), and quick campaigns when the leader's process is known
 * to be gone.
 *
 * - Denials carry the voter's term, so that a node with a long log in a low term can win the next
 *   time.
 * - Another campaign makes earlier votes void, so a candidate's timer runs only from the moment
 *   when its own vote is durable: its requests leave then. Where nobody has refused, they are
 *   repeated (paper 5.1) instead of a new term. A host may hold campaigns back (`held` ticks).
 * - A tick names the time in which the host did not run (`Starvation.lateMs`): election deadline,
 *   last contact and check-quorum move by it. `patienceMs` lengthens the wait while the processor
 *   stays short. Neither applies to a hint that the leader's process has ended, nor to leases,
 *   which count real time.
 */

import { assert } from "../../base/assert.ts";
import type { Core } from "./core.ts";
import { becomeLeader, hearsQuorum } from "./leader.ts";
import { leaseEndMs, remainingLeaseMs } from "./lease.ts";
import { quorumVote } from "./quorum.ts";
import { notifyIfRemoved } from "./removal.ts";
import type { Message, ReplicaId, VoteRequest, VoteResponse } from "./types.ts";

/** A hinted campaign starts within this many milliseconds, at random. */
const HINT_SPREAD_MS = 10;
/** A hinted campaign that split is repeated after this long, and twice as long each time. */
const HINT_RETRY_MIN_MS = 10;
const HINT_RETRY_MAX_MS = 50;

/** Whether the timer has run out at `nowMs`, and this node may campaign. */
export function isCampaignDue(core: Core, nowMs: number): boolean {
  return core.started && core.leadership === null && core.mayCampaign &&
    nowMs >= electionDueMs(core);
}

/** When the next campaign is due, by the timer and the host's patience. */
export function electionDueMs(core: Core): number {
  // Its requests have not left yet: on a slow disk another campaign would only be later still.
  if (core.role === "candidate" && !core.votes.has(core.id)) return Infinity;
  // Only a leader's silence is waited for with patience: not a hint, nor the next attempt.
  const patienceMs = core.leader === null || core.hinted ? 0 : core.patienceMs;
  return core.electionDeadlineMs + patienceMs;
}

/** The timer ran out: asks whether an election could be won, unless that is `held`. */
export function tickElection(core: Core, held: boolean): void {
  if (core.nowMs < electionDueMs(core)) return;
  if (core.mayCampaign && !held) {
    if (core.role === "candidate" && !wasRefused(core)) askAgain(core);
    else preCampaign(core);
    return;
  }
  // A node that may not campaign, or not yet, still reports that it has no leader.
  if (!core.mayCampaign) core.resetElectionTimer();
  core.leader = null;
  core.leaderContactMs = -Infinity;
  core.failReads();
}

/** Asks without changing any state; only a won pre-vote leads to a new term. */
function preCampaign(core: Core): void {
  core.role = "pre_candidate";
  core.leader = null;
  core.leaderContactMs = -Infinity;
  core.failReads();
  core.campaignTransfer = false;
  core.votes.clear();
  core.votes.set(core.id, true);
  if (core.hinted) core.hintedCampaigns += 1;
  core.resetElectionTimer();
  askVoters(core, true, (request) => core.send(request));
  settleVotes(core);
}

/** Starts a new term as a candidate (paper 5.2). */
function campaign(core: Core, transfer: boolean): void {
  core.term += 1;
  core.vote = core.id;
  core.role = "candidate";
  core.leader = null;
  core.leaderContactMs = -Infinity;
  core.failReads();
  core.campaignTransfer = transfer;
  core.votesLeaseUntilMs = core.nowMs + remainingLeaseMs(core, transfer);
  // Not even the own vote counts before it is durable: see ownVoteSynced.
  core.votes.clear();
  core.resetElectionTimer();
  // The request itself waits too. Were it to leave first, a crash could forget the term, and the
  // same node could campaign in it again, with a shorter log, and count votes given to the longer.
  askVoters(core, false, (request) => core.sendAfterSync(request));
}

function wasRefused({ votes }: Core): boolean {
  return [...votes.values()].includes(false);
}

/** No voter has refused: late votes still count, and a new term would invalidate them. */
function askAgain(core: Core): void {
  core.resetElectionTimer();
  askVoters(core, false, (request) => {
    if (!core.votes.has(request.to)) core.sendAfterSync(request);
  });
}

function askVoters(core: Core, preVote: boolean, send: (request: Message) => void): void {
  const { voters, outgoing } = core.membership;
  const ask = (to: ReplicaId) => {
    if (to === core.id) return;
    send({
      kind: "vote_request",
      from: core.id,
      to,
      term: preVote ? core.term + 1 : core.term,
      preVote,
      last: { index: core.log.last.index, term: core.log.last.term },
      transfer: core.campaignTransfer,
    });
  };
  for (const voter of voters) ask(voter);
  for (const voter of outgoing) if (!voters.includes(voter)) ask(voter);
}

/**
 * After a hint the next attempt comes soon where a voter refuses this one: it may not have the hint
 * yet, or campaign itself. While answers are on their way another attempt would only make them void.
 */
function retrySoon(core: Core): void {
  const spread = HINT_RETRY_MIN_MS +
    core.random.next() * (HINT_RETRY_MAX_MS - HINT_RETRY_MIN_MS);
  const delay = spread * 2 ** Math.min(core.hintedCampaigns - 1, 16);
  core.electionDeadlineMs = Math.min(core.electionDeadlineMs, core.nowMs + delay);
}

/** The disk answered: the own vote counts if it was for the campaign still under way. */
export function ownVoteSynced(core: Core): void {
  if (core.role !== "candidate" || core.votes.has(core.id)) return;
  const { term, vote } = core.durability;
  if (term !== core.term || vote !== core.id) return;
  core.votes.set(core.id, true);
  core.resetElectionTimer();
  settleVotes(core);
}

function settleVotes(core: Core): void {
  const result = quorumVote(core.membership, (id) => core.votes.get(id));
  if (result === "pending") return;
  if (result === "lost") core.becomeFollower(core.term, null);
  else if (core.role === "pre_candidate") campaign(core, false);
  else becomeLeader(core);
}

/**
 * Whether a leader is alive as far as this node can see. Then it supports no other, so that a
 * node that was removed or cut off disturbs no election (thesis 4.2.3).
 */
function isSticky(core: Core): boolean {
  if (core.leadership !== null) return hearsQuorum(core, core.leadership);
  return core.nowMs - core.leaderContactMs < core.options.electionTimeoutMs + core.patienceMs;
}

/** RequestVote (paper figure 2), and the pre-vote, which changes nothing here. */
export function onVoteRequest(core: Core, request: VoteRequest): void {
  notifyIfRemoved(core, request.from);
  const refused = !request.transfer && isSticky(core);
  if (request.preVote) {
    const granted = !refused && request.term > core.term && core.log.isUpToDate(request.last);
    core.send(voteResponse(core, request, granted));
    return;
  }
  if (request.term > core.term) {
    if (refused) {
      core.send(voteResponse(core, request, false));
      return;
    }
    core.becomeFollower(request.term, null);
  }
  const free = core.vote === request.from || (core.vote === null && core.leader === null);
  const granted = request.term === core.term && free && core.log.isUpToDate(request.last);
  if (granted) {
    core.vote = request.from;
    core.resetElectionTimer();
  }
  core.sendAfterSync(voteResponse(core, request, granted));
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

/** A voter's answer; it counts only for the campaign that it answers. */
export function onVoteResponse(core: Core, response: VoteResponse): void {
  if (core.role !== (response.preVote ? "pre_candidate" : "candidate")) return;
  const asked = response.preVote ? core.term + 1 : core.term;
  if (response.requestTerm !== asked) return;
  if (response.granted) {
    core.votesLeaseUntilMs = Math.max(
      core.votesLeaseUntilMs,
      leaseEndMs(core, response.remainingLeaseMs),
    );
  }
  core.votes.set(response.from, response.granted || core.votes.get(response.from) === true);
  if (core.hinted && !response.granted) retrySoon(core);
  settleVotes(core);
}

/** The leader wishes this node to take over: campaigns at once (thesis 3.10). */
export function onTimeoutNow(core: Core): void {
  assert(core.role !== "leader", "there is one leader in a term");
  if (core.mayCampaign && core.role === "follower") campaign(core, true);
}

/** A process is gone; if it was the leader's, no timeout needs to run out. */
export function leaderUnreachable(core: Core): void {
  core.leaderContactMs = -Infinity;
  hastenElection(core);
}

/** Campaigns soon, and retries soon if that fails. */
export function hastenElection(core: Core): void {
  core.hinted = true;
  core.hintedCampaigns = 0;
  if (!core.mayCampaign) return;
  const soon = core.nowMs + core.random.next() * HINT_SPREAD_MS;
  core.electionDeadlineMs = Math.min(core.electionDeadlineMs, soon);
}
