/**
 * PURE. This module lets a leader learn the sizes of the coordinator partitions of which only its
 * followers have replicas. See `../broker/memory/DESIGN.md`.
 */

import type { TableBytes, TableReport } from "../base/load/memory_budget.ts";

/** The shares that coordinator partitions divide. Pings have this order, so add only at the end. */
const DIVIDED_SHARES = [
  "results",
  "failures",
  "job_states",
  "job_records",
  "outbox",
  "open_ids",
] as const;
export type DividedShare = typeof DIVIDED_SHARES[number];

export function reportedSizes(tables: TableBytes): number[] {
  return DIVIDED_SHARES.map((name) => tables[name] ?? 0);
}

export function bytesIn({ sizes }: TableReport, name: DividedShare): number {
  return sizes[DIVIDED_SHARES.indexOf(name)] ?? 0;
}

/**
 * Returns the report of the most advanced replica of each partition. One that is down or is catching
 * up has sizes of the past.
 */
export function latestReports(reports: readonly TableReport[]): TableReport[] {
  const latest = new Map<number, TableReport>();
  reports.forEach((report) => {
    const known = latest.get(report.partition);
    if (!known || (report.epoch - known.epoch || report.appliedIndex - known.appliedIndex) > 0) {
      latest.set(report.partition, report);
    }
  });
  return Array.from(latest.values());
}
