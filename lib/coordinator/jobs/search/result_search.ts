/**
 * This module searches the results of a group, newest first. They stand in for the entries that a
 * history does not have yet, and for all finished jobs of a group without a history. A result has
 * neither a key nor an input, so these are searched in the job's message while that exists.
 */

import type { RequestOf } from "../../../protocol/method.ts";
import {
  ANY_TIME,
  type FoundJobs,
  type FoundMessage,
  MAX_SEARCHED_RANGES,
  type SearchResponse,
  type searchResultsMethod,
} from "../../../protocol/topics/search.ts";
import { earliestFinishMs } from "../../../protocol/topics/search_matching.ts";
import type { SharePartition } from "../table/work_group.ts";
import { isExpired } from "../results/job_status.ts";
import {
  factsOfResult,
  FoundJobList,
  type GroupSearch,
  JOB_BYTES,
  type JobFacts,
  lacksErrors,
  matchesWithoutMessage,
  type SearchedContext,
  STEP_TEXT_BYTES,
  textBytesOf,
  withMessage,
} from "./group_search.ts";
import { mergedRanges } from "./unfinished_search.ts";

type Request = RequestOf<typeof searchResultsMethod>;

/** The number of partitions in which one request searches messages. */
const MAX_PARTITIONS = 16;

interface Candidate {
  readonly sequence: number;
  readonly owner: SharePartition;
  readonly facts: JobFacts;
  readonly hasText: boolean;
}

interface Selection extends Pick<FoundJobs, "next" | "reachedMs" | "searchedBytes"> {
  readonly candidates: readonly Candidate[];
}

export async function searchResults(search: GroupSearch, request: Request): Promise<FoundJobs> {
  const selection = await search.step((context) => select(context, search, request));
  let { candidates, searchedBytes } = selection;
  for (;;) {
    const searched = await searchMessages(search, candidates);
    for (const response of searched.values()) searchedBytes += response.searchedBytes;
    const found = new FoundJobList(search.limit);
    const decided = collect(search, candidates, searched, found);
    if (decided === 0 && candidates.length > 0) {
      // The response has ended at messages with higher offsets, whose jobs have finished earlier.
      candidates = candidates.slice(0, Math.ceil(candidates.length / 4));
      continue;
    }
    const last = decided < selection.candidates.length ? candidates[decided - 1] : null;
    const next = last?.sequence ?? selection.next;
    const reachedMs = last?.facts.endedAtMs ?? selection.reachedMs;
    const context = search.current();
    // The search does not read the entries of these results, even if they have been copied since.
    found.isIncomplete ||= next === null && replacesEntries(request) &&
      (context.results?.oldest?.sequence ?? Infinity) > request.from;
    return found.response(context, { next, reachedMs, searchedBytes });
  }
}

/** The search skips the entries of such results, so it must list them even if they have expired. */
function replacesEntries({ from }: Request): boolean {
  return from > 0;
}

/** Returns the next results that match as far as the coordinator can tell. */
function select(context: SearchedContext, { matcher, limit }: GroupSearch, request: Request) {
  const { idPrefix, key, text, address } = matcher.filter;
  const owners = new Map(context.group.sharePartitions.values().map((one) => [one.number, one]));
  const maxCount = (idPrefix ?? key ?? text) === null ? limit : MAX_SEARCHED_RANGES;
  const candidates: Candidate[] = [];
  let searchedBytes = 0;
  let reachedMs: number | null = null;
  for (const result of context.results?.newestFirst(request.before) ?? []) {
    const { sequence, offset, count, id } = result;
    if (sequence < request.from) break;
    if (candidates.length >= maxCount || searchedBytes >= STEP_TEXT_BYTES) {
      return { candidates, next: sequence + 1, reachedMs, searchedBytes } satisfies Selection;
    }
    const owner = owners.get(result.sharePartition)!;
    reachedMs = context.time.toDate(result.endedAtMs, context.nowMs);
    if (reachedMs < earliestFinishMs(matcher.filter)) break;
    searchedBytes += JOB_BYTES;
    const { topic, partition } = owner;
    const isCandidate = matcher.hasState(result.outcome) && matcher.hasTime(reachedMs) &&
      matcher.hasAddress({ topic, partition, offset }, count) &&
      (replacesEntries(request) || !isExpired(context, result)) &&
      (id === null || matcher.hasId(id));
    if (!isCandidate) continue;
    const narrowed = address !== null && { offset: address.offset, count: 1 };
    const facts = { ...factsOfResult(context, owner, result), ...narrowed };
    if (!matcher.hasEndOfResult(facts, () => facts.errors)) continue;
    const hasText = text !== null && matcher.hasTextInDetails(facts.result, facts.errors);
    candidates.push({ sequence, owner, facts, hasText });
    searchedBytes += textBytesOf(facts.result, facts.errors);
  }
  return { candidates, next: null, reachedMs, searchedBytes } satisfies Selection;
}

/** Searches the messages of the candidates in their first few partitions. */
async function searchMessages(
  search: GroupSearch,
  candidates: readonly Candidate[],
): Promise<Map<SharePartition, SearchResponse>> {
  // The bounds in time concern the endings, and not the messages.
  const filter = { ...search.matcher.filter, ...ANY_TIME };
  const byOwner = Map.groupBy(
    candidates.filter(({ facts }) => facts.count === 1),
    (one) => one.owner,
  );
  const searched = new Map<SharePartition, SearchResponse>();
  for (const [owner, own] of byOwner.entries().take(MAX_PARTITIONS)) {
    const ranges = mergedRanges(
      own.map(({ facts }) => ({ from: facts.offset, to: facts.offset + 1 })),
    );
    const textMatches = own.filter(({ hasText }) => hasText).map(({ facts }) => facts.offset);
    const request = { ranges, filter, textMatches, limit: own.length };
    searched.set(owner, await search.searchMessages(owner, request));
  }
  return searched;
}

/** Adds the matching jobs to `found`, and returns the number of candidates that it has decided. */
function collect(
  { matcher }: GroupSearch,
  candidates: readonly Candidate[],
  searched: ReadonlyMap<SharePartition, SearchResponse>,
  found: FoundJobList,
): number {
  for (const [at, { sequence: position, owner, facts }] of candidates.entries()) {
    const { offset, count, endedAtMs } = facts;
    if (found.isFull) return at;
    let message: FoundMessage | null = null;
    if (count === 1) {
      const response = searched.get(owner);
      if (response === undefined || offset < (response.next ?? 0)) return at;
      message = response.messages.find((one) => one.offset === offset) ?? null;
      const isAbsent = response.absent.some(({ from, to }) => offset >= from && offset < to);
      if (message === null && !isAbsent) {
        found.isIncomplete ||= matcher.filter.text !== null && lacksErrors(facts);
        continue;
      }
    }
    const matches = message !== null || matchesWithoutMessage(matcher, facts);
    if (matches) found.add({ ...withMessage(facts, message), position, timeMs: endedAtMs! });
    found.isIncomplete ||= matches === null;
  }
  return candidates.length;
}
