/** PURE. This module builds the entry of a finished job from its result, its message and its details. */

import type { DateMs, LogMs } from "../../../base/time/time_kinds.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { DetailsState, EntryStep, HistoryEntry } from "../../../protocol/jobs/job_history.ts";
import { idIn } from "../dispatch/job_headers.ts";
import type { StoredResult } from "../results/group_results.ts";
import { dateOrNull } from "../results/result_batch.ts";
import { hasLargeValues, type StoredStep } from "../../workflows/job_record.ts";
import type { SharePartition, WorkGroup } from "../table/work_group.ts";
import type { DetailsBuffer, JobDetails } from "./details_buffer.ts";

export interface FinishedJob {
  readonly result: StoredResult;
  readonly owner: SharePartition;
  readonly details: JobDetails | null;
  readonly hasRun: boolean;
}

/** A wait resets the attempts of a job, so only its steps show that a suspended job has run. */
export function hasRun(group: WorkGroup, result: StoredResult, buffer: DetailsBuffer): boolean {
  if (result.attempts > 0 || result.error !== null) return true;
  if (!group.settings.steps) return false;
  const details = buffer.of(group.name, result.sequence);
  return details === null || (details.record?.steps.length ?? 0) > 0;
}

/** Returns whether the message of a result must be kept until the result has been copied. */
export function needsMessage({ result }: Pick<FinishedJob, "result">): boolean {
  return result.count === 1 && result.outcome !== "lost" && result.successor === null;
}

export function entryFor(
  { result, owner, details, hasRun }: FinishedJob,
  message: BatchRecord | null,
  keepsInputs: boolean,
  dateOf: (timeMs: LogMs) => DateMs,
): HistoryEntry {
  const errors = details?.errors ?? (result.error === null ? [] : [result.error]);
  const signals = details?.record?.signals ?? [];
  const input = keepsInputs ? message : null;
  const absence = hasRun || needsMessage({ result }) ? "missing" : "never_ran";
  return {
    summary: {
      group: owner.group,
      topic: owner.topic,
      partition: owner.partition,
      offset: result.offset,
      count: result.count,
      raftGroupId: owner.raftGroupId,
      // A full table of ids leaves a result without the id that its message has.
      id: result.id ?? (message && idIn(message)),
      state: result.outcome,
      attempts: result.attempts,
      enqueuedAtMs: result.enqueuedAtMs ?? dateOrNull(message?.timestampMs ?? 0),
      endedAtMs: dateOf(result.endedAtMs),
      endedAtLogMs: result.endedAtMs,
      sequence: result.sequence,
      runMs: result.runMs,
      input: input ? "kept" : message ? "omitted" : absence,
      details: stateOfDetails(result, details),
      successor: result.successor,
    },
    key: message?.key ?? null,
    value: input?.value ?? null,
    details: {
      headers: input?.headers ?? [],
      result: result.value,
      errors: errors.map((error) => ({ ...error, atMs: dateOf(error.atMs) })),
      steps: details?.record?.steps.map((step) => stepWithDates(step, dateOf)) ?? [],
      parent: details?.record?.link?.parent ?? null,
    },
    ...signals.length > 0 && { droppedSignals: signals.map(({ name }) => name) },
    ...result.restarts > 0 && { restarts: result.restarts },
  };
}

/**
 * Every attempt but the last has failed, so errors that the group did not keep can be counted. Large
 * values are deleted with their job, and no entry has them.
 */
function stateOfDetails({ attempts }: StoredResult, details: JobDetails | null): DetailsState {
  if (details === null) return "missing";
  const isShortened = details.errors.length < attempts - 1 || hasLargeValues(details.record);
  return isShortened ? "shortened" : "kept";
}

function stepWithDates(step: StoredStep, dateOf: (timeMs: LogMs) => DateMs): EntryStep {
  const { startedAtMs, endedAtMs, untilMs } = step;
  return {
    ...step,
    startedAtMs: dateOf(startedAtMs),
    endedAtMs: endedAtMs && dateOf(endedAtMs),
    untilMs: untilMs && dateOf(untilMs),
  };
}
