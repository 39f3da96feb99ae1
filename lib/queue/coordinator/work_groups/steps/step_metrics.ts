/** This module builds the metrics of job records, of the outbox, and of the limits of both. */

import { MetricCollector } from "../../../../base/metric_catalog.ts";
import type { MetricFamily } from "../../../../base/metrics.ts";
import { DEAD_RECORDS_WARNING_RATIO } from "../../../protocol/jobs/dead_records.ts";
import type { GroupMachine, WorkGroup } from "../../machine.ts";
import { MAX_QUEUES } from "../job_metrics.ts";
import type { OutboxFailure } from "../outbox/outbox_sender.ts";
import { type DeadRecords, deadRecordsOf } from "./dead_records.ts";
import type { StepLimits } from "./step_limits.ts";
import type { PostponedJobs } from "./postponed_jobs.ts";

/** A coordinator partition that this broker leads. */
export interface LedPartition {
  readonly machine: GroupMachine;
  readonly limits: StepLimits;
  readonly postponedJobs: PostponedJobs;
  /** The oldest failure to send the messages or notices of each group. */
  readonly failures: ReadonlyMap<string, OutboxFailure>;
  readonly logTimeMs: number;
}

/** `nowMs` is the monotonic time. */
export function stepFamilies(partitions: readonly LedPartition[], nowMs: number): MetricFamily[] {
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
      const hasProblem = failures.has(name) || dropped.has(name) ||
        partition.postponedJobs.countOf(name) > 0 ||
        (dead.get(name)?.ratio ?? 0) >= DEAD_RECORDS_WARNING_RATIO ||
        (group !== undefined && partition.limits.pressureOn(group) !== null);
      return { partition, name, group, dead: dead.get(name), hasProblem };
    });
  });
  // Findings and alerts see only the groups that are exported.
  if (groups.length > MAX_QUEUES) {
    groups.sort((left, right) => Number(right.hasProblem) - Number(left.hasProblem));
  }
  for (const { partition, name, group, dead } of groups.slice(0, MAX_QUEUES)) {
    if (group?.settings.steps) addRecords(collector, partition, group, dead);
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
  const postponed = postponedJobs.countOf(group.name);
  if (postponed > 0) collector.add("trilog_jobs_need_newer_worker", labels, postponed);
  const pressure = limits.pressureOn(group);
  if (pressure === null) return;
  for (const topic of new Set(group.sharePartitions.values().map(({ topic }) => topic))) {
    collector.add("trilog_jobs_held_back", [group.name, topic, pressure], 1);
  }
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
