/** PURE. Captions in three frames for failures that the simulator reports and a recording lacks. */

import type { RuleName } from "./rules.ts";

type Three = readonly [before: string, step: string, after: string];

export interface Told {
  readonly text: string;
  readonly captions: Three;
  /** The labels below the faulty server. */
  readonly lines?: Three;
}

interface Story {
  readonly pattern: RegExp;
  /** `leader`: who leads the newest term, such as `n5 leads term 4`. */
  tell(words: readonly string[], leader: string): Told;
}

const STORIES: readonly Story[] = [
  {
    pattern: /^durability: (.+) acknowledged entry (\d+), durable is (\d+)$/,
    tell: ([name, entry, durable]) => ({
      text: `${name} acknowledged entry ${entry} before it was on its disk`,
      captions: [
        `The disk of ${name} has entries up to ${durable}.`,
        `${name} tells the leader that it has entry ${entry}.`,
        "If its power fails now, the promise is broken.",
      ],
      lines: [`disk: ${durable}`, `says: ${entry}`, `disk: ${durable}`],
    }),
  },
  {
    pattern: /^durability: (.+) forgot its vote for (.+) in term (\d+)$/,
    tell: ([name, candidate, term]) => ({
      text: `${name} forgot its vote for ${candidate} in term ${term}`,
      captions: [
        `${name} has voted for ${candidate} in term ${term}.`,
        `${name} starts again without that vote.`,
        `It may vote for another candidate of term ${term}.`,
      ],
      lines: [`votes: ${candidate}`, "votes: none", "votes: none"],
    }),
  },
  {
    pattern: /^durability: (.+) had synced entry (\d+) and now ends at (\d+)$/,
    tell: ([name, entry, end]) => ({
      text: `${name} lost entries that it had on its disk: it had ${entry} and has ${end}`,
      captions: [
        `The disk of ${name} has entries up to ${entry}.`,
        `${name} starts again with entries up to ${end}.`,
        "What it acknowledged may be lost.",
      ],
      lines: [`disk: ${entry}`, `disk: ${end}`, `disk: ${end}`],
    }),
  },
  {
    pattern: /^state machine safety: (.+) applied another command at index (\d+)$/,
    tell: ([name, index]) => ({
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
    tell: (_, leader) => ({
      text: `${leader} without an entry that was committed`,
      captions: [
        "An entry is committed, and was carried out.",
        `${leader}, and its log lacks that entry.`,
        "It will put another entry in its place.",
      ],
    }),
  },
];

/** Null: no pattern matches the report. */
export function toldBy(reported: string, leader: string): Told | null {
  for (const { pattern, tell } of STORIES) {
    const found = pattern.exec(reported);
    if (found !== null) return tell(found.slice(1), leader);
  }
  return null;
}

/** The consequence of each broken rule, for recordings that do not show it. */
export const HARMS: Readonly<Record<RuleName, string>> = {
  oneVote: "Two candidates may each count a majority.",
  upToDate: "A leader may now replace what is committed.",
  termsRise: "It may vote again, and follow a leader of the past.",
  oneLeader: "Both may commit an entry at the same index.",
  inOrder: "Its state differs from that of the others.",
  sameCommands: "Their states differ from now on.",
  durable: "If its power fails now, the promise is broken.",
  logMatching: "Equal ends no longer mean equal logs.",
  complete: "What a client was told to be stored is lost.",
  elects: "Nothing can be stored.",
  copies: "A client waits in vain.",
  linearizable: "No order of the operations explains what the clients saw.",
};
