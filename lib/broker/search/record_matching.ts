/** PURE. This module decides which records a search returns, and bounds their size. */

import { displayText } from "../../base/encoding/bytes.ts";
import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import {
  detailsOf,
  gapOf,
  MAX_ENTRY_DETAILS_BYTES,
  MAX_ENTRY_INPUT_BYTES,
  MAX_ENTRY_LABEL_BYTES,
  summaryOf,
} from "../../protocol/jobs/job_history.ts";
import { ID_HEADER } from "../../protocol/jobs/job_ids.ts";
import type { FoundMessage, SearchRequest } from "../../protocol/topics/search.ts";
import { JobMatcher, mayMatchIn } from "../../protocol/topics/search_matching.ts";

/** The size of the framing of a message or a header in a response. */
const FRAMING_BYTES = 16;
/** The two headers of an entry hold the headers of its job, its details and its summary. */
const ENTRY_LABEL_BYTES = 2 * MAX_ENTRY_LABEL_BYTES + MAX_ENTRY_DETAILS_BYTES;

/** Returns null for an entry that lacks a part which could have matched. */
export type RecordTest = (record: BatchRecord) => boolean | null;

export function recordTestOf({ filter, history, textMatches }: SearchRequest): RecordTest {
  const matcher = new JobMatcher(filter);
  return history === null ? inputTest(matcher, new Set(textMatches)) : entryTest(matcher, history);
}

function inputTest(matcher: JobMatcher, textMatches: ReadonlySet<number>): RecordTest {
  return ({ offset, timestampMs, key, value, headers }) => {
    if (!matcher.hasTime(Math.max(0, timestampMs)) || !matcher.hasKey(key)) return false;
    const idBytes = headers.find(({ key }) => key === ID_HEADER)?.value ?? null;
    const id = idBytes === null ? null : displayText(idBytes);
    return matcher.hasId(id) &&
      (textMatches.has(offset) || [id, key, value].some((part) => matcher.hasText(part)));
  };
}

function entryTest(
  matcher: JobMatcher,
  { group, before }: NonNullable<SearchRequest["history"]>,
): RecordTest {
  const { idPrefix, key } = matcher.filter;
  return (record) => {
    const summary = summaryOf(record);
    if (summary === null) {
      const gap = gapOf(record);
      return gap?.group === group && mayMatchIn(matcher.filter, gap);
    }
    const { id, count, input, sequence, endedAtLogMs } = summary;
    if (before !== null && sequence >= before.sequence && endedAtLogMs >= before.logMs) {
      return false;
    }
    const lacksId = idPrefix !== null && count > 1;
    const lacksKey = key !== null && (input === "never_ran" || input === "missing");
    const isCandidate = summary.group === group && matcher.hasTime(summary.endedAtMs) &&
      matcher.hasAddress(summary, summary.count) && matcher.hasState(summary.state) &&
      (lacksId || matcher.hasId(id)) && (lacksKey || matcher.hasKey(record.key));
    if (!isCandidate) return false;
    if (!matcher.hasEndOfResult(summary, () => detailsOf(record)?.errors)) return false;
    if (lacksId || lacksKey) return null;
    if ([id, record.key, record.value].some((part) => matcher.hasText(part))) return true;
    const details = detailsOf(record);
    if (details !== null && matcher.hasTextInDetails(details.result, details.errors)) return true;
    // The details of a job that has succeeded at once can only lack steps, which are not searched.
    const hasAllErrors = summary.details === "kept" ||
      (summary.state === "done" && summary.attempts <= 1);
    return input === "kept" && hasAllErrors ? false : null;
  };
}

/** Returns a copy of as much of a record as an entry keeps. A view would keep its batch in memory. */
export function foundMessageOf(record: BatchRecord, isEntry: boolean): FoundMessage {
  const key = record.key?.slice(0, MAX_ENTRY_LABEL_BYTES) ?? null;
  const value = record.value?.slice(0, MAX_ENTRY_INPUT_BYTES) ?? null;
  let roomBytes = (isEntry ? ENTRY_LABEL_BYTES : MAX_ENTRY_LABEL_BYTES) - (key?.length ?? 0);
  const headers = record.headers.filter((header) => {
    const fits = bytesOfHeader(header) <= roomBytes;
    if (fits) roomBytes -= bytesOfHeader(header);
    return fits;
  }).map(({ key, value }) => ({ key, value: value?.slice() ?? null }));
  const isShortened = key?.length !== record.key?.length ||
    value?.length !== record.value?.length || headers.length < record.headers.length;
  const timestampMs = Math.max(0, record.timestampMs);
  return { offset: record.offset, timestampMs, key, value, headers, isShortened };
}

export function bytesOfFound({ key, value, headers }: FoundMessage): number {
  const headerBytes = headers.reduce((sum, header) => sum + bytesOfHeader(header), 0);
  return FRAMING_BYTES + (key?.length ?? 0) + (value?.length ?? 0) + headerBytes;
}

function bytesOfHeader({ key, value }: FoundMessage["headers"][number]): number {
  // A UTF-16 code unit takes at most three bytes.
  return FRAMING_BYTES + 3 * key.length + (value?.length ?? 0);
}
