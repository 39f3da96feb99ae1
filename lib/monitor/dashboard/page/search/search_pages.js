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
 * Continues a search, and returns all that has been found. `read` sends a request.
 * `next` is undefined before the first page, and null after the last.
 */
export async function continueSearch(found, conditions, read) {
  const wanted = found.jobs.length + PAGE_SIZE;
  for (let count = 0; count < MAX_REQUESTS && found.next !== null; count += 1) {
    const page = await read({
      ...conditions,
      after: found.next,
      limit: wanted - found.jobs.length,
    });
    const omissions = [...found.omissions, ...page.omissions].map((one) => [one.message, one]);
    found = {
      ...found,
      jobs: [...found.jobs, ...page.jobs],
      omissions: [...new Map(omissions).values()],
      searchedBackTo: page.searched_back_to,
      next: page.next,
    };
    if (found.jobs.length >= wanted) break;
  }
  return found;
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

/** A rerun leaves out cancelled and expired jobs, unless its filter names their state. */
export const canRunAgain = ({ state, ended_at: endedAt, input }, filter) =>
  endedAt !== null && input === "kept" &&
  (state === filter.state || (state !== "cancelled" && state !== "expired"));

/**
 * Returns the `group` and the `filter` with which all found jobs run again. The filter excludes the
 * jobs that end after the search. Returns null if there is no such job, or no condition.
 */
export function bulkRerunOf({ group, ...filter }, { jobs, startedMs }) {
  const ended = jobs.filter((job) => canRunAgain(job, filter));
  if (ended.length === 0 || Object.keys(filter).length === 0 || "address" in filter) return null;
  const newestMs = ended.reduce((newest, { time }) => Math.max(newest, Date.parse(time)), 0);

  // `until` dates a dead job by when it was added.
  const endMs = Math.min(startedMs, Date.parse(filter.ended_until) || Infinity);
  const isByEnd = "ended_since" in filter || "ended_until" in filter;
  return {
    group,
    filter: {
      ...filter,
      until: new Date(newestMs).toISOString(),
      ...isByEnd && { ended_until: new Date(endMs).toISOString() },
    },
  };
}

/** The number of characters that an excerpt shows before a match. */
const LEAD_CHARACTERS = 30;

/**
 * Returns the text `before` the first match of a search's text, the `match` and the text `after` it,
 * or null if there is none. Like the servers, it ignores case and the spaces around punctuation.
 */
export function excerptOf(text, term) {
  const pattern = term.split(/\s*([{}[\],:])\s*/)
    .map((part, at) => {
      const literal = part.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");
      return at % 2 === 0 ? literal : `\\s*${literal}\\s*`;
    }).join("");
  const match = new RegExp(pattern, "i").exec(text);
  if (match === null) return null;
  const from = Math.max(0, match.index - LEAD_CHARACTERS);
  const before = (from > 0 ? "… " : "") + text.slice(from, match.index);
  return { before, match: match[0], after: text.slice(match.index + match[0].length) };
}
