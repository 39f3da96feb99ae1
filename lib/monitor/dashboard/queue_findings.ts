/** PURE. A finding about a queue is shown only to the users who may open that queue. */

import { CLUSTER } from "../../protocol/grant_matching.ts";
import { JOB_FINDINGS } from "../explain/catalog/jobs.ts";
import { SCHEDULE_FINDINGS } from "../explain/catalog/time.ts";
import type { Evidence, Finding } from "../explain/evidence.ts";

export type MayInspect = (topic: string) => boolean;

/** This text replaces such findings for other users, who must not be told that all is well either. */
export const HIDDEN_QUEUE = "A queue that you may not inspect needs attention";

/** Returns the topics that a user must be allowed to inspect to see a finding. */
export function topicsOf({ code, queue, subject }: Finding, { jobs }: Evidence): string[] {
  if (queue === undefined && !(code in JOB_FINDINGS || code in SCHEDULE_FINDINGS)) return [];
  const reports = jobs?.queues ?? [];
  const groups = new Set([
    queue?.group ?? subject,
    ...reports.filter(({ topic }) => !queue && topic === subject).map(({ group }) => group),
  ]);
  const topics = reports.filter(({ group }) => groups.has(group)).map(({ topic }) => topic);
  return topics.length > 0 ? [...new Set(topics)] : [queue === undefined ? subject : CLUSTER];
}

interface ShownFinding {
  readonly level: string;
  readonly topics?: readonly string[];
}

/** Replaces the findings that a user may not see with one that has the severity of the first. */
export function findingsFor<Shown extends ShownFinding>(
  findings: readonly Shown[],
  may: MayInspect,
) {
  const isHidden = ({ topics = [] }: Shown) => !topics.every(may);
  const first = findings.find(isHidden);
  const replacement = first && {
    level: first.level,
    text: HIDDEN_QUEUE,
    fact: "the diagnosis has a finding about it",
    advice: "Ask an administrator",
    command: null,
  };
  return findings.filter((finding) => finding === first || !isHidden(finding))
    .map((finding) => finding === first ? replacement! : finding);
}
