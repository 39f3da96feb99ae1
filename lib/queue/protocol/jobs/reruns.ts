/** PURE. This module defines what clients and coordinators share about jobs that are run again. */

import * as t from "../../../base/encoding/codec.ts";
import { RETIRED_JOBS_LEVEL } from "../../../base/levels.ts";
import { method, partitionFields } from "../method.ts";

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

/** Cancels the dead jobs that are unchanged and that nothing depends on. It is idempotent. */
export const retireJobsMethod = method(
  "groups.retire_jobs",
  { ...partitionFields, group: t.name, jobs: t.list(deadJob) },
  { outcomes: t.list(retirement) },
  { since: RETIRED_JOBS_LEVEL, act: "cancel the originals of reruns" },
);
