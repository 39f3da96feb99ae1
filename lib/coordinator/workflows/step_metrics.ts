/** This module builds the metrics of job records, of the outbox, and of the limits of both. */

import { MetricCollector } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import { DEAD_RECORDS_WARNING_RATIO } from "../../protocol/jobs/dead_records.ts";
import type { GroupMachine } from "../machine.ts";
import type { WorkGroup } from "../jobs/table/work_group.ts";
import { MAX_QUEUES } from "../jobs/job_metrics.ts";
import type { OutboxFailure } from "./outbox/outbox_sender.ts";
import { type DeadRecords, deadRecordsOf, deadValueBytesOf } from "./dead_records.ts";
import type { StepLimits } from "./step_limits.ts";
import type { PostponedJobs } from "./postponed_jobs.ts";
import type { JobVersions } from "../../protocol/jobs/job_versions.ts";
import { awaitedJobsOf } from "./replacements.ts";
import { versionCountsOf } from "./version_counts.ts";

const HIDDEN_REASON = "it is shown with the job, to users who may inspect its queue";

/** A coordinator partition that this broker leads. */
export interface LedPartition {
  readonly machine: GroupMachine;
  readonly limits: StepLimits;
  readonly postponedJobs: PostponedJobs;
  /** The oldest failure to send the messages or notices of each group. */
  readonly failures: ReadonlyMap<string, OutboxFailure>;
  readonly logTimeMs: number;
}

/** `nowMs` is the monotonic time. A reason names a step, which not every caller may see. */
export function stepFamilies(
  partitions: readonly LedPartition[],
  nowMs: number,
  showsReasons = false,
): MetricFamily[] {
  const collector = new MetricCollector();
  const groups = partitions.flatMap((partition) => {
    const { machine, failures } = partition;
    const { dropped, groupBytes } = machine.outbox;
    const withSteps = machine.list().filter(({ settings }) => settings.steps);
    const dead = deadRecordsOf(machine, partition.limits);
    // The messages of a deleted group stay in the outbox.
    const names = new Set([
      ...[...failures.keys(), ...dropped.keys(), ...groupBytes.keys()],
      ...withSteps.map(({ name }) => name),
    ]);
    return [...names].map((name) => {
      const group = machine.group(name);
      const versions = versionCountsOf(machine, partition.postponedJobs, name);
      const awaited = group === undefined ? [] : awaitedJobsOf(machine, group);
      const hasProblem = failures.has(name) || dropped.has(name) || awaited.length > 0 ||
        versions.held + versions.stopped + versions.postponed > 0 ||
        partition.postponedJobs.countOf(name) > 0 ||
        (dead.get(name)?.ratio ?? 0) >= DEAD_RECORDS_WARNING_RATIO ||
        (group !== undefined && partition.limits.pressureOn(group) !== null);
      return { partition, name, group, dead: dead.get(name), versions, awaited, hasProblem };
    });
  });
  // Findings and alerts see only the groups that are exported.
  if (groups.length > MAX_QUEUES) {
    groups.sort((left, right) => Number(right.hasProblem) - Number(left.hasProblem));
  }
  for (const { partition, name, group, dead, versions, awaited } of groups.slice(0, MAX_QUEUES)) {
    if (group?.settings.steps) addRecords(collector, partition, group, dead);
    addObstacles(collector, name, versions, showsReasons);
    if (awaited[0]) {
      collector.add("trilog_jobs_await_cancelled", [name, awaited[0]], awaited.length);
    }
    addOutbox(collector, partition, name, nowMs);
  }
  return collector.families();
}

function addRecords(
  collector: MetricCollector,
  { machine, limits, postponedJobs }: LedPartition,
  group: WorkGroup,
  dead: DeadRecords | undefined,
): void {
  const labels = [group.name] as const;
  const { maxRecordsBytes } = limits;
  collector.add("trilog_jobs_records_bytes", labels, limits.total(group, ({ bytes }) => bytes));
  collector.add("trilog_jobs_dead_records_bytes", labels, dead?.bytes ?? 0);
  if (dead?.ratio) collector.add("trilog_jobs_dead_records_ratio", labels, dead.ratio);
  collector.add("trilog_jobs_records_limit_bytes", labels, maxRecordsBytes);
  collector.add("trilog_jobs_records_used_ratio", labels, machine.records.bytes / maxRecordsBytes);
  const valueBytes = limits.total(group, ({ largeValueBytes }) => largeValueBytes);
  if (valueBytes > 0) {
    collector.add("trilog_jobs_large_values_bytes", labels, valueBytes);
    collector.add("trilog_jobs_dead_large_values_bytes", labels, deadValueBytesOf(machine, group));
  }
  const postponed = postponedJobs.countOf(group.name);
  if (postponed > 0) collector.add("trilog_jobs_need_newer_worker", labels, postponed);
  const pressure = limits.pressureOn(group);
  if (pressure === null) return;
  for (const topic of new Set(group.sharePartitions.values().map(({ topic }) => topic))) {
    collector.add("trilog_jobs_held_back", [group.name, topic, pressure], 1);
  }
}

function addObstacles(
  collector: MetricCollector,
  group: string,
  versions: JobVersions,
  showsReasons: boolean,
): void {
  for (const kind of ["held", "stopped"] as const) {
    const example = versions.examples.find(({ mismatch }) => mismatch.isHeld === (kind === "held"));
    if (example === undefined) continue;
    const reason = showsReasons ? example.mismatch.reason : HIDDEN_REASON;
    const name = kind === "held" ? "trilog_jobs_held" : "trilog_jobs_stopped";
    collector.add(name, [group, reason], versions[kind]);
  }
  const { postponed, neededVersion } = versions;
  if (postponed === 0) return;
  collector.add("trilog_jobs_need_higher_version", [group, String(neededVersion)], postponed);
}

function addOutbox(
  collector: MetricCollector,
  { machine: { outbox }, failures, logTimeMs }: LedPartition,
  group: string,
  nowMs: number,
): void {
  collector.add("trilog_jobs_outbox_bytes", [group], outbox.groupBytes.get(group) ?? 0);
  const failure = failures.get(group);
  if (failure !== undefined) {
    const seconds = Math.round(nowMs - failure.sinceMs) / 1_000;
    collector.add("trilog_jobs_outbox_failing_seconds", [group, failure.receiver], seconds);
  }
  const dropped = outbox.dropped.get(group);
  collector.add("trilog_jobs_dropped_messages_total", [group], dropped?.count ?? 0);
  if (dropped === undefined) return;
  const seconds = Math.max(0, logTimeMs - dropped.atMs) / 1_000;
  collector.add("trilog_jobs_since_dropped_message_seconds", [group, dropped.topic], seconds);
}
