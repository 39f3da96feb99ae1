/** PURE. This module defines the findings about the histories of work groups. */

import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";

const MAX_FAILING_SECONDS = 60;
/** A gap is reported for this long. */
const RECENT_SECONDS = 3_600;

export const HISTORY_FINDINGS = {
  history_stalled: {
    level: "warning",
    meaning: `No finished job could be copied to a queue's history for ${MAX_FAILING_SECONDS} s.`,
    threshold: MAX_FAILING_SECONDS,
    label: "history stalled",
    alert: {
      name: "TrilogJobHistoryIsStalled",
      expression: [
        `max by (job, group, topic) (trilog_jobs_history_failing_seconds) >= ${MAX_FAILING_SECONDS}`,
      ],
      duration: "1m",
      severity: "warning",
      summary: "The history of queue {{ $labels.group }} is stalled",
      description: "Finished jobs cannot be copied to {{ $labels.topic }}. Jobs still run, but " +
        "the history gets a gap after ten minutes. Run `trilog explain` to find the cause.",
    },
  },
  history_gap: {
    level: "warning",
    meaning: `A job that finished in the last ${RECENT_SECONDS / 60} minutes got no entry in its ` +
      "queue's history.",
    threshold: RECENT_SECONDS,
    label: "history has a gap",
    alert: {
      name: "TrilogJobHistoryHasAGap",
      expression: [
        `min by (job, group) (trilog_jobs_history_since_gap_seconds) < ${RECENT_SECONDS}`,
      ],
      duration: null,
      severity: "warning",
      summary: "The history of queue {{ $labels.group }} has a gap",
      description: "Some finished jobs have no entry, so a search does not find them. " +
        "`trilog explain GROUP` names the cause.",
    },
  },
} as const satisfies FindingDefinitions;
