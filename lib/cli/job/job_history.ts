/** This module shows a job from its group's history, for `trilog job show`. */

import { displayText } from "../../base/encoding/bytes.ts";
import { counted } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import { statusWith } from "../../coordinator/jobs/results/job_status.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import type { StoredHistory } from "../../client/search/job_history.ts";
import { resultJsonOf } from "../../client/search/job_search.ts";
import type { FoundInput } from "../../client/search/search_types.ts";
import type { WireJobStatus } from "../../protocol/mod.ts";
import { timestampText } from "../consume/message_printer.ts";
import { timelineLines, timelineObject } from "./job_timeline.ts";
import { errorLines, indented, jobObject, resultLines, statusObject } from "./job_view.ts";
import { groupLabel } from "../../protocol/jobs/queue_terms.ts";

const SHOWN_LOG_LINES = 20;

const INPUT_TITLES: Readonly<Record<FoundInput, string>> = {
  kept: "value:",
  shortened: "value, shortened:",
  omitted: "the history keeps no inputs",
  never_ran: "the history has no input, because the job never ran",
  missing: "the message has been deleted",
};
const DETAILS_NOTES = {
  kept: [],
  shortened: ["", "some errors or values of steps were too many or too large to be kept"],
  missing: ["", "the steps and earlier errors are not available"],
} as const;

function statusOf({ job }: StoredHistory): WireJobStatus {
  const { state, id, attempts, errors, enqueuedAtMs, endedAtMs, runMs } = job;
  return statusWith(job, {
    state,
    id,
    attempts,
    enqueuedAtMs,
    endedAtMs,
    runMs,
    value: resultJsonOf(job)?.text ?? null,
    error: state === "done" ? null : errors.at(-1) ?? null,
    successor: job.successor,
  });
}

/** Returns the fields that a stored result has for `--json`, and those that only a history has. */
export function historyObject(history: StoredHistory): object {
  const { job: { input, key, value, headers, errors }, details, lines, areLinesHidden } = history;
  return {
    ...statusObject(statusOf(history)),
    ...jobObject({ key, value, headers }),
    input,
    ...history.job.restarts > 0 && { restarts: history.job.restarts },
    errors,
    details,
    ...history.droppedSignals && { droppedSignals: history.droppedSignals },
    timeline: timelineObject(history.timeline),
    lines,
    areLinesHidden,
  };
}

export function historyLines(history: StoredHistory, maxWidth: number): string[] {
  const { job, timeline, timeline: { parent }, details } = history;
  const { input, key, value, errors, endedAtMs, timeMs } = job;
  const fields = {
    key: key && displayText(key),
    restarts: job.restarts > 0 ? `${job.restarts}; the timeline begins at the last one` : null,
    parent: parent && `${formatJobAddress(parent)} of ${groupLabel(parent.group, [parent.topic])}`,
  };
  return [
    ...resultLines(
      { ...statusOf(history), error: null },
      fields,
      timeline.steps.length > 0 ? errors.length : 0,
      timeline.lifetime,
    ),
    "",
    ...input === "kept" && value === null ? ["the value is null"] : [INPUT_TITLES[input]],
    ...value === null ? [] : indented(displayText(value)),
    ...timelineLines(job, timeline, endedAtMs ?? timeMs, maxWidth),
    ...droppedSignalLines(history),
    ...errorLines(errors, timeline.lifetime),
    ...DETAILS_NOTES[details],
    ...logLines(history),
  ];
}

function droppedSignalLines({ droppedSignals = [] }: StoredHistory): string[] {
  if (droppedSignals.length === 0) return [];
  const lines = [...Map.groupBy(droppedSignals, (name) => name)]
    .map(([name, { length }]) => `  ${printable(name)}${length > 1 ? ` (${length} times)` : ""}`);
  return ["", "signals that were accepted, but never consumed:", ...lines];
}

function logLines({ lines, areLinesHidden }: StoredHistory): string[] {
  if (areLinesHidden) return ["", "the log is hidden, because it needs the consume permission"];
  if (lines.length === 0) return [];
  const earlier = lines.length - SHOWN_LOG_LINES;
  return [
    "",
    earlier > 0 ? `log, after ${counted(earlier, "line")} that trilog job logs shows:` : "log:",
    ...lines.slice(-SHOWN_LOG_LINES).map(({ atMs, attempt, text }) =>
      `  ${timestampText(atMs)}  #${attempt}  ${printable(text, "\t")}`
    ),
  ];
}
