/** PURE. This module diagnoses the histories of work groups from `history_reports.ts`. */

import { counted, roundedDuration } from "../../../base/text/units.ts";
import { HISTORY_FINDINGS } from "../catalog/job_history.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Finding } from "../evidence.ts";
import type { HistoryReport } from "../reports/history_reports.ts";
import { argumentWord, flagWord } from "../../../base/text/shell_words.ts";
import type { GroupTerms } from "../../../protocol/jobs/queue_terms.ts";

type Report = HistoryReport & { readonly terms: GroupTerms };

type Statement = Pick<Finding, "text" | "fact" | "advice"> & {
  readonly code: keyof typeof HISTORY_FINDINGS;
  /** The arguments of the `trilog` command that helps, or null. */
  readonly args: string | null;
};

/** The cause and the advice for each reason of a gap. */
const causesOf = (noun: string): Readonly<Record<string, readonly [string, string]>> => ({
  evicted: [
    "their results were evicted before they could be copied",
    "Give the servers more memory, or return smaller results",
  ],
  disk_full: [
    "a disk or a server's memory was full",
    "Keep the disks and the memory from filling up",
  ],
  stalled: ["they could not be copied for ten minutes", "Keep the history's topic available"],
  deleted: [
    `a topic was deleted or the ${noun} was reset`,
    `Remove a ${noun}'s history before you delete its topic`,
  ],
});

/** `command` returns a complete command for its arguments, and `ageMs` is the age of the report. */
export function explainHistory(
  report: Report,
  command: (args: string) => string,
  ageMs: number,
): Finding[] {
  const { server, group } = report;
  return [stalled, recentGap].flatMap((rule) => rule(report) ?? [])
    .map(({ code, text, fact, advice, args }) => ({
      ...codeAndLevel(code),
      subject: group,
      text,
      advice,
      ageMs,
      queue: { group, label: HISTORY_FINDINGS[code].label },
      fact: `its coordinator, ${server}, ${fact}`,
      command: args && command(args),
    }));
}

function stalled({ group, terms, failing }: Report): Statement | null {
  if (failing === null) return null;
  const { topic, code, forMs } = failing;
  if (forMs < HISTORY_FINDINGS.history_stalled.threshold * 1_000) return null;
  const isMissing = code === "no_such_topic";
  return {
    code: "history_stalled",
    text: `Finished jobs of ${terms.label} have not been copied to ${topic} for ` +
      `${roundedDuration(forMs)}${isMissing ? ": the topic does not exist" : ""}`,
    fact: `has last failed with ${code}`,
    advice: isMissing
      ? `Jobs still run. If the ${terms.noun} needs no history, switch that setting off in its ` +
        "code, or with `trilog group set --clear-history`. To create the topic again"
      : "Jobs still run, but the history gets a gap after ten minutes. To check the cluster",
    args: isMissing ? `group set ${argumentWord(group)} ${flagWord("history", topic)}` : "explain",
  };
}

function recentGap({ terms, lastGap, skippedJobs }: Report): Statement | null {
  if (lastGap === null || lastGap.ageMs >= HISTORY_FINDINGS.history_gap.threshold * 1_000) {
    return null;
  }
  const causes = causesOf(terms.noun);
  const [cause, advice] = causes[lastGap.reason] ?? causes.stalled;
  return {
    code: "history_gap",
    text: `The history of ${terms.label} is missing some jobs, the last of which finished ` +
      `${roundedDuration(lastGap.ageMs)} ago: ${cause}`,
    fact: `has left out ${counted(skippedJobs, "job")} so far`,
    advice,
    args: null,
  };
}
