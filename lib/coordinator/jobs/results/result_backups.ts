/** MACHINE. This module divides the results of a group into pages for a backup, and restores them. */

import * as t from "../../../base/encoding/codec.ts";
import { JOB_HISTORY_LEVEL } from "../../../base/stored_levels.ts";
import type { SharePartition } from "../table/work_group.ts";
import type { WorkTable } from "../table/work_table.ts";
import {
  bytesOfId,
  bytesOfResult,
  type GroupResults,
  type StoredResult,
  storedResult,
} from "./group_results.ts";
import { type OpenId, openId } from "./result_batch.ts";

/** A page ends at this size, so that it fits into a frame and into a log entry with topic names. */
const PAGE_BYTES = 256 * 1024;
/** A page of ids ends after this many jobs, so that jobs without ids do not hold the event loop. */
const PAGE_JOBS = 20_000;
const UNFINISHED = ["waiting", "leased", "dead", "blocked", "copied", "invisible"] as const;

/** The sequence numbers of restored results are ignored. */
export const restoredResults = t.record({
  results: t.list(storedResult),
  ids: t.list(openId),
  unrecordedUntilMs: t.since(JOB_HISTORY_LEVEL, t.nullable(t.whole), null),
});
export type RestoredResults = t.Decoded<typeof restoredResults>;

/** Returns the results from a sequence number on, oldest first, and the first one that does not fit. */
export function resultPage(results: GroupResults, from: number) {
  const page: StoredResult[] = [];
  let bytes = 0;
  for (const result of results.oldestFirst(from)) {
    if (bytes >= PAGE_BYTES) return { page, next: result };
    page.push(result);
    bytes += bytesOfResult(result);
  }
  return { page, next: null };
}

/**
 * Returns the ids of a share partition's unfinished jobs from an offset on, and the offset at which
 * the next page begins. It follows the job table, because the ids are not stored in offset order.
 */
export function idPage(
  results: GroupResults,
  { number, table }: Pick<SharePartition, "number" | "table">,
  from: number,
): { page: OpenId[]; next: number | null } {
  const page: OpenId[] = [];
  if (!results.hasIds(number)) return { page, next: null };
  let [bytes, visitedJobs] = [0, 0];
  for (const jobs of table.listIn(UNFINISHED, from)) {
    for (let offset = jobs.from; offset < jobs.to; offset += 1, visitedJobs += 1) {
      if (bytes >= PAGE_BYTES || visitedJobs >= PAGE_JOBS) return { page, next: offset };
      const id = results.idOf(number, offset);
      if (id === null) continue;
      page.push(id);
      bytes += bytesOfId(id);
    }
  }
  return { page, next: null };
}

/**
 * Restores a page, and is idempotent. A backup reads results after the states of jobs, so it may have
 * a result for a job that it saved as unfinished. That job runs again, and keeps only its id.
 */
export function restoreResults(
  results: GroupResults,
  tableOf: (sharePartition: number) => WorkTable | undefined,
  page: RestoredResults,
  timeMs: number,
): void {
  const isOpen = (table: WorkTable, offset: number, count = 1) =>
    !table.listIn(UNFINISHED, offset, offset + count).next().done;
  for (const one of page.ids) {
    const table = tableOf(one.sharePartition);
    if (table !== undefined && isOpen(table, one.offset)) results.addId(one);
  }
  const first = results.nextSequence;
  for (const result of page.results) {
    const { sharePartition, offset, count, id, enqueuedAtMs, isImitation } = result;
    const table = tableOf(sharePartition);
    if (table === undefined || offset + count > table.next) continue;
    if (isOpen(table, offset, count)) {
      if (id !== null) results.addId({ sharePartition, offset, id, enqueuedAtMs, isImitation });
    } else if (results.resultOf(sharePartition, offset) === null) {
      // Results expire in the order of their sequence numbers, so their times must not decrease.
      const endedAtMs = Math.max(
        Math.min(result.endedAtMs, timeMs),
        results.newest?.endedAtMs ?? 0,
      );
      results.add({ ...result, sequence: results.nextSequence, endedAtMs });
    }
  }
  const { unrecorded, nextSequence: to } = results;
  // A repeated page adds no results, and must not change the range.
  if (page.unrecordedUntilMs === null || (unrecorded !== null && to === first)) return;
  const from = unrecorded?.to === first ? unrecorded.from : first;
  results.unrecorded = { from, to, untilMs: Math.min(page.unrecordedUntilMs, timeMs) };
}
