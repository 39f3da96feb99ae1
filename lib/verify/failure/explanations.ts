/**
 * PURE. This module explains failures that the simulator reports but whose cause is not in the
 * recording of the run. A recording holds only the externally visible behaviour of the servers.
 * Each explanation has a caption for each of the three frames of the failure view, which show the
 * moments before, at and after the violation.
 */

import type { RuleName } from "./rules.ts";

type FrameTexts = readonly [before: string, step: string, after: string];

export interface Explanation {
  readonly text: string;
  readonly captions: FrameTexts;
  /** The labels below the faulty server. */
  readonly lines?: FrameTexts;
}

interface ExplanationTemplate {
  readonly pattern: RegExp;
  /**
   * Builds the explanation from the groups that the pattern captured. `leader` describes the leader
   * of the highest term, such as `n5 leads term 4`.
   */
  explain(captures: readonly string[], leader: string): Explanation;
}

const TEMPLATES: readonly ExplanationTemplate[] = [
  {
    pattern: /^durability: (.+) acknowledged entry (\d+), but synced only up to entry (\d+)$/,
    explain: ([name, entry, durable]) => ({
      text: `${name} acknowledged entry ${entry} before it was on its disk`,
      captions: [
        `The disk of ${name} has entries up to ${durable}.`,
        `${name} acknowledges entry ${entry} to the leader.`,
        "If it loses power now, an acknowledged entry is lost.",
      ],
      lines: [`disk: ${durable}`, `says: ${entry}`, `disk: ${durable}`],
    }),
  },
  {
    pattern: /^durability: (.+) forgot its vote for (.+) in term (\d+)$/,
    explain: ([name, candidate, term]) => ({
      text: `${name} forgot its vote for ${candidate} in term ${term}`,
      captions: [
        `${name} has voted for ${candidate} in term ${term}.`,
        `${name} restarts without that vote.`,
        `It may vote for another candidate of term ${term}.`,
      ],
      lines: [`votes: ${candidate}`, "votes: none", "votes: none"],
    }),
  },
  {
    pattern: /^durability: (.+) had synced entry (\d+) and now ends at (\d+)$/,
    explain: ([name, entry, end]) => ({
      text: `${name} lost entries that it had on its disk: it had ${entry} and has ${end}`,
      captions: [
        `The disk of ${name} has entries up to ${entry}.`,
        `${name} restarts with entries up to ${end}.`,
        "Entries that it acknowledged may be lost.",
      ],
      lines: [`disk: ${entry}`, `disk: ${end}`, `disk: ${end}`],
    }),
  },
  {
    pattern: /^state machine safety: (.+) applied another command at index (\d+)$/,
    explain: ([name, index]) => ({
      text: `${name} applied another command at index ${index} than the others`,
      captions: [
        `Others have applied index ${index}.`,
        `${name} applies another command there.`,
        "Their states differ from now on.",
      ],
    }),
  },
  {
    pattern: /^leader completeness/,
    explain: (_, leader) => ({
      text: `${leader} without an entry that was committed`,
      captions: [
        "An entry has been committed and applied.",
        `${leader}, and its log lacks that entry.`,
        "The leader will overwrite the committed entry.",
      ],
    }),
  },
];

/** Returns the explanation of a reported failure, or null if no pattern matches it. */
export function explanationOf(reported: string, leader: string): Explanation | null {
  for (const { pattern, explain } of TEMPLATES) {
    const found = pattern.exec(reported);
    if (found !== null) return explain(found.slice(1), leader);
  }
  return null;
}

/** The consequence of each broken rule, for recordings that do not show it. */
export const CONSEQUENCES: Readonly<Record<RuleName, string>> = {
  oneVote: "Two candidates may each count a majority.",
  upToDate: "A leader may now overwrite committed entries.",
  monotonicTerms: "It may vote again, and follow a deposed leader.",
  oneLeader: "Both may commit an entry at the same index.",
  inOrder: "Its state differs from that of the others.",
  sameCommands: "Their states differ from now on.",
  durable: "If it loses power now, acknowledged data is lost.",
  logMatching: "Logs with the same last entry may now differ.",
  leaderCompleteness: "A write that was acknowledged to a client is lost.",
  leaderElection: "Nothing can be stored.",
  logReplication: "A client waits forever.",
  linearizable: "No order of the operations explains what the clients saw.",
};
