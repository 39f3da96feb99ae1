/** PURE. This module lists the rules that a run can break, with their sources in the Raft paper. */

import type { SafetyRule } from "../../base/assert.ts";

export interface Rule {
  /** The statement of the rule. */
  readonly title: string;
  /** The figure or section in the extended version of the Raft paper. */
  readonly source: string;
}

export const RULES = {
  oneVote: { title: "A server votes at most once per term.", source: "figure 2" },
  upToDate: {
    title: "A server votes only for a candidate whose log is up to date.",
    source: "section 5.4.1",
  },
  monotonicTerms: { title: "The term of a server never decreases.", source: "figure 2" },
  oneLeader: { title: "A term has at most one leader.", source: "figure 3" },
  inOrder: { title: "Each command is applied once, in order.", source: "figure 2" },
  sameCommands: { title: "All servers apply the same command at an index.", source: "figure 3" },
  durable: { title: "A server persists its state before it responds.", source: "figure 2" },
  logMatching: {
    title: "Logs that agree on an entry agree on all earlier entries.",
    source: "figure 3",
  },
  leaderCompleteness: {
    title: "Every later leader has all committed entries.",
    source: "figure 3",
  },
  leaderElection: { title: "A majority without a leader elects one.", source: "section 5.2" },
  logReplication: {
    title: "A leader resends its entries until all servers have them.",
    source: "section 5.3",
  },
  linearizable: { title: "Each operation takes effect once, at one moment.", source: "section 8" },
} as const satisfies Readonly<Record<string, Rule>>;

export type RuleName = keyof typeof RULES;

/** The paper has no rule of its own against the removal of a committed entry. */
export function ruleInPaper(rule: SafetyRule): RuleName {
  return rule === "committedStays" ? "leaderCompleteness" : rule;
}
