/**
 * This module searches the jobs of a share partition that were unfinished when a search began. The
 * coordinator knows their states and errors, and lets the partition's leader search their messages.
 * A job that has finished since then is still found here, because the search does not read its entry.
 */

import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import { RESULT_OUTCOMES } from "../../../protocol/jobs/job_results.ts";
import type { RequestOf } from "../../../protocol/method.ts";
import {
  ANY_END,
  type FoundJobs,
  type FoundMessage,
  MAX_SEARCHED_RANGES,
  NEWEST,
  type SearchResponse,
  type searchUnfinishedMethod,
} from "../../../protocol/topics/search.ts";
import type { JobMatcher } from "../../../protocol/topics/search_matching.ts";
import type { SharePartition } from "../table/work_group.ts";
import { separatingAwaiting, STORED_STATES, visibleStateOf } from "./job_search.ts";
import type { JobRange } from "../table/job_states.ts";
import {
  factsAt,
  FoundJobList,
  type GroupSearch,
  JOB_BYTES,
  lacksErrors,
  matchesWithoutMessage,
  type SearchedContext,
  STEP_TEXT_BYTES,
  textBytesOf,
  withMessage,
} from "./group_search.ts";

type Request = RequestOf<typeof searchUnfinishedMethod>;

/** The number of spans of the table after which a request takes no further ones. */
const MAX_SPANS = 2_000;
/** The number of jobs whose errors or results one request looks up. */
const MAX_OFFSETS = 10_000;

/** Some ranges, which are complete from an offset on. */
interface RangesFrom {
  readonly from: number;
  readonly ranges: OffsetRange[];
}

/** The jobs that one request examines. */
interface Candidates {
  /** No other job between this offset and the request's `before` can match. */
  readonly from: number;
  readonly ranges: OffsetRange[];
  readonly textMatches: number[];
  /** The jobs that may have had the text in errors that are gone. */
  readonly undecided: number[];
  readonly isLast: boolean;
}

export async function searchUnfinished(search: GroupSearch, request: Request): Promise<FoundJobs> {
  const { matcher, limit } = search;
  const found = new FoundJobList(limit);
  const ownerIn = ({ group }: SearchedContext) => group.sharePartitions.get(request.partitionId);
  const deleted = () => {
    found.isIncomplete = true;
    return found.response(search.current(), { next: null, reachedMs: null, searchedBytes: 0 });
  };
  const first = await search.step((context) => {
    const owner = ownerIn(context);
    return owner && { owner, candidates: candidatesOf(context, owner, matcher, request) };
  });
  if (first === undefined) return deleted();
  const { from, ranges, textMatches, undecided, isLast } = first.candidates;
  const filter = { ...matcher.filter, ...ANY_END };
  const searched = await search.searchMessages(first.owner, { ranges, filter, textMatches, limit });
  return await search.step((context) => {
    const owner = ownerIn(context);
    if (owner === undefined) return deleted();
    const { reachedMs, searchedBytes } = searched;
    const end = collect(context, owner, matcher, searched, found);
    const listed = new Set(found.jobs.map(({ offset }) => offset));
    found.isIncomplete ||= (hasLostResults(context, request) && mayMatchFinished(matcher)) ||
      undecided.some((offset) => offset >= (end ?? searched.next ?? 0) && !listed.has(offset));
    return found.response(context, {
      next: end ?? searched.next ?? (isLast ? null : from),
      reachedMs: end === null ? reachedMs : found.jobs.at(-1)?.timeMs ?? null,
      searchedBytes: searchedBytes + JOB_BYTES * MAX_SPANS * Number(!isLast),
    });
  });
}

function mayMatchFinished({ filter: { state } }: JobMatcher): boolean {
  return state === null || RESULT_OUTCOMES.some((outcome) => outcome === state);
}

/** Returns whether the result of a job that has finished during the search may be gone. */
function hasLostResults({ results }: SearchedContext, { nextSequence, evictedResults }: Request) {
  if (nextSequence === null) return false;
  if (results === undefined) return true;
  const oldest = results.oldest?.sequence ?? results.nextSequence;
  // A result for which there was no room has had no sequence number.
  return oldest > nextSequence ||
    (oldest === nextSequence && results.evictedCount > evictedResults);
}

function candidatesOf(
  context: SearchedContext,
  owner: SharePartition,
  matcher: JobMatcher,
  request: Request,
): Candidates {
  const { address } = matcher.filter;
  const { table } = owner;
  const lowest = address?.offset ?? 0;
  const to = Math.min(request.before, address === null ? NEWEST : address.offset + 1);
  const spans = newestSpans(context, owner, matcher, { from: lowest, to });
  const late = lateResults(context, owner, matcher, request.nextSequence, { from: spans.from, to });
  const ranges = [...spans.ranges, ...late.ranges];
  if (matcher.hasState("unscanned") && !matcher.needsEnd) ranges.push({ from: table.next, to });
  const merged = mergedRanges(ranges, late.from, to);
  const rangesFrom = merged.at(-MAX_SEARCHED_RANGES - 1)?.to ?? late.from;
  const { from, ...details } = matcher.filter.text === null
    ? { from: rangesFrom, textMatches: [], undecided: [] }
    : matchingDetails(
      context,
      owner,
      matcher,
      mergedRanges(merged, rangesFrom, table.next),
      rangesFrom,
    );
  return { from, ranges: mergedRanges(merged, from, to), ...details, isLast: from <= lowest };
}

/** Returns the jobs at the end of a range that have finished since the search began. */
function lateResults(
  { results }: SearchedContext,
  { number }: SharePartition,
  matcher: JobMatcher,
  nextSequence: number | null,
  { from, to }: OffsetRange,
): RangesFrom {
  if (results === undefined || !mayMatchFinished(matcher)) return { from, ranges: [] };
  const late = results.oldestFirst(nextSequence ?? 0).filter((one) =>
    one.sharePartition === number && one.offset < to && one.offset + one.count > from &&
    matcher.hasState(one.outcome) && (one.id === null || matcher.hasId(one.id))
  ).toArray();
  // Sorting a whole table of results would hold the event loop.
  const highest = late.reduce((highest, { offset }) => Math.max(highest, offset), 0);
  const start = late.length > MAX_SPANS ? Math.max(from, highest - MAX_OFFSETS) : from;
  const ranges = late.filter(({ offset, count }) => offset + count > start)
    .map(({ offset, count }) => ({ from: offset, to: offset + count }));
  return { from: start, ranges };
}

/**
 * Returns the unfinished jobs at the end of a range. A table is only read forwards, so this reads
 * windows that widen while they hold few spans.
 */
function newestSpans(
  { nowMs, time, awaitingIn }: SearchedContext,
  owner: SharePartition,
  matcher: JobMatcher,
  range: OffsetRange,
): RangesFrom {
  const { table } = owner;
  const awaiting = awaitingIn?.(owner);
  const state = matcher.filter.state ?? (matcher.needsEnd ? "dead" : null);
  const matches = (jobs: JobRange) =>
    (state === null || visibleStateOf(jobs, nowMs) === state) &&
    matcher.hasEnd(state === "dead" ? time.toDate(jobs.diedAtMs, nowMs) : null);
  const states = STORED_STATES[(state ?? "any") as keyof typeof STORED_STATES] ?? [];
  const lowest = Math.max(range.from, table.first);
  const ranges: OffsetRange[] = [];
  let to = Math.min(range.to, table.next);
  for (let width = MAX_SPANS, examined = 0; to > lowest && examined < MAX_SPANS;) {
    const from = Math.max(lowest, to - width);
    const spans = table.listIn(states, from, to).take(MAX_SPANS + 1).toArray();
    if (spans.length > MAX_SPANS) {
      width = Math.max(MAX_SPANS, Math.ceil((to - from) / 4));
      continue;
    }
    ranges.push(...separatingAwaiting(awaiting, spans).filter(matches));
    examined += spans.length;
    [to, width] = [from, 2 * width];
  }
  return { from: to > lowest ? to : range.from, ranges };
}

/** Returns the union of some ranges within [from, to), in ascending order. */
export function mergedRanges(ranges: readonly OffsetRange[], from = 0, to = NEWEST): OffsetRange[] {
  const merged: { from: number; to: number }[] = [];
  for (const range of ranges.toSorted((left, right) => left.from - right.from)) {
    const part = { from: Math.max(range.from, from), to: Math.min(range.to, to) };
    const last = merged.at(-1);
    if (part.from >= part.to) continue;
    if (last === undefined || last.to < part.from) merged.push(part);
    else last.to = Math.max(last.to, part.to);
  }
  return merged;
}

/**
 * Finds the jobs in some ranges whose errors or results have the text, newest first. `from` is the
 * offset at which one step's worth of work was used up, or else `lowest`.
 */
function matchingDetails(
  context: SearchedContext,
  owner: SharePartition,
  matcher: JobMatcher,
  ranges: readonly OffsetRange[],
  lowest: number,
): Pick<Candidates, "from" | "textMatches" | "undecided"> {
  const { failures, results } = context;
  const [textMatches, undecided]: number[][] = [[], []];
  let [bytes, offsets] = [0, 0];
  for (const { from, to } of ranges.toReversed()) {
    for (let offset = to - 1; offset >= from; offset -= 1) {
      const isOver = bytes >= STEP_TEXT_BYTES || ++offsets > MAX_OFFSETS ||
        textMatches.length === MAX_SEARCHED_RANGES;
      if (isOver) return { from: offset + 1, textMatches, undecided };
      if (failures.of(owner, offset).length === 0 && !results?.resultOf(owner.number, offset)) {
        continue;
      }
      const facts = factsAt(context, owner, offset);
      if (facts === null) continue;
      if (matcher.hasTextInDetails(facts.result, facts.errors)) textMatches.push(offset);
      else if (lacksErrors(facts)) undecided.push(offset);
      bytes += textBytesOf(facts.result, facts.errors);
    }
  }
  return { from: lowest, textMatches, undecided };
}

/** Adds the matching jobs to `found`. Returns the offset at which it has stopped early, or null. */
function collect(
  context: SearchedContext,
  owner: SharePartition,
  matcher: JobMatcher,
  searched: SearchResponse,
  found: FoundJobList,
): number | null {
  let bytes = 0;
  for (const { offset, message } of descending(searched, owner.table.next)) {
    if (found.isFull || bytes >= STEP_TEXT_BYTES) return offset + 1;
    const facts = factsAt(context, owner, offset);
    bytes += message === null ? textBytesOf(facts?.result ?? null, facts?.errors ?? []) : 0;
    if (facts === null || !matcher.hasState(facts.state)) continue;
    if (!matcher.hasEnd(facts.endedAtMs)) continue;
    const job = withMessage(facts, message);
    const timeMs = job.enqueuedAtMs ?? job.endedAtMs ?? job.readyAtMs ?? 0;
    if (message === null && !matcher.hasTime(timeMs)) continue;
    const matches = message !== null || matchesWithoutMessage(matcher, facts);
    if (matches) found.add({ ...job, position: offset, timeMs });
    found.isIncomplete ||= matches === null;
  }
  return null;
}

/** Yields the found messages and the scanned offsets that have no message, by descending offset. */
function* descending(
  { messages, absent }: SearchResponse,
  scannedTo: number,
): Generator<{ offset: number; message: FoundMessage | null }, void, void> {
  let at = 0;
  for (const { from, to } of [...absent, { from: 0, to: 0 }]) {
    for (; at < messages.length && messages[at].offset >= to; at += 1) {
      yield { offset: messages[at].offset, message: messages[at] };
    }
    for (let offset = Math.min(to, scannedTo) - 1; offset >= from; offset -= 1) {
      yield { offset, message: null };
    }
  }
}
