/** PURE. This module defines what clients and coordinators share about jobs that are run again. */

import * as t from "../../base/encoding/codec.ts";
import { WORKFLOW_VERSIONS_LEVEL, WORKFLOWS_LEVEL } from "../../base/stored_levels.ts";
import { method, partitionFields } from "../method.ts";
import { COPY_GROUP_HEADER, type Header, ONLY_GROUP_HEADER, onlyGroupOf } from "./only_group.ts";
import { ID_HEADER } from "./job_ids.ts";
import { displayText } from "../../base/encoding/bytes.ts";
import { COORDINATOR_CHANGE } from "../../base/requests/effects.ts";

/** It names the original of a rerun. `client/rerun/originals.ts` has its format. */
export const RERUN_OF_HEADER = "trilog-rerun-of";
/** The id of a rerun consists of a stem, this text and a tag. */
export const RERUN_MARK = "~rerun-";
export const RERUN_TAG = /^[A-Za-z0-9_-]{1,40}$/;
/** The number of jobs in one request to retire them. */
export const MAX_RETIRED_JOBS = 250;

/** Returns the stem of a rerun's id, or null for any other id. */
export function stemOfRerun(id: string | null): string | null {
  const at = id?.lastIndexOf(RERUN_MARK) ?? -1;
  return at >= 0 && RERUN_TAG.test(id!.slice(at + RERUN_MARK.length)) ? id!.slice(0, at) : null;
}

/**
 * Returns whether a job only has the id of a rerun. The reruns of all releases are also reserved for
 * their group, whereas an application may derive any id from that of the job that it is running.
 */
export function imitatesRerun(
  id: string | null,
  headers: readonly Header[],
  topic: string,
): boolean {
  return stemOfRerun(id) !== null && onlyGroupOf(headers, topic) === null;
}

/** It is the last field of each stored form of a job's id, and is set if {@link imitatesRerun}. */
export const imitationField: t.Codec<boolean> = t.since(WORKFLOWS_LEVEL, t.flag, false);

/** Returns the stem of a job that is a rerun, or null for any other job. */
export function stemOfJob(job: { readonly id: string | null; readonly isImitation: boolean }) {
  return job.isImitation ? null : stemOfRerun(job.id);
}

/**
 * Returns whether a message could count as a rerun, which only the consumers of its topic may add.
 * Every header is considered, because a history may omit the last one of a name.
 */
export function isRerunMessage(headers: readonly Header[], topic: string): boolean {
  return headers.some((header) => onlyGroupOf([header], topic) !== null) &&
    headers.some(({ key, value }) =>
      key === ID_HEADER && stemOfRerun(value && displayText(value)) !== null
    );
}

/**
 * Returns the headers with which a message runs in the same group, but is no rerun. For any other
 * message, it returns `headers` itself. Brokers write the new names in place, so nothing else may
 * change, and a name must keep its length.
 */
export function headersOfCopy(headers: readonly Header[], topic: string): readonly Header[] {
  if (!isRerunMessage(headers, topic)) return headers;
  return headers.map(({ key, value }) => ({
    key: key === ONLY_GROUP_HEADER ? COPY_GROUP_HEADER : key,
    value,
  }));
}

/** Only servers of 0.10.0 answer `parent`, `children` and `dead_letter`. */
export const RETIREMENT_OBSTACLES = [
  "parent",
  "children",
  "signals",
  "dead_letter",
  "changed",
] as const;
const retirement = t.word("retired", ...RETIREMENT_OBSTACLES);
export type Retirement = t.Decoded<typeof retirement>;

/** A dead job, with the `deathStamp` that a search has returned. */
const deadJob = t.record({ partitionId: t.token, offset: t.whole, stamp: t.whole });
export type DeadJob = t.Decoded<typeof deadJob>;

/**
 * Cancels the dead jobs that are unchanged, and passes their signals to their reruns. It is
 * idempotent.
 */
export const retireJobsMethod = method(
  "groups.retire_jobs",
  COORDINATOR_CHANGE,
  {
    ...partitionFields,
    group: t.name,
    jobs: t.list(deadJob),
    /** Servers of 0.10.0 need this outside workflows, or they spare jobs on which others depend. */
    always: t.since(WORKFLOWS_LEVEL, t.flag, false),
  },
  { outcomes: t.list(retirement) },
);

/** How often a job has restarted. Its input is then that of its first run, so it is not run again. */
export const restartsField: t.Codec<number> = t.since(WORKFLOW_VERSIONS_LEVEL, t.whole, 0);
