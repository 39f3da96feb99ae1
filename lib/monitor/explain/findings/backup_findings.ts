/** PURE. This module reports that the routine backups of a cluster have stopped. */

import type { MetricFamily } from "../../../base/metrics.ts";
import { formatDuration, roundedDuration } from "../../../base/text/units.ts";
import type { RoutineStatus } from "../../../protocol/mod.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import type { Evidence, Finding } from "../evidence.ts";

export function backupRoutineIn(families: readonly MetricFamily[]): RoutineStatus | null {
  const msOf = (name: string) =>
    1_000 * (families.find((one) => one.name === name)?.samples.at(0)?.value ?? 0);
  const everyMs = msOf("trilog_backup_interval_seconds");
  if (everyMs === 0) return null;
  const storedAtMs = msOf("trilog_backup_stored_timestamp_seconds") || null;
  return { everyMs, storedAtMs, ageMs: msOf("trilog_backup_age_seconds") };
}

export function isOverdue({ everyMs, ageMs }: RoutineStatus): boolean {
  return ageMs > FINDINGS.backup_overdue.threshold * everyMs;
}

export function explainBackups({ contacts }: Evidence): Finding[] {
  const reports = [...contacts].flatMap(([id, { backups, ageMs }]) =>
    backups ? [{ id, routine: backups, ageMs }] : []
  );
  // A manager that lags may not know of the last backup.
  if (reports.length === 0 || !reports.every(({ routine }) => isOverdue(routine))) return [];
  const [{ id, routine, ageMs }] = reports.sort((a, b) => a.routine.ageMs - b.routine.ageMs);
  const age = roundedDuration(routine.ageMs);
  const state = routine.storedAtMs === null
    ? `No backup has been stored since backups were set up ${age} ago`
    : `The last stored backup is ${age} old`;
  return [{
    ...codeAndLevel("backup_overdue"),
    subject: "cluster",
    text: `${state}, although one is expected every ${formatDuration(routine.everyMs)}`,
    fact: `${id} reported this in its metrics`,
    ageMs,
    advice: "Read the log of the timer or CronJob that takes the backups. If this cluster needs " +
      "none, run `trilog cluster backups --off`",
    command: null,
  }];
}
