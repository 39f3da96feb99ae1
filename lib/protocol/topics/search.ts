/**
 * PURE. This module declares the methods that search for jobs. A search reads a group's unfinished
 * jobs and its results at the coordinator, and its history at the broker that leads the history's
 * partition. `../../client/search/DESIGN.md` explains how the three are merged.
 */

import * as t from "../../base/encoding/codec.ts";
import {
  END_TIMES_LEVEL,
  JSON_SPACING_LEVEL,
  RETIRED_JOBS_LEVEL,
  WORKFLOWS_LEVEL,
} from "../../base/stored_levels.ts";
import { historyGap } from "../jobs/job_history.ts";
import { contentFields } from "../jobs/job_messages.ts";
import { STATUS_STATES } from "../jobs/job_results.ts";
import { failedAttempt } from "../jobs/jobs.ts";
import { partitionFields, readMethod, type RequestOf, type ResponseOf } from "../method.ts";
import { obstacleField } from "../jobs/job_versions.ts";
import { imitationField, restartsField } from "../jobs/reruns.ts";

/** The number of jobs in one page of a search. */
export const MAX_FOUND_JOBS = 1_000;
export const DEFAULT_FOUND_JOBS = 100;
/** A job whose result is no longer stored has no state that a search could ask for. */
export const SEARCHED_STATES = STATUS_STATES.filter((state) => state !== "forgotten");
/** The size of the text that a search looks for, in UTF-8. */
export const MAX_SEARCH_TEXT_BYTES = 1_024;
/** The number of offset ranges in one `broker.search`, and of its `textMatches`. */
export const MAX_SEARCHED_RANGES = 1_000;
/** A position that lies after all offsets and sequence numbers, and a time after all dates. */
export const NEWEST = Number.MAX_SAFE_INTEGER;

/** The conditions of a search. A job must meet all that are not null. */
export const searchFilter = t.record({
  address: t.nullable(t.record({ topic: t.name, partition: t.whole, offset: t.whole })),
  idPrefix: t.nullable(t.text),
  key: t.nullable(t.binary),
  state: t.nullable(t.word(...STATUS_STATES)),
  /** A text in the id, the key, the input, the result or an error. See `search_matching.ts`. */
  text: t.nullable(t.text),
  /** Both bounds are inclusive. */
  sinceMs: t.nullable(t.whole),
  untilMs: t.nullable(t.whole),
  /** Inclusive bounds on the time of a job's finish or death. No other job meets them. */
  endedSinceMs: t.since(END_TIMES_LEVEL, t.nullable(t.whole), null),
  endedUntilMs: t.since(END_TIMES_LEVEL, t.nullable(t.whole), null),
  /** Whether `text` also matches with other white space around JSON's punctuation. */
  ignoreSpacing: t.since(JSON_SPACING_LEVEL, t.flag, false),
});
export type SearchFilter = t.Decoded<typeof searchFilter>;

export const ANY_END = { endedSinceMs: null, endedUntilMs: null } as const;
export const ANY_TIME = { sinceMs: null, untilMs: null, ...ANY_END } as const;

export const ANY_JOB: SearchFilter = {
  address: null,
  idPrefix: null,
  key: null,
  state: null,
  text: null,
  ignoreSpacing: false,
  ...ANY_TIME,
};

const offsetRanges = t.list(t.record({ from: t.whole, to: t.whole }));

/** How far a request has come. */
const progressFields = {
  /** The positions below this one remain to be searched. It is null if none remain. */
  next: t.nullable(t.whole),
  /** The time of the oldest job that was examined, or null if there was none. */
  reachedMs: t.nullable(t.whole),
  /** The work that the request has done, as the size of what it has read. */
  searchedBytes: t.whole,
} as const;

/** Identifies a result of a group, and its entry. The time tells apart groups of the same name. */
export const resultPosition = t.record({ sequence: t.whole, logMs: t.whole });
export type ResultPosition = t.Decoded<typeof resultPosition>;

const foundMessage = t.record({
  offset: t.whole,
  timestampMs: t.whole,
  ...contentFields,
  /** Whether a part of the message was left out, because it exceeds what an entry would keep. */
  isShortened: t.flag,
});
export type FoundMessage = t.Decoded<typeof foundMessage>;

/**
 * Returns the messages of a partition that match a filter, newest first. It ends after `limit`
 * messages or a bounded amount of work, so only `next` shows whether it has searched everything.
 */
export const searchMethod = readMethod("broker.search", {
  ...partitionFields,
  /** The offsets to search, in ascending order. They may exceed the end of the partition. */
  ranges: offsetRanges,
  filter: searchFilter,
  /**
   * If this is set, the filter applies to the jobs that the messages describe as entries of a group's
   * history, and the group's gaps are returned too. Entries from `before` on are left out.
   * Otherwise each message is the input of a job, and the filter's address and state are ignored.
   */
  history: t.nullable(t.record({ group: t.name, before: t.nullable(resultPosition) })),
  /** The offsets of the jobs that have the filter's text somewhere else than in their messages. */
  textMatches: t.list(t.whole),
  limit: t.whole,
}, {
  messages: t.list(foundMessage),
  /**
   * The searched offsets that have no message, in descending order. For a history, these are only
   * the offsets that retention has deleted or that an unclean recovery has lost.
   */
  absent: offsetRanges,
  /** Whether an entry of a history might have matched if it had all of its job's input and errors. */
  hasUndecided: t.flag,
  ...progressFields,
});
export type SearchRequest = Omit<RequestOf<typeof searchMethod>, keyof typeof partitionFields>;
export type SearchResponse = ResponseOf<typeof searchMethod>;

/** A group as it is when a search begins. */
const searchedGroup = t.record({
  group: t.name,
  /** False if the caller may see the group, but not its messages. The rest is then empty. */
  isReadable: t.flag,
  partitions: t.list(t.record({ topic: t.name, partition: t.whole, raftGroupId: t.token })),
  /** The topic of the history, or null if there is none or the caller may not read it. */
  historyTopic: t.nullable(t.name),
  isHistoryHidden: t.flag,
  /** The first result for which the caller cannot rely on an entry. */
  uncopied: resultPosition,
  /** A gap that has not been appended to the history yet. */
  gap: t.nullable(historyGap),
  /**
   * Is set if jobs have finished before the history began at `untilMs`. Those with the sequence
   * numbers in [from, to) still have results.
   */
  unrecorded: t.nullable(t.record({ from: t.whole, to: t.whole, untilMs: t.whole })),
  /** The sequence number of the next result. It is null if the group keeps no results. */
  nextSequence: t.nullable(t.whole),
  /** The total of the results that were evicted. */
  evictedResults: t.whole,
});
export type SearchedGroup = t.Decoded<typeof searchedGroup>;

/** Returns one group, or else all groups of a coordinator partition that the caller may see. */
export const beginSearchMethod = readMethod(
  "groups.begin_search",
  { ...partitionFields, group: t.nullable(t.name) },
  { groups: t.list(searchedGroup) },
);

const foundJob = t.record({
  /** The offset or the sequence number, in the order of which the job was found. */
  position: t.whole,
  /** The time by which the job is ordered, and with which the filter's bounds are compared. */
  timeMs: t.whole,
  topic: t.name,
  partition: t.whole,
  offset: t.whole,
  count: t.whole,
  raftGroupId: t.token,
  id: t.nullable(t.text),
  state: t.word(...STATUS_STATES),
  attempts: t.whole,
  /** The JSON text of the result. */
  result: t.nullable(t.text),
  errors: t.list(failedAttempt),
  enqueuedAtMs: t.nullable(t.whole),
  readyAtMs: t.nullable(t.whole),
  endedAtMs: t.nullable(t.whole),
  runMs: t.nullable(t.whole),
  /** The offset of the job that has superseded a cancelled one. */
  successor: t.nullable(t.whole),
  /** The job's message, or null if it has been deleted. */
  message: t.nullable(foundMessage),
  /** A number that differs for each death of a job. It is null unless the job is listed as dead. */
  deathStamp: t.since(RETIRED_JOBS_LEVEL, t.nullable(t.whole), null),
  isImitation: imitationField,
  /** Whether the job is listed as dead, and is a child whose parent has been told of its death. */
  isReported: t.since(WORKFLOWS_LEVEL, t.flag, false),
  restarts: restartsField,
  obstacle: obstacleField,
});
export type WireFoundJob = t.Decoded<typeof foundJob>;

const foundJobs = t.record({
  jobs: t.list(foundJob),
  /** Whether a job might have matched if its message, result or errors had not been deleted. */
  isIncomplete: t.flag,
  /** The date from which on the group has all results, 0 if it lacks none, or null if it keeps none. */
  resultsSinceMs: t.nullable(t.whole),
  ...progressFields,
});
export type FoundJobs = t.Decoded<typeof foundJobs>;

const groupSearchFields = {
  ...partitionFields,
  group: t.name,
  filter: searchFilter,
  /** The request searches the positions below this one. */
  before: t.whole,
  limit: t.whole,
} as const;

/**
 * Searches the jobs of a share partition that were unfinished when the search began, by descending
 * offset. `nextSequence` and `evictedResults` are the group's values of that moment.
 */
export const searchUnfinishedMethod = readMethod(
  "groups.search_unfinished",
  {
    ...groupSearchFields,
    /** The Raft group id of the topic partition. */
    partitionId: t.token,
    nextSequence: t.nullable(t.whole),
    evictedResults: t.whole,
  },
  foundJobs,
);

/** Searches results by descending sequence number down to `from`, which is 0 without a history. */
export const searchResultsMethod = readMethod(
  "groups.search_results",
  { ...groupSearchFields, from: t.whole },
  foundJobs,
);
