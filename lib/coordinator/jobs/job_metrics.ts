/**
 * This module builds the metrics of the work groups that a broker coordinates. The `trilog_jobs*`
 * metrics describe queues, and a queue is the jobs of one work group in one topic. `trilog explain`
 * bases its findings about jobs on these metrics, so that it agrees with the alert rules.
 */

import type { Clock } from "../../base/time/clock.ts";
import { MetricCollector, type MetricWith } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import { overridesOf } from "../../protocol/jobs/overrides.ts";
import type { LetterLag } from "../../protocol/jobs/dead_letters.ts";
import type { GroupJobCounts, JobCounts } from "../../protocol/jobs/work.ts";
import type { SharePartition, WorkGroup } from "./table/work_group.ts";
import { type Attempts, RecentAttempts } from "./recent_activity.ts";
import { classesOf, SUSPENDED } from "./table/job_states.ts";
import type { WorkTable } from "./table/work_table.ts";
import type { Throttling } from "./dispatch/job_supply.ts";

/** The maximum number of queues for which one broker exports metrics. */
export const MAX_QUEUES = 1_000;
/** If there are more queues, those that have had a problem for this long are exported first. */
const NOTABLE_SECONDS = 60;
/** A queue is also exported first if one of its jobs has died or was lost within this time. */
const RECENT_SECONDS = 3_600;
const OBSERVATION_INTERVAL_MS = 5_000;

const STATES = [
  "ready",
  "delayed",
  "blocked",
  "running",
  "suspended",
  "dead",
  "unscanned",
] as const;
const BLOCKED = { classes: classesOf("blocked") };
const ACTIVE = { classes: classesOf("waiting", "leased") & ~SUSPENDED };
const DEAD = classesOf("dead", "copied");

export interface CoordinatedGroup {
  readonly group: WorkGroup;
  readonly workers: number;
  readonly logTimeMs: number;
  readonly counts: GroupJobCounts;
  /** The time since the last request for jobs, or null if there was none recently. */
  readonly sinceRequestMs: number | null;
  readonly letters: readonly LetterLag[];
  /** The share partitions with due jobs that have found no room in the lines of their keys. */
  readonly fullLines: readonly SharePartition[];
  readonly throttlingOf: (sharePartition: SharePartition) => Throttling;
}

type QueueLabels = readonly [group: string, topic: string];

/** The values of one queue. Durations are in seconds, and null means that there is no sample. */
interface Queue {
  readonly labels: QueueLabels;
  readonly workers: number;
  readonly isPaused: boolean;
  /** Returns a count, summed over the partitions. */
  readonly sum: (name: Exclude<keyof JobCounts, "oldestReadyAgeMs">) => number;
  readonly fullPartitions: number;
  readonly fullLines: number | null;
  readonly oldest: number;
  readonly unthrottled: number | null;
  readonly keyHeld: number | null;
  readonly groupAge: number;
  readonly stuck: number;
  readonly sinceDeath: number | null;
  readonly sinceLoss: number | null;
  readonly sinceRequest: number | null;
  readonly recent: Attempts;
  /** It is null for a group without a dead-letter topic. */
  readonly letters:
    | { readonly count: number; readonly refused: number; readonly lag: number }
    | null;
}

/** The value of each metric of a queue, apart from the number of jobs in each state. */
const VALUES: readonly (readonly [MetricWith<QueueLabels>, (queue: Queue) => number | null])[] = [
  ["trilog_jobs_oldest_ready_seconds", (queue) => queue.oldest],
  ["trilog_jobs_unthrottled_seconds", (queue) => queue.unthrottled],
  ["trilog_jobs_key_held_seconds", (queue) => queue.keyHeld],
  ["trilog_jobs_group_age_seconds", (queue) => queue.groupAge],
  ["trilog_jobs_completed_total", (queue) => queue.sum("completed")],
  ["trilog_jobs_failed_attempts_total", (queue) => queue.sum("failedAttempts")],
  ["trilog_jobs_cancelled_total", (queue) => queue.sum("cancelled")],
  ["trilog_jobs_superseded_total", (queue) => queue.sum("superseded")],
  ["trilog_jobs_expired_total", (queue) => queue.sum("expired")],
  ["trilog_jobs_lost_total", (queue) => queue.sum("lost")],
  ["trilog_jobs_since_death_seconds", (queue) => queue.sinceDeath],
  ["trilog_jobs_since_loss_seconds", (queue) => queue.sinceLoss],
  ["trilog_jobs_stuck_key_seconds", (queue) => queue.stuck],
  ["trilog_jobs_full_partitions", (queue) => queue.fullPartitions],
  ["trilog_jobs_full_lines", (queue) => queue.fullLines],
  ["trilog_jobs_workers", (queue) => queue.workers],
  ["trilog_jobs_since_request_seconds", (queue) => queue.sinceRequest],
  ["trilog_jobs_recent_completions", (queue) => queue.recent.completed],
  ["trilog_jobs_recent_failures", (queue) => queue.recent.failed],
  ["trilog_jobs_recent_suspensions", (queue) => queue.recent.suspended],
  ["trilog_jobs_unsent_dead_letters", (queue) => queue.letters?.count ?? null],
  ["trilog_jobs_refused_dead_letters", (queue) => queue.letters?.refused ?? null],
  ["trilog_jobs_dead_letter_lag_seconds", (queue) => queue.letters?.lag ?? null],
  ["trilog_jobs_paused", (queue) => Number(queue.isPaused)],
];

export class JobMetrics {
  /**
   * The blocked job with the lowest offset in each table, and the time since which no blocked job
   * has had a lower offset. The age of that job would be misleading, because a key with a long
   * backlog has old jobs although it is not stuck.
   */
  private readonly firstBlocked = new WeakMap<WorkTable, { offset: number; sinceMs: number }>();
  private readonly recentAttempts = new RecentAttempts();
  private observedMs = -Infinity;

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  /** Follows the queues between two requests for metrics. Call it at least every second. */
  observe(groups: () => Iterable<WorkGroup>): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.observedMs < OBSERVATION_INTERVAL_MS) return;
    this.observedMs = nowMs;
    for (const { settings, sharePartitions } of groups()) {
      sharePartitions.forEach(({ table }) => this.recentAttempts.measure(table, nowMs));
      if (settings.ordered) sharePartitions.forEach(({ table }) => this.stuckMs(table));
    }
  }

  families(groups: readonly CoordinatedGroup[], maxQueues = MAX_QUEUES): MetricFamily[] {
    const queues = groups.flatMap((group) =>
      [...Map.groupBy(group.counts.partitions, ({ topic }) => topic)]
        .map(([topic, partitions]) => this.queueOf(group, topic, partitions))
    );
    if (queues.length > maxQueues) {
      queues.sort((left, right) => Number(isNotable(right)) - Number(isNotable(left)));
      queues.length = maxQueues;
    }
    const collector = new MetricCollector();
    for (const queue of queues) {
      for (const state of STATES) {
        collector.add("trilog_jobs", [...queue.labels, state], queue.sum(state));
      }
      for (const [name, valueOf] of VALUES) {
        const value = valueOf(queue);
        if (value !== null) collector.add(name, queue.labels, value);
      }
    }
    const exported = new Set(queues.map(({ labels: [group] }) => group));
    for (const { group } of groups) if (exported.has(group.name)) addSettings(collector, group);
    return collector.families();
  }

  private queueOf(
    coordinated: CoordinatedGroup,
    topic: string,
    partitions: GroupJobCounts["partitions"],
  ): Queue {
    const { group, workers, logTimeMs, sinceRequestMs, letters: allLetters, fullLines } =
      coordinated;
    const tables = [...group.sharePartitions.values()]
      .filter((sharePartition) => sharePartition.topic === topic).map(({ table }) => table);
    const secondsSince = (timeMs: number) =>
      timeMs === 0 ? null : Math.max(0, logTimeMs - timeMs) / 1_000;
    const recent = tables.map((table) =>
      this.recentAttempts.measure(table, this.clock.monotonicMs())
    );
    const letters = allLetters.filter((lag) => lag.topic === topic);
    return {
      labels: [group.name, topic],
      workers,
      isPaused: group.settings.concurrency === 0,
      sum: (name) => partitions.reduce((sum, { counts }) => sum + counts[name], 0),
      fullPartitions: partitions.filter(({ isFull }) => isFull).length,
      fullLines: group.settings.perKey
        ? fullLines.filter((one) => one.topic === topic).length
        : null,
      oldest: highest(partitions, ({ counts }) => counts.oldestReadyAgeMs ?? 0) / 1_000,
      unthrottled: group.settings.perKey
        ? unthrottledMs(coordinated, topic, partitions) / 1_000
        : null,
      keyHeld: keyHeldSeconds(coordinated, topic),
      groupAge: Math.floor(Math.max(0, logTimeMs - group.createdAtMs) / 1_000),
      stuck: Math.round(highest(tables, (table) => this.stuckMs(table))) / 1_000,
      sinceDeath: secondsSince(highest(tables, (table) => table.dueAt(DEAD, Infinity).latestMs)),
      sinceLoss: secondsSince(highest(tables, ({ totals }) => totals.lastLossMs)),
      sinceRequest: sinceRequestMs === null ? null : Math.round(sinceRequestMs) / 1_000,
      recent: {
        completed: sumOf(recent, "completed"),
        failed: sumOf(recent, "failed"),
        suspended: sumOf(recent, "suspended"),
      },
      letters: group.settings.deadLetters === null ? null : {
        count: sumOf(letters, "count"),
        refused: sumOf(letters, "refused"),
        lag: highest(letters, ({ lagMs }) => lagMs) / 1_000,
      },
    };
  }

  /**
   * Returns how long a table's first blocked job has been the first, or 0 if none is blocked. A key is
   * not stuck while a suspended job holds it, which is certain if all earlier jobs are suspended.
   */
  private stuckMs(table: WorkTable): number {
    const offset = table.find(BLOCKED)?.from;
    if (
      offset === undefined || (table.find({ classes: SUSPENDED }) && !table.find(ACTIVE, 0, offset))
    ) {
      this.firstBlocked.delete(table);
      return 0;
    }
    const nowMs = this.clock.monotonicMs();
    const known = this.firstBlocked.get(table);
    if (known?.offset === offset) return nowMs - known.sinceMs;
    this.firstBlocked.set(table, { offset, sinceMs: nowMs });
    return 0;
  }
}

/**
 * Returns how long jobs have waited for something other than the limits of their keys. Whenever only
 * throttled jobs are left, the workers have caught up, however old those jobs are.
 */
function unthrottledMs(
  { group, logTimeMs, throttlingOf }: CoordinatedGroup,
  topic: string,
  partitions: GroupJobCounts["partitions"],
): number {
  const agesMs = new Map(partitions.map((one) => [one.partition, one.counts.oldestReadyAgeMs]));
  return Math.round(highest(
    [...group.sharePartitions.values()].filter((one) => one.topic === topic),
    (one) => Math.min(agesMs.get(one.partition) ?? 0, logTimeMs - throttlingOf(one).throttledAtMs),
  ));
}

/** Only a job without a timeout can keep its key at the concurrency limit for ever. */
function keyHeldSeconds(
  { group, logTimeMs, throttlingOf }: CoordinatedGroup,
  topic: string,
): number | null {
  const { perKey, timeoutMs } = group.settings;
  if (!perKey?.concurrency || timeoutMs > 0) return null;
  const own = [...group.sharePartitions.values()].filter((one) => one.topic === topic);
  return Math.round(highest(own, (one) => logTimeMs - throttlingOf(one).stuckSinceMs)) / 1_000;
}

function addSettings(collector: MetricCollector, { name, settings }: WorkGroup): void {
  const { deadLetters, outcomes } = settings;
  if (deadLetters) collector.add("trilog_jobs_output_info", [name, deadLetters, "dead_letters"], 1);
  if (outcomes) collector.add("trilog_jobs_output_info", [name, outcomes, "outcomes"], 1);
  for (const { setting, value, declared } of overridesOf(settings)) {
    collector.add("trilog_jobs_override_info", [name, setting, value, declared], 1);
  }
}

function highest<Item>(items: readonly Item[], valueOf: (item: Item) => number): number {
  return items.reduce((highest, item) => Math.max(highest, valueOf(item)), 0);
}

function sumOf<Name extends string>(items: readonly Record<Name, number>[], name: Name): number {
  return items.reduce((sum, item) => sum + item[name], 0);
}

function isNotable(queue: Queue): boolean {
  const { oldest, stuck, fullPartitions, sinceDeath, sinceLoss, recent, letters } = queue;
  return Math.max(oldest, stuck, letters?.lag ?? 0) >= NOTABLE_SECONDS || fullPartitions > 0 ||
    recent.failed > recent.completed + recent.suspended ||
    Math.min(sinceDeath ?? Infinity, sinceLoss ?? Infinity) < RECENT_SECONDS;
}

/** The maximum number of groups for which one broker exports metrics. */
export const MAX_GROUPS = 250;

/** Returns the `trilog_work_*` metrics. Their label value `taken` stands for running jobs. */
export function workFamilies(groups: readonly Omit<CoordinatedGroup, "counts">[]): MetricFamily[] {
  const collector = new MetricCollector();
  for (
    const { group: { name, sharePartitions }, workers, logTimeMs } of groups.slice(0, MAX_GROUPS)
  ) {
    const sum = (count: (table: WorkTable) => number) =>
      [...sharePartitions.values()].reduce((total, { table }) => total + count(table), 0);
    const byState = { waiting: 0, delayed: 0, taken: 0, dead: 0 };
    for (const { table } of sharePartitions.values()) {
      const progress = table.progressAt(logTimeMs);
      for (const state of ["waiting", "delayed", "taken", "dead"] as const) {
        byState[state] += progress[state];
      }
    }
    for (const [state, value] of Object.entries(byState)) {
      collector.add("trilog_work_jobs", [name, state], value);
    }
    const finished = sum((table) => table.count("finished"));
    collector.add("trilog_work_finished_jobs_total", [name], finished);
    collector.add("trilog_work_lost_jobs_total", [name], sum((table) => table.lost));
    collector.add("trilog_work_workers", [name], workers);
  }
  return collector.families();
}
