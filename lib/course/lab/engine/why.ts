/**
 * This module defines explanations. An explanation consists of a text, a reference to the Raft rule
 * behind it, and the source file that implements the rule.
 */

export interface Explanation {
  readonly text: string;
  /** The section of the Raft paper (extended version) or of Ongaro's thesis. */
  readonly source: string;
  /** The path of the source file, relative to the root of the repository. */
  readonly file: string;
}

const RAFT = "lib/consensus/raft/";

/** The rules that explanations refer to. A test checks that each file exists. */
export const RULES = {
  election: { source: "paper 5.2", file: `${RAFT}election.ts` },
  preVote: { source: "thesis 9.6", file: `${RAFT}election.ts` },
  upToDate: { source: "paper 5.4.1", file: `${RAFT}log.ts` },
  terms: { source: "paper 5.1", file: `${RAFT}raft.ts` },
  timer: { source: "paper 5.2", file: `${RAFT}core.ts` },
  replication: { source: "paper 5.3", file: `${RAFT}replication.ts` },
  consistency: { source: "paper 5.3", file: `${RAFT}follower.ts` },
  commit: { source: "paper 5.3 and 5.4.2", file: `${RAFT}leader.ts` },
  durable: { source: "paper figure 2, thesis 10.2.1", file: `${RAFT}durability.ts` },
  checkQuorum: { source: "thesis 6.2", file: `${RAFT}leader.ts` },
  transfer: { source: "thesis 3.10", file: `${RAFT}leader.ts` },
  reads: { source: "thesis 6.4", file: `${RAFT}reads.ts` },
  lease: { source: "thesis 6.4.1", file: `${RAFT}lease.ts` },
  members: { source: "paper 6", file: `${RAFT}membership.ts` },
  removal: { source: "thesis 4.2.3", file: `${RAFT}removal.ts` },
  snapshot: { source: "paper 7", file: "lib/consensus/multiraft/snapshots/snapshots.ts" },
  sessions: { source: "paper 8, thesis 6.3", file: "lib/consensus/node/sessions.ts" },
  quiescence: {
    source: "not in the paper",
    file: "lib/consensus/multiraft/idle/heartbeat_coalescing.ts",
  },
  network: { source: "paper 5", file: "lib/verify/sim/network/network.ts" },
  recovery: { source: "paper figure 2", file: "lib/consensus/storage/recovery/recovery.ts" },
} as const;

export function why(rule: keyof typeof RULES, text: string): Explanation {
  return { text, ...RULES[rule] };
}
