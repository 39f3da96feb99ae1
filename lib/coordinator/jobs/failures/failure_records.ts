/**
 * MACHINE. The failure log keeps the errors of failed attempts. These functions apply the commands
 * that add to it, and divide it into pages for a backup.
 */

import type { FailurePage } from "../../../protocol/jobs/jobs.ts";
import { type EntryFailures, MAX_ERROR_BYTES } from "./failure_batch.ts";
import { type FailureLog, indexesOf, textsOf } from "./failure_log.ts";
import type { WorkTable } from "../table/work_table.ts";
import { TrilogError } from "../../../base/errors.ts";
import { TextTable } from "./text_table.ts";

interface SharePartition {
  readonly group: string;
  readonly number: number;
  readonly table: WorkTable;
}

/**
 * Stores the errors of an entry. It must be called before the entry's changes are applied, because
 * an error counts only while its delivery is the current one.
 */
export function recordFailures(
  log: FailureLog,
  sharePartitions: ReadonlyMap<number, SharePartition>,
  { texts, attempts: failures }: EntryFailures,
  atMs: number,
): void {
  // A worker's report and the expiry of its lease can end the same delivery in one entry.
  const recorded = new Set<string>();
  for (const { sharePartition: number, from, to, delivery, ...indexes } of failures) {
    const sharePartition = sharePartitions.get(number);
    if (sharePartition === undefined) continue;
    const error = textsOf(texts, indexes);
    for (const jobs of sharePartition.table.list(from, to)) {
      if (jobs.state !== "leased" || jobs.deliveryId !== delivery) continue;
      for (let offset = jobs.from; offset < jobs.to; offset += 1) {
        if (recorded.has(`${number}/${offset}`)) continue;
        recorded.add(`${number}/${offset}`);
        log.add(sharePartition, offset, { attempt: jobs.attempts, atMs, ...error });
      }
    }
  }
  log.trim();
}

/** Deletes the records of the jobs in [from, to) that a change has finished. */
export function forgetFinished(
  log: FailureLog,
  sharePartition: SharePartition,
  { from, to }: { readonly from: number; readonly to: number },
): void {
  log.forget(sharePartition, from, to, (offset) => isFinished(sharePartition, offset));
}

/** Restores records from a backup. A job that has records keeps them, so this is idempotent. */
export function restoreFailures(
  log: FailureLog,
  sharePartition: SharePartition | undefined,
  { texts, records }: FailurePage,
): void {
  if (sharePartition === undefined) return;
  for (const [offset, errors] of Map.groupBy(records, ({ offset }) => offset)) {
    if (isFinished(sharePartition, offset) || log.of(sharePartition, offset).length > 0) continue;
    for (const error of errors) {
      log.add(sharePartition, offset, { ...error, ...textsOf(texts, error) });
    }
  }
  log.trim();
}

function isFinished({ table }: SharePartition, offset: number): boolean {
  return (table.at(offset)?.state ?? "finished") === "finished";
}

/** A page ends at either size, so that it fits into a frame and into a log entry. */
const PAGE_RECORDS = 4_000;
const PAGE_TEXT_BYTES = 256 * 1024;

/**
 * Returns a page with the errors of the jobs from an offset on, and the offset of the next page if
 * there is one. The errors of one job are never split between pages.
 */
export function failurePage(
  log: FailureLog,
  sharePartition: SharePartition,
  from: number,
): { page: FailurePage; next: number | null } {
  const table = new TextTable();
  const records: FailurePage["records"][number][] = [];
  const page = { texts: table.texts, records };
  for (const offset of log.offsetsOf(sharePartition, from)) {
    if (records.length >= PAGE_RECORDS || table.bytes >= PAGE_TEXT_BYTES) {
      return { page, next: offset };
    }
    for (const error of log.of(sharePartition, offset)) {
      records.push({
        offset,
        attempt: error.attempt,
        atMs: error.atMs,
        ...indexesOf(table, error),
      });
    }
  }
  return { page, next: null };
}

/** Throws if a page to be restored exceeds the limits of stored errors, or lacks a text. */
export function requireValidPage({ texts, records }: FailurePage): void {
  for (const record of records) textsOf(texts, record);
  if (texts.every(({ length }) => length <= MAX_ERROR_BYTES)) return;
  const reason = `an error is longer than ${MAX_ERROR_BYTES} bytes`;
  throw new TrilogError("invalid_argument", `Cannot restore the errors of jobs: ${reason}`);
}
