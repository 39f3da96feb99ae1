/** This module builds the metrics of the schedules that a broker coordinates. */

import { labelledMetric, metric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import type { Scheduler } from "./scheduler.ts";

/** The maximum number of overdue schedules that one broker reports, beginning with the worst. */
const MAX_OVERDUE_SCHEDULES = 100;

export function scheduleFamilies(schedulers: readonly Scheduler[]): MetricFamily[] {
  const all = schedulers.flatMap((scheduler) =>
    scheduler.schedules().map((schedule) => ({
      labels: [schedule.target.topic, schedule.name] as const,
      seconds: Math.floor(scheduler.overdueMs(schedule) / 1_000),
    })).toArray()
  );
  if (all.length === 0) return [];
  const overdue = all.filter(({ seconds }) => seconds > 0)
    .sort((left, right) => right.seconds - left.seconds).slice(0, MAX_OVERDUE_SCHEDULES);
  return [
    metric("trilog_schedules", all.length),
    labelledMetric(
      "trilog_schedule_overdue_seconds",
      overdue.map(({ labels, seconds }) => [labels, seconds]),
    ),
  ];
}
