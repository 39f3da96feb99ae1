/**
 * This module collects all that is stored about one job: its entry or its current state, its steps
 * and its log lines. The library, the HTTP API and the command line share it.
 */

import { sleep } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { DetailsState, EntryStep } from "../../protocol/jobs/job_history.ts";
import {
  describeWorkMethod,
  getJobMethod,
  MAX_RESULT_BYTES,
  MAX_STEP_VALUE_BYTES,
  type WireTimeline,
  type WorkSettings,
} from "../../protocol/mod.ts";
import { callCoordinatorOf } from "../connection/coordinators.ts";
import { parsedJson, validJson } from "../jobs/job_json.ts";
import type { JobTarget } from "../jobs/job_status_reader.ts";
import { readJobLines } from "../logs/log_reader.ts";
import type { JobLogLine } from "../logs/log_types.ts";
import { publicTimelineOf, readTimeline } from "../workflows/job_signals.ts";
import type { ValueOptions } from "../values/value_options.ts";
import { findJob } from "./find_job.ts";
import type { JobHistory } from "./history_types.ts";
import { publicJobOf } from "./job_search.ts";
import type { SearchAccess } from "./search_sources.ts";
import type { SearchedJob } from "./source_reads.ts";
import { SEARCH_TIMEOUT_MS } from "./search_sources.ts";

/** The history of a job, whose values are JSON text. */
export interface StoredHistory {
  readonly job: SearchedJob;
  readonly timeline: Omit<WireTimeline, "next">;
  readonly details: DetailsState;
  /** It is absent unless the job has finished with signals that no wait has consumed. */
  readonly droppedSignals?: readonly string[];
  readonly lines: readonly JobLogLine[];
  readonly areLinesHidden: boolean;
}

type Progress = Pick<StoredHistory, "job" | "timeline" | "details" | "droppedSignals">;

const NO_TIMELINE = { parent: null, steps: [], signals: [], lifetime: null };
/** How long a read waits for the entry of a job that has just finished. */
const ENTRY_WAIT_MS = 2_000;
const ENTRY_POLL_MS = 100;
/** A worker sends its last lines within this time after its attempt has ended. */
const LAST_LINES_MS = 500;

/** Rejects with `no_such_job`, whose message says what the search could not examine. */
export async function readJobHistory(
  client: SearchAccess,
  group: string,
  target: JobTarget,
): Promise<StoredHistory> {
  const found = await findJob(client, group, target);
  const { settings, createdAtMs } = await callCoordinatorOf(
    client,
    group,
    describeWorkMethod,
    { group },
    SEARCH_TIMEOUT_MS,
  );
  const progress = await progressOf(client, found, settings);
  const { job } = progress;
  const logTopic = settings.history?.logTopic ?? null;
  // A job that had no entry a moment ago has just finished, whatever this machine's clock says.
  const isRecent = found.entry === null && job.entry !== null;
  const ageMs = isRecent ? 0 : Math.max(0, client.clock.wallMs() - lastRunEndMs(progress));
  if (logTopic !== null && ageMs < LAST_LINES_MS) await sleep(client.clock, LAST_LINES_MS - ageMs);
  const lines = logTopic === null ? [] : await linesOf(client, logTopic, job, createdAtMs);
  return { ...progress, lines: lines ?? [], areLinesHidden: lines === null };
}

/** A run ends when its job finishes, when it fails, or when it begins a wait. */
function lastRunEndMs({ job, timeline: { steps } }: Progress): number {
  const lastStepMs = steps.reduce((latest, { startedAtMs }) => Math.max(latest, startedAtMs), 0);
  return job.endedAtMs ?? Math.max(job.errors.at(-1)?.atMs ?? 0, lastStepMs);
}

async function progressOf(
  client: SearchAccess,
  found: SearchedJob,
  { steps, history }: WorkSettings,
): Promise<Progress> {
  const { clock } = client;
  const { queue: group, topic, partition, offset, raftGroupId } = found;
  const address = { topic, partition, offset, raftGroupId };
  const endMs = clock.monotonicMs() + ENTRY_WAIT_MS;
  for (let job = found;; job = await findJob(client, group, { address, id: null })) {
    if (job.entry !== null) {
      const { summary: { details }, details: { parent, steps } } = job.entry;
      const timeline = { parent, steps: steps.map(withValidValues), signals: [], lifetime: null };
      const { droppedSignals } = job.entry;
      return { job, timeline, details, ...droppedSignals && { droppedSignals } };
    }
    // Steps are deleted when their job finishes, so they count only if it is still open afterwards.
    const timeline = steps ? await readTimeline(client, group, address) : NO_TIMELINE;
    if (job.state === "unscanned" || await isOpen(client, job)) {
      return {
        job,
        timeline,
        details: job.errors.length < job.attempts - 1 ? "shortened" : "kept",
      };
    }
    const mayGetEntry = Boolean(history) || job.endedAtMs === null;
    if (!mayGetEntry || clock.monotonicMs() >= endMs) {
      return { job, timeline: NO_TIMELINE, details: "missing" };
    }
    await sleep(clock, ENTRY_POLL_MS);
  }
}

/** The state does not tell, because a dead job may have left the list of dead jobs. */
async function isOpen(client: SearchAccess, job: SearchedJob): Promise<boolean> {
  const { queue: group, topic, partition, offset } = job;
  const request = { group, topic, partition, offset };
  const open = await callCoordinatorOf(client, group, getJobMethod, request, SEARCH_TIMEOUT_MS);
  return open.job !== null;
}

/** Returns null if the caller may not read the lines. */
async function linesOf(
  client: SearchAccess,
  logTopic: string,
  job: SearchedJob,
  groupCreatedAtMs: number,
) {
  try {
    return await readJobLines(client, logTopic, { ...job, group: job.queue, groupCreatedAtMs });
  } catch (thrown) {
    if (toTrilogError(thrown).code !== "not_authorized") throw thrown;
    return null;
  }
}

/** Any producer of a history can write an entry, and its values are embedded in responses as they are. */
function withValidValues(step: EntryStep): WireTimeline["steps"][number] {
  return {
    ...step,
    error: step.error ?? null,
    largeValue: null,
    value: validJson(step.value, MAX_STEP_VALUE_BYTES),
    signals: step.kind === "signal" ? step.signals ?? [] : step.signals,
    children: step.children?.map((child) => ({
      ...child,
      ending: child.ending &&
        { ...child.ending, value: validJson(child.ending.value, MAX_RESULT_BYTES) },
    })) ?? null,
  };
}

export function publicHistoryOf<Input, Result>(
  { job, timeline, ...rest }: StoredHistory,
  values: ValueOptions = {},
): JobHistory<Input, Result> {
  const steps = publicTimelineOf(timeline, (text) => parsedJson(text, values));
  return { ...publicJobOf(job, values), ...steps, ...rest } as JobHistory<Input, Result>;
}
