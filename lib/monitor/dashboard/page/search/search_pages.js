// PURE. This module turns the fields of a search for jobs into a request, and collects its pages.

import { ADDRESS } from "../jobs/job_text.js";

/** The number of jobs after which the search waits for the user. */
const PAGE_SIZE = 20;
/** A request may find nothing although more follow. After so many, the search waits for the user. */
const MAX_REQUESTS = 8;
/** More jobs than a list shows may have finished in the same millisecond. */
const KEYS_PAGE_SIZE = 100;

export const TIME_FIELDS = ["ended_since", "ended_until", "since", "until"];
export const SEARCH_FIELDS = ["text", "group", "state", "id_prefix", "key", ...TIME_FIELDS];

export const NOTHING_FOUND = { jobs: [], omissions: [], searchedBackTo: null, next: undefined };

/**
 * Returns the conditions for the API. A text is an address only if it begins with one of `topics`,
 * because a date such as `2030/1/31` has the same form.
 */
export function conditionsOf({ text, ...others }, topics) {
  if (text === undefined) return others;
  const isAddress = ADDRESS.test(text) && topics.includes(text.split("/")[0]);
  return { ...others, ...isAddress ? { address: text } : { text, ignore_spacing: true } };
}

/**
 * Continues a search, and yields all that has been found after each request. `read` sends a request.
 * `next` is undefined before the first page, and null after the last.
 */
export async function* continueSearch(found, conditions, read) {
  const wanted = found.jobs.length + PAGE_SIZE;
  for (let count = 0; count < MAX_REQUESTS; count += 1) {
    const page = await read({
      ...conditions,
      after: found.next,
      limit: wanted - found.jobs.length,
    });
    const omissions = [...found.omissions, ...page.omissions].map((one) => [one.message, one]);
    yield found = {
      ...found,
      jobs: [...found.jobs, ...page.jobs],
      omissions: [...new Map(omissions).values()],
      searchedBackTo: page.searched_back_to,
      next: page.next,
    };
    if (found.next === null || found.jobs.length >= wanted) return;
  }
}

/**
 * Returns the keys of a page of results by address, with null where none was found. Naming the state
 * and the period keeps the search away from the backlog and from the rest of the history.
 */
export async function keysOfResults(group, results, read) {
  const keys = new Map(results.map(({ address }) => [address, null]));
  for (const [state, jobs] of Map.groupBy(results, ({ state }) => state)) {
    const times = jobs.map((job) => job.ended_at).sort();
    const request = { group, state, since: times[0], until: times.at(-1), limit: KEYS_PAGE_SIZE };
    const missing = new Set(jobs.map(({ address }) => address));
    let after;
    for (let count = 0; count < MAX_REQUESTS && missing.size > 0 && after !== null; count += 1) {
      const page = await read({ ...request, after });
      for (const { address, key } of page.jobs) if (missing.delete(address)) keys.set(address, key);
      after = page.next;
    }
  }
  return keys;
}

/**
 * Returns what running all found jobs again means: the `counts` of those that have ended by group,
 * and a `filter` that excludes the jobs that end after the search. Returns null if there is no such
 * job, or no condition.
 */
export function bulkRerunOf({ group: _, ...filter }, { jobs, startedMs }) {
  const ended = jobs.filter((job) => job.ended_at !== null && job.input === "kept");
  if (ended.length === 0 || Object.keys(filter).length === 0 || "address" in filter) return null;
  const newestMs = ended.reduce((newest, { time }) => Math.max(newest, Date.parse(time)), 0);
  const groups = [...Map.groupBy(ended, ({ group }) => group)];
  // `until` dates a dead job by when it was added.
  const endMs = Math.min(startedMs, Date.parse(filter.ended_until) || Infinity);
  const isByEnd = "ended_since" in filter || "ended_until" in filter;
  return {
    counts: new Map(groups.map(([group, { length }]) => [group, length])),
    filter: {
      ...filter,
      until: new Date(newestMs).toISOString(),
      ...isByEnd && { ended_until: new Date(endMs).toISOString() },
    },
  };
}
