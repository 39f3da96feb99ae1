/** PURE. This module words what a search could not examine. */

import type { TrilogError } from "../../base/errors.ts";
import type { GapReason, HistoryGap } from "../../protocol/jobs/job_history.ts";
import type { JobSearchOmission, JobSearchOmissionKind } from "./search_types.ts";

const GAP_CAUSES: Readonly<Record<GapReason, string>> = {
  evicted: "their results were deleted before they were copied",
  disk_full: "a disk was full",
  stalled: "the history's topic did not accept writes",
  restored: "it was restored from a backup",
  deleted: "a topic was deleted",
};

function omission(queue: string | null, kind: JobSearchOmissionKind, message: string) {
  return { queue, kind, fromMs: null, toMs: null, message };
}

function date(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/\.\d+Z$/, "Z");
}

export function gapOmission({ group, fromMs, toMs, reason }: HistoryGap): JobSearchOmission {
  const period = fromMs === 0 ? `before ${date(toMs)}` : `from ${date(fromMs)} to ${date(toMs)}`;
  const lacks = reason === "restored" ? "may lack" : "lacks";
  const message = `The history of ${group} ${lacks} jobs that finished ${period}, because ` +
    `${GAP_CAUSES[reason]}.`;
  return { ...omission(group, "gap", message), fromMs: fromMs || null, toMs };
}

export function removedEntries(group: string, toMs: number | null): JobSearchOmission {
  const entries = toMs === null ? "Older entries" : `Entries from before ${date(toMs)}`;
  const message = `${entries} have been removed from the history of ${group}.`;
  return { ...omission(group, "removed", message), toMs };
}

export function lostEntries(group: string): JobSearchOmission {
  return omission(group, "gap", `An unclean recovery has lost entries of the history of ${group}.`);
}

export function removedJobs(group: string): JobSearchOmission {
  const message = `Some jobs of ${group} could not be searched in full, because their messages, ` +
    "results or errors were no longer stored.";
  return omission(group, "removed", message);
}

export function partialEntries(group: string): JobSearchOmission {
  const message = `Some finished jobs of ${group} could not be searched in full, because its ` +
    "history lacks all or a part of their inputs or errors. The history does not store the key " +
    "or the input of a job that debouncing replaced, or that was purged together with very many " +
    "others.";
  return omission(group, "removed", message);
}

export function noHistory(group: string, toMs: number | null): JobSearchOmission {
  const jobs = toMs === null ? "its finished jobs" : `jobs that finished before ${date(toMs)}`;
  const message = `Queue ${group} has no history, so ${jobs} cannot be found.`;
  return { ...omission(group, "no_history", message), toMs };
}

export function laterHistory(group: string, toMs: number): JobSearchOmission {
  const message = `The history of ${group} began at ${date(toMs)}, so jobs that finished earlier ` +
    "may be missing.";
  return { ...omission(group, "no_history", message), toMs };
}

export function laterDeaths(group: string, sinceMs: number): JobSearchOmission {
  const message = `Jobs of ${group} that were added before ${date(sinceMs)} and died later were ` +
    "skipped. To find them, select by the time at which they ended, with endedSince or " +
    "ended_since.";
  return { ...omission(group, "gap", message), toMs: sinceMs };
}

export function hiddenJobs(group: string): JobSearchOmission {
  const message = `Queue ${group} was not searched, because that needs the consume permission.`;
  return omission(group, "not_authorized", message);
}

export function hiddenHistory(group: string): JobSearchOmission {
  const message = `The history of ${group} was not searched, because that needs the consume ` +
    "permission for its topic.";
  return omission(group, "not_authorized", message);
}

/** Describes a source whose request has failed. */
export function failedSource(group: string | null, error: TrilogError): JobSearchOmission {
  const isDeleted = ["no_such_group", "no_such_topic", "topic_replaced"].includes(error.code);
  const kind = isDeleted ? "removed" : error.code === "not_authorized" ? error.code : "unavailable";
  const subject = group === null ? "Some queues were" : `Queue ${group} was`;
  return omission(group, kind, `${subject} not searched in full. ${error.message}`);
}
