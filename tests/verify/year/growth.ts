/** This module decides whether the measurements of a year show growth without a bound. */

import { REQUEST_WINDOW } from "../../../lib/apps/replicated_app/request_memory.ts";
import { limits } from "../../../lib/base/limits.ts";
import { type Calendar, MONTHS, TROUBLED_MONTHS } from "./calendar.ts";
import { type Measurement, STORE_FILES, type Table } from "./measurement.ts";

const QUARTER = 3;
/** The factor by which a size may rise from the second quarter to the fourth. */
const TOLERATED_FACTOR = 1.1;
/** The buffers that connections hold at a moment vary by this much. */
const BUFFER_SLACK_BYTES = 512 * 1024;

/**
 * The tables that keep their latest entries up to a fixed number. The year's load fills them slowly
 * or never, so they are compared with that number instead of with their earlier size.
 */
export const HISTORIES: Readonly<Record<string, number>> = {
  // These arrays drop their evicted entries only when those are half of all.
  "ChangeLog.list": 2 * limits.watchedChanges,
  "ChangeLog.cumulativeBytes": 2 * limits.watchedChanges,
  "Log.cache": 2 * 1_024,
  "DivergenceDetector.local": 32,
  "DivergenceDetector.remote": 32,
  "IdRing.ids": REQUEST_WINDOW,
  "IdRing.hashes": REQUEST_WINDOW,
  "RequestMemory.digests": REQUEST_WINDOW,
  "RequestMemory.responses": REQUEST_WINDOW,
  "RequestResults.order": 2 * limits.keptRequests,
  "RequestResults.responses": limits.keptRequests,
  "MetadataState.audit": limits.auditEntries,
  "MetadataState.deletedTopics": limits.deletedTopics,
  "Promises.byTerm": 8,
  "RaftEvents.ring": 2_000,
  "RecentDeliveries.entries": 10_000,
  "RecentMap.links": limits.registeredProducers,
  "RecentReceives.newer": 4_096,
  "RecentReceives.older": 4_096,
  "Samples.values": 1_000,
  "SegmentFiles.open": 4,
  "Trace.commitRecords": 64,
};

/** The histories that are part of the store's state, and therefore of its checkpoints. */
const STORED_HISTORY = /^(ChangeLog|IdRing|RequestMemory)\./;

/** Returns the bytes of one owner's files. For the store, it omits what its histories explain. */
function diskBytesOf({ diskBytes, tables }: Measurement, owner: string): number {
  const histories = [...owner === STORE_FILES ? tables : []]
    .filter(([name]) => name in HISTORIES && STORED_HISTORY.test(name));
  const explained = histories.reduce((sum, [, { bytes }]) => sum + bytes, 0);
  return Math.max(0, (diskBytes.get(owner) ?? 0) - explained);
}

/** Returns the sum of one size over the histories, or over all other tables. */
export function totalOf({ tables }: Measurement, size: keyof Table, ofHistories: boolean): number {
  const chosen = [...tables].filter(([name]) => name in HISTORIES === ofHistories);
  return chosen.reduce((sum, [, table]) => sum + table[size], 0);
}

export function totalDiskBytes({ diskBytes }: Measurement): number {
  return [...diskBytes.values()].reduce((sum, bytes) => sum + bytes, 0);
}

/**
 * Describes the growth of a size, or returns nothing if it has none. Logs and tables shrink in steps,
 * so a size has grown only if even its minimum in the fourth quarter exceeds its maximum in the second.
 */
export function growthOf(
  name: string,
  months: readonly (readonly number[])[],
  slack: number,
): string[] {
  const before = Math.max(...months.slice(TROUBLED_MONTHS, TROUBLED_MONTHS + QUARTER).flat());
  const after = Math.min(...months.slice(MONTHS - QUARTER).flat());
  return after > before * TOLERATED_FACTOR + slack
    ? [`${name} grew from ${before} to ${after}`]
    : [];
}

/** Describes every size that has grown, and every history that has exceeded its limit. */
export function leaksOf(
  months: readonly (readonly Measurement[])[],
  { slack }: Calendar,
): string[] {
  const growth = (
    name: string,
    allowed: number,
    sizeOf: (one: Measurement) => number | undefined,
  ) => growthOf(name, months.map((month) => month.map((one) => sizeOf(one) ?? 0)), allowed);
  const last = months[MONTHS - 1].at(-1)!;
  return [
    ...[...last.tables.keys()].filter((name) => !(name in HISTORIES)).flatMap((name) =>
      growth(`the entries of ${name}`, slack.entries, ({ tables }) => tables.get(name)?.entries)
    ),
    ...Object.entries(HISTORIES).flatMap(([name, limit]) => {
      const largest = Math.max(
        ...months.flat().map(({ tables }) => tables.get(name)?.largest ?? 0),
      );
      return largest > limit ? [`${name} had ${largest} entries, but its limit is ${limit}`] : [];
    }),
    ...[...last.diskBytes.keys()].flatMap((name) =>
      growth(`the bytes on disk of ${name}`, slack.bytes, (one) => diskBytesOf(one, name))
    ),
    ...growth("the bytes in memory", BUFFER_SLACK_BYTES, (one) => totalOf(one, "bytes", false)),
    ...growth(
      "the bytes on disk",
      slack.bytes,
      (one) => one.diskBytes.keys().reduce((sum, name) => sum + diskBytesOf(one, name), 0),
    ),
    ...growth("the files", slack.entries, ({ files }) => files),
  ];
}
