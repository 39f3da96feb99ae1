/**
 * PURE. This module lists the offsets of a partition that all groups of one coordinator partition
 * have finished, so that the partition's leader can remove their messages (see
 * `../../../broker/retention/open_job_compaction.ts`). The list names finished offsets rather than open ones, so
 * that an offset about which nothing is known is kept.
 */

import { OffsetRanges } from "../../../partition/offset_ranges.ts";
import type { finishedRangesMethod, ResponseOf } from "../../../protocol/mod.ts";
import type { PartitionReaders } from "../table/partition_readers.ts";
import type { WorkTable } from "../table/work_table.ts";
import { DEFAULT_LIMITS } from "../../../base/server_limits.ts";

/**
 * Returns the first page of the finished offsets in [from, to). It ends after `pageSpans` spans of
 * a table, because examining all of them could hold the event loop.
 */
export function finishedRangesPage(
  { offsets, tables, uncopied = [] }: PartitionReaders,
  from: number,
  to: number,
  pageSpans: number = DEFAULT_LIMITS.pageSpans,
): ResponseOf<typeof finishedRangesMethod> {
  if (offsets.length + tables.length === 0) return { bounds: null, next: null };
  const end = offsets.reduce((lowest, offset) => Math.min(lowest, offset), to);
  let pageEnd = end;
  let finished = rangesWithout(uncopied, from, end);
  for (const table of tables) {
    const page = finishedInTable(table, from, pageEnd, Math.ceil(pageSpans / tables.length));
    finished = finished.intersection(page.finished);
    pageEnd = page.end;
  }
  return { bounds: finished.bounds, next: pageEnd < end ? pageEnd : null };
}

function rangesWithout(excluded: readonly number[], from: number, to: number): OffsetRanges {
  const ranges = new OffsetRanges();
  let next = from;
  for (const offset of new Float64Array(excluded).sort()) {
    ranges.append(next, Math.min(offset, to));
    next = Math.max(next, offset + 1);
  }
  return ranges.append(next, to);
}

/** Examines at most `maxSpans` spans. `end` is the offset at which it has stopped. */
function finishedInTable(table: WorkTable, from: number, to: number, maxSpans: number) {
  const finished = new OffsetRanges().append(from, Math.min(to, table.first));
  let spans = 0;
  for (const jobs of table.list(from, to)) {
    if (++spans > maxSpans) return { finished, end: jobs.from };
    if (jobs.state === "finished") finished.append(jobs.from, jobs.to);
  }
  return { finished, end: to };
}
