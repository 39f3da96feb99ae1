/** This module decides whether the work groups of a server are idle. `DESIGN.md` has the reasoning. */

import { counted } from "../../base/text/units.ts";
import type { JobGroupSummary } from "../jobs/job_types.ts";

export interface Observer {
  readonly metrics: () => Promise<string>;
  /** Returns the groups of interest, after they have scanned their topics. */
  readonly groups: () => Promise<JobGroupSummary[]>;
}

const SAMPLE =
  /^trilog_(jobs|jobs_(?:outbox_bytes|history_lag_seconds|unsent_dead_letters|(?:completed|cancelled|expired|lost)_total))\{(.*)\} (\S+)$/gm;

interface Sample {
  /** The state of the counted jobs, or else the name of the metric. */
  readonly name: string;
  readonly value: number;
}

/** Returns what keeps each group from being idle. The list is empty if all are idle. */
export async function activitiesOf({ metrics, groups }: Observer): Promise<string[]> {
  const [before, summaries, after] = [await metrics(), await groups(), await metrics()];
  return summaries.filter(({ topics }) => topics.length > 0).flatMap((summary) => {
    const [first, second] = [before, after].map((text) => samplesOf(text, summary.group));
    const isSettled = first.length > 0 && JSON.stringify(first) === JSON.stringify(second);
    const activity = activityOf(summary, second) ?? (isSettled ? null : "is still changing");
    return activity === null ? [] : [`${summary.group} ${activity}`];
  });
}

function samplesOf(metrics: string, group: string): Sample[] {
  return [...metrics.matchAll(SAMPLE)]
    .filter(([, , labels]) => labels.includes(`group="${group}"`))
    .map(([, metric, labels, value]) => (
      { name: /\bstate="(\w+)"/.exec(labels)?.[1] ?? metric, value: Number(value) }
    ));
}

function activityOf(
  { workers, isPaused, counts }: JobGroupSummary,
  samples: readonly Sample[],
): string | null {
  const sum = (...names: string[]) =>
    samples.reduce((sum, { name, value }) => sum + (names.includes(name) ? value : 0), 0);
  const running = sum("running");
  if (running > 0) return `has ${counted(running, "running job")}`;
  // A blocked job is about to become ready, unless another job can hold its key.
  const unblocked = sum("delayed", "suspended") === 0 ? sum("blocked") : 0;
  const ready = Math.max(sum("ready", "unscanned") + unblocked, counts.ready + counts.unscanned);
  if (ready > 0) {
    const cause = isPaused ? " and is paused" : workers === 0 ? " and no worker" : "";
    return `has ${counted(ready, "ready job")}${cause}`;
  }
  if (sum("jobs_history_lag_seconds") > 0) return "has jobs that are not in its history yet";
  return sum("jobs_outbox_bytes", "jobs_unsent_dead_letters") > 0 ? "has unsent messages" : null;
}
