/**
 * This module computes simple and joint majorities (Raft paper §6). The commit index, the confirmed
 * round, check-quorum and leases all depend on the highest value that a majority has reached. Vote
 * counting is the yes-or-no case.
 */

import type { Membership, ReplicaId } from "./types.ts";

/**
 * The two voter lists of a configuration. `outgoing` is empty unless it is a joint configuration.
 */
export type VoterConfig = Pick<Membership, "voters" | "outgoing">;

/** A buffer that every call reuses, so that computing a commit index allocates nothing. */
let scratch = new Float64Array(16);

/**
 * Returns the highest value that a majority of `voters` has reached. An empty list yields Infinity,
 * so that it does not affect the other half of a joint decision.
 */
export function majorityValue(
  voters: readonly ReplicaId[],
  valueOf: (id: ReplicaId) => number,
): number {
  const count = voters.length;
  if (count === 0) return Infinity;
  if (count > scratch.length) scratch = new Float64Array(count * 2);
  for (let filled = 0; filled < count; filled += 1) {
    const value = valueOf(voters[filled]);
    let position = filled;
    while (position > 0 && scratch[position - 1] < value) {
      scratch[position] = scratch[position - 1];
      position -= 1;
    }
    scratch[position] = value;
  }
  return scratch[count >> 1];
}

/** Returns the highest value that a majority of both lists has reached. */
export function quorumValue(
  config: VoterConfig,
  valueOf: (id: ReplicaId) => number,
): number {
  const incoming = majorityValue(config.voters, valueOf);
  if (config.outgoing.length === 0) return incoming;
  return Math.min(incoming, majorityValue(config.outgoing, valueOf));
}

export type VoteResult = "won" | "lost" | "pending";

/**
 * Returns the current result of an election in one list. `voteOf` returns undefined for a voter
 * that has not responded.
 */
function majorityVote(
  voters: readonly ReplicaId[],
  voteOf: (id: ReplicaId) => boolean | undefined,
): VoteResult {
  if (voters.length === 0) return "won";
  const needed = (voters.length >> 1) + 1;
  let granted = 0;
  let denied = 0;
  for (const voter of voters) {
    const vote = voteOf(voter);
    if (vote === true) granted += 1;
    else if (vote === false) denied += 1;
  }
  if (granted >= needed) return "won";
  return voters.length - denied < needed ? "lost" : "pending";
}

/**
 * Returns the current result of an election. It is won if both lists are won, and lost if either is
 * lost.
 */
export function quorumVote(
  config: VoterConfig,
  voteOf: (id: ReplicaId) => boolean | undefined,
): VoteResult {
  const incoming = majorityVote(config.voters, voteOf);
  const outgoing = majorityVote(config.outgoing, voteOf);
  if (incoming === "lost" || outgoing === "lost") return "lost";
  return incoming === "won" && outgoing === "won" ? "won" : "pending";
}
