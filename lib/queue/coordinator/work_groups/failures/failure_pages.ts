/** PURE. This module divides the errors of a share partition into pages for a backup. */

import { TrilogError } from "../../../../base/errors.ts";
import type { FailurePage } from "../../../protocol/jobs.ts";
import type { SharePartition } from "../../machine.ts";
import { MAX_ERROR_BYTES } from "./failure_batch.ts";
import { type FailureLog, indexesOf, textsOf } from "./failure_log.ts";
import { TextTable } from "./text_table.ts";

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
