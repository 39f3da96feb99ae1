/** PURE. This module describes the jobs of debounced groups that newer jobs have replaced. */

import type { WireJobStatus } from "../../protocol/mod.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { type Sentence, sentence } from "../../base/text/sentence.ts";
import { groupNoun } from "../../protocol/nouns.ts";

export type EndedJob = Pick<WireJobStatus, "topic" | "partition" | "successor">;

/** Returns the address of the job that has superseded a job, or null if none has. */
export function successorOf({ topic, partition, successor: offset }: EndedJob): string | null {
  return offset === null ? null : formatJobAddress({ topic, partition, offset });
}

/** Returns the fields that only the status or the result of a superseded job has. */
export function supersededFields(job: EndedJob): { superseded?: true; successor?: string } {
  const successor = successorOf(job);
  return successor === null ? {} : { superseded: true, successor };
}

export function staleRetryWarning(group: string): Sentence {
  const risk = "a retried dead job may overwrite the work of newer jobs with its key";
  return sentence`${groupNoun(group, "Group")} is debounced, so ${risk}`;
}
