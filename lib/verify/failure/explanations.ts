/**
 * PURE. This module explains failures that the simulator reports but whose cause is not in the
 * recording of the run. A recording holds only the externally visible behaviour of the servers.
 * Each explanation has a caption for each of the three frames of the failure view, which show the
 * moments before, at and after the violation.
 */

import type { RuleName } from "./rules.ts";
import type { Incident, Violation } from "./violation.ts";

type FrameTexts = readonly [before: string, step: string, after: string];

export interface Explanation {
  readonly text: string;
  readonly captions: FrameTexts;
  /** The labels below the faulty server. */
  readonly lines?: FrameTexts;
}

/** `leader` describes the leader of the highest term, such as `n5 leads term 4`. */
export function explanationOf({ rule, incident }: Violation, leader: string): Explanation | null {
  if (incident !== undefined) return explainIncident(incident);
  if (rule !== "leaderCompleteness") return null;
  return {
    text: `${leader} without an entry that was committed`,
    captions: [
      "An entry has been committed and applied.",
      `${leader}, and its log lacks that entry.`,
      "The leader will overwrite the committed entry.",
    ],
  };
}

function explainIncident(incident: Incident): Explanation {
  const name = incident.server;
  switch (incident.kind) {
    case "early_acknowledgement": {
      const { entry, durable } = incident;
      return {
        text: `${name} acknowledged entry ${entry} before it was on its disk`,
        captions: [
          `The disk of ${name} has entries up to ${durable}.`,
          `${name} acknowledges entry ${entry} to the leader.`,
          "If it loses power now, an acknowledged entry is lost.",
        ],
        lines: [`disk: ${durable}`, `says: ${entry}`, `disk: ${durable}`],
      };
    }
    case "lost_vote": {
      const { candidate, term } = incident;
      return {
        text: `${name} forgot its vote for ${candidate} in term ${term}`,
        captions: [
          `${name} has voted for ${candidate} in term ${term}.`,
          `${name} restarts without that vote.`,
          `It may vote for another candidate of term ${term}.`,
        ],
        lines: [`votes: ${candidate}`, "votes: none", "votes: none"],
      };
    }
    case "lost_entries": {
      const { entry, end } = incident;
      return {
        text: `${name} lost entries that it had on its disk: it had ${entry} and has ${end}`,
        captions: [
          `The disk of ${name} has entries up to ${entry}.`,
          `${name} restarts with entries up to ${end}.`,
          "Entries that it acknowledged may be lost.",
        ],
        lines: [`disk: ${entry}`, `disk: ${end}`, `disk: ${end}`],
      };
    }
    case "other_command": {
      const { index } = incident;
      return {
        text: `${name} applied another command at index ${index} than the others`,
        captions: [
          `Others have applied index ${index}.`,
          `${name} applies another command there.`,
          "Their states differ from now on.",
        ],
      };
    }
  }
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
