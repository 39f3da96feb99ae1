/**
 * PURE. This module declares the methods that find the jobs with a key. They are not fields of the
 * other queries, so that no server can take a request for one key as a request for all jobs. Unlike
 * those, they follow the scan through a backlog, so a query without a key uses them for that too.
 */

import * as t from "../../base/encoding/codec.ts";
import { expectedJobs, jobState, listedJob, stackField } from "./jobs.ts";
import { partitionFields, readMethod, type RequestOf } from "../method.ts";

/** The place at which a search continues. */
const keyCursor = t.record({
  topic: t.name,
  partition: t.whole,
  from: t.whole,
  /**
   * The end of the partition when the search reached it, or null before that. Later jobs are not
   * searched, so that a search ends although producers continue.
   */
  end: t.nullable(t.whole),
});
export type KeyCursor = t.Decoded<typeof keyCursor>;

const queryFields = {
  ...partitionFields,
  group: t.name,
  /** It is null to find the jobs with any key or none. */
  key: t.nullable(t.binary),
  state: t.nullable(jobState),
  topic: t.nullable(t.name),
  error: t.nullable(t.text),
  /** Whether to find the jobs that might match `error` if all their errors were stored. */
  withoutErrors: t.flag,
  cursor: t.nullable(keyCursor),
  limit: t.whole,
  stack: stackField,
} as const;

/** One request reads only some messages, so a page may be empty although it has a `next`. */
const progressFields = {
  next: t.nullable(keyCursor),
  /**
   * The number of messages that were skipped because the group cannot scan them at present. An
   * unavailable partition counts as one.
   */
  unscanned: t.whole,
  /** The number of jobs whose keys are unknown because their messages have been deleted. */
  unreadable: t.whole,
} as const;

export const listJobsByKeyMethod = readMethod(
  "groups.list_jobs_by_key",
  queryFields,
  { jobs: t.list(listedJob), ...progressFields },
);

/** Returns the next jobs for a bulk action. */
export const selectJobsByKeyMethod = readMethod(
  "groups.select_jobs_by_key",
  queryFields,
  { jobs: t.list(expectedJobs), ...progressFields },
);
export type KeyQuery = RequestOf<typeof selectJobsByKeyMethod>;

export interface KeyPage<Job> {
  readonly jobs: readonly Job[];
  readonly next: KeyCursor | null;
  readonly unscanned: number;
  readonly unreadable: number;
}
