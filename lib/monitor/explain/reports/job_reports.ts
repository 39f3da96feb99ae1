/**
 * PURE. This module reads the state of job queues from the metrics of servers. `job_findings.ts`
 * draws the conclusions.
 */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import type { SettingOverride } from "../../../protocol/jobs/setting_override.ts";
import { type HistoryReport, historyReportsIn } from "./history_reports.ts";
import { type StepReport, stepReportsIn } from "./step_reports.ts";

/** The state of a queue, as its group's coordinator reports it. */
export interface QueueReport {
  /** The name of the reporting server. */
  readonly server: string;
  readonly group: string;
  readonly topic: string;
  /** The number of workers of the whole group. */
  readonly workers: number;
  readonly isPaused: boolean;
  /** Whether a limit of job records or of the outbox holds the group back. */
  readonly isHeldBack: boolean;
  /** Whether dead jobs of the group have stored steps, and so may have sent a clean-up. */
  readonly hasDeadSteps: boolean;
  readonly ready: number;
  readonly delayed: number;
  readonly blocked: number;
  readonly running: number;
  readonly suspended: number;
  readonly dead: number;
  readonly unscanned: number;
  readonly completed: number;
  readonly failedAttempts: number;
  readonly lost: number;
  readonly fullPartitions: number;
  /** The partitions with jobs outside the lines of their keys. It is null without `perKey`. */
  readonly fullLines: number | null;
  /** The key with the most waiting jobs. `trilog explain` adds it if the lines are full. */
  readonly longestLine?: {
    readonly key: string | null;
    readonly waiting: number;
    readonly keyCount: number;
  };
  /** A dead job for which a job of this queue waits. `trilog explain` adds it for its subject. */
  readonly deadChild?: {
    readonly group: string;
    readonly address: string;
    readonly parent: string;
  };
  /** The age of the oldest ready job, or 0 if no job is ready. */
  readonly oldestReadyMs: number;
  /** The part of that age which the limits for each key do not explain. It is null without them. */
  readonly unthrottledMs: number | null;
  /** How long jobs have waited behind the same running jobs of their key, in a group without a timeout. */
  readonly keyHeldMs: number;
  /** The age of the group, or null if its server does not report it. */
  readonly groupAgeMs: number;
  /** The number of stored results of the whole group. */
  readonly results: number;
  /**
   * How long the same job has been the blocked job with the lowest offset in its partition, or 0 if
   * no job is blocked. A blocked job waits for an earlier job with the same key.
   */
  readonly stuckKeyMs: number;
  /** The time since the newest dead job died, or infinity if no job is dead. */
  readonly sinceDeathMs: number;
  /** The time since a job was last lost, or infinity if that is not known. */
  readonly sinceLossMs: number;
  /** The time since a client last asked for jobs, or infinity if none has recently. */
  readonly sinceRequestMs: number;
  /** The attempts that have ended recently. */
  readonly recentCompletions: number;
  readonly recentFailures: number;
  readonly recentSuspensions: number;
  /** The dead jobs that are not in the dead-letter topic yet, and those of them that it refused. */
  readonly unsentLetters: number;
  readonly refusedLetters: number;
  readonly letterLagMs: number;
}

/**
 * The messages of a partition that no group has started to consume. They are reported only for
 * `--until-done` topics, which keep each message until the groups have finished it.
 */
export interface UnclaimedReport {
  readonly server: string;
  readonly topic: string;
  readonly messages: number;
  /** The age of the oldest message, or 0 if it is not known. */
  readonly oldestMs: number;
}

/**
 * How close retention is to deleting a group's oldest unfinished job in a partition. `ratio` is the
 * fraction of the time limit or the size limit that has been reached.
 */
export interface RetentionReport {
  readonly server: string;
  readonly group: string;
  readonly topic: string;
  readonly limit: "time" | "bytes";
  readonly ratio: number;
}

/** An open transaction in a partition, for which a group's later jobs wait. */
export interface TransactionReport {
  readonly server: string;
  readonly group: string;
  readonly topic: string;
  readonly partition: string;
  readonly openMs: number;
}

/** A group whose results were deleted early. */
export interface EvictionReport {
  readonly server: string;
  readonly group: string;
  /** The total of the evicted results. */
  readonly evicted: number;
  readonly sinceEvictionMs: number;
  /** What was full, `table` or `disk`, if the coordinator knows it. */
  readonly cause?: string;
  /** The age of the oldest result that is left, or null if none is. */
  readonly oldestResultMs: number | null;
}

/** A topic to which a group writes. `kind` is `dead_letters` or `outcomes`. */
export interface OutputReport {
  readonly group: string;
  readonly topic: string;
  readonly kind: string;
}

export interface OverrideReport extends SettingOverride {
  readonly server: string;
  readonly group: string;
}

export interface JobReports {
  readonly queues: readonly QueueReport[];
  readonly unclaimed: readonly UnclaimedReport[];
  readonly retention: readonly RetentionReport[];
  readonly transactions: readonly TransactionReport[];
  readonly evictions: readonly EvictionReport[];
  /** The groups with steps that have had a problem. */
  readonly steps: readonly StepReport[];
  readonly histories: readonly HistoryReport[];
  readonly outputs: readonly OutputReport[];
  readonly overrides: readonly OverrideReport[];
}

/** Returns the reports in the metrics of one server. */
export function jobReportsIn(server: string, families: readonly MetricFamily[]): JobReports {
  const samples = (name: string) =>
    families.find((family) => family.name === `trilog_jobs${name}`)?.samples ?? [];
  const values = new Map<string, number>();
  for (const { name, samples } of families) {
    if (!name.startsWith("trilog_jobs")) continue;
    for (const { labels, value } of samples) values.set(`${name} ${labels.join(" ")}`, value);
  }
  const valueOf = (name: string, labels: readonly string[]) =>
    values.get(`trilog_jobs${name} ${labels.join(" ")}`);
  const steps = stepReportsIn(server, families);
  const heldBack = new Set(steps.flatMap(({ group, heldBackBy }) => heldBackBy ? [group] : []));
  return {
    steps,
    histories: historyReportsIn(server, families),
    queues: samples("_workers").map(({ labels, value: workers }) => ({
      server,
      group: labelOf(labels, "group"),
      topic: labelOf(labels, "topic"),
      workers,
      isHeldBack: heldBack.has(labelOf(labels, "group")),
      hasDeadSteps: Boolean(valueOf("_dead_records_bytes", ["group", labelOf(labels, "group")])),
      results: valueOf("_results", ["group", labelOf(labels, "group")]) ?? 0,
      ...queueValues((name, ...more) => valueOf(name, [...labels, ...more])),
    })),
    outputs: samples("_output_info").map(({ labels }) => ({
      group: labelOf(labels, "group"),
      topic: labelOf(labels, "receiver"),
      kind: labelOf(labels, "kind"),
    })),
    overrides: samples("_override_info").map(({ labels }) => overrideReport(server, labels)),
    unclaimed: samples("_without_group").map(({ labels, value: messages }) => ({
      server,
      topic: labelOf(labels, "topic"),
      messages,
      oldestMs: (valueOf("_without_group_seconds", labels) ?? 0) * 1_000,
    })),
    retention: samples("_retention_used_ratio").map(({ labels, value: ratio }) => ({
      server,
      group: labelOf(labels, "group"),
      topic: labelOf(labels, "topic"),
      limit: labelOf(labels, "limit") === "bytes" ? "bytes" : "time",
      ratio,
    })),
    transactions: samples("_open_transaction_seconds").map(({ labels, value: seconds }) => ({
      server,
      group: labelOf(labels, "group"),
      topic: labelOf(labels, "topic"),
      partition: labelOf(labels, "partition"),
      openMs: seconds * 1_000,
    })),
    evictions: samples("_since_eviction_seconds").map(({ labels, value: seconds }) => {
      const oldestSeconds = valueOf("_oldest_result_seconds", labels);
      const cause = samples("_eviction_cause")
        .find((sample) => labelOf(sample.labels, "group") === labelOf(labels, "group"));
      return {
        server,
        group: labelOf(labels, "group"),
        ...cause && { cause: labelOf(cause.labels, "cause") },
        evicted: valueOf("_evicted_results_total", labels) ?? 0,
        sinceEvictionMs: seconds * 1_000,
        oldestResultMs: oldestSeconds === undefined ? null : oldestSeconds * 1_000,
      };
    }),
  };
}

function overrideReport(server: string, labels: readonly string[]): OverrideReport {
  return {
    server,
    group: labelOf(labels, "group"),
    setting: labelOf(labels, "setting"),
    value: labelOf(labels, "value"),
    declared: labelOf(labels, "declared"),
  };
}

function queueValues(valueOf: (name: string, ...labels: string[]) => number | undefined) {
  const unthrottled = valueOf("_unthrottled_seconds");
  const inState = (state: string) => valueOf("", "state", state) ?? 0;
  return {
    isPaused: valueOf("_paused") === 1,
    ready: inState("ready"),
    delayed: inState("delayed"),
    blocked: inState("blocked"),
    running: inState("running"),
    suspended: inState("suspended"),
    dead: inState("dead"),
    unscanned: inState("unscanned"),
    completed: valueOf("_completed_total") ?? 0,
    failedAttempts: valueOf("_failed_attempts_total") ?? 0,
    lost: valueOf("_lost_total") ?? 0,
    fullPartitions: valueOf("_full_partitions") ?? 0,
    fullLines: valueOf("_full_lines") ?? null,
    oldestReadyMs: (valueOf("_oldest_ready_seconds") ?? 0) * 1_000,
    unthrottledMs: unthrottled === undefined ? null : unthrottled * 1_000,
    keyHeldMs: (valueOf("_key_held_seconds") ?? 0) * 1_000,
    groupAgeMs: (valueOf("_group_age_seconds") ?? Infinity) * 1_000,
    stuckKeyMs: (valueOf("_stuck_key_seconds") ?? 0) * 1_000,
    sinceDeathMs: (valueOf("_since_death_seconds") ?? Infinity) * 1_000,
    sinceRequestMs: (valueOf("_since_request_seconds") ?? Infinity) * 1_000,
    recentCompletions: valueOf("_recent_completions") ?? 0,
    recentFailures: valueOf("_recent_failures") ?? 0,
    recentSuspensions: valueOf("_recent_suspensions") ?? 0,
    unsentLetters: valueOf("_unsent_dead_letters") ?? 0,
    refusedLetters: valueOf("_refused_dead_letters") ?? 0,
    letterLagMs: (valueOf("_dead_letter_lag_seconds") ?? 0) * 1_000,
    sinceLossMs: (valueOf("_since_loss_seconds") ?? Infinity) * 1_000,
  };
}

/**
 * Combines the reports of all servers. During a change of coordinators two servers may report the
 * same queue, and the one to which more workers are connected is then used.
 */
export function allJobReports(contacts: Iterable<{ readonly jobs?: JobReports }>): JobReports {
  const reports = [...contacts].flatMap(({ jobs }) => jobs ?? []);
  const queues = reports.flatMap(({ queues }) => queues)
    .sort((left, right) => left.workers - right.workers);
  const byName = new Map(queues.map((queue) => [`${queue.group} ${queue.topic}`, queue]));
  const overrides = reports.flatMap(({ overrides }) => overrides ?? []);
  const bySetting = new Map(overrides.map((one) => [`${one.group} ${one.setting}`, one]));
  return {
    queues: [...byName.keys()].sort().map((name) => byName.get(name)!),
    overrides: [...bySetting.values()],
    outputs: reports.flatMap(({ outputs }) => outputs ?? []),
    unclaimed: reports.flatMap(({ unclaimed }) => unclaimed),
    retention: reports.flatMap(({ retention }) => retention),
    transactions: reports.flatMap(({ transactions }) => transactions ?? []),
    evictions: reports.flatMap(({ evictions }) => evictions),
    histories: [
      ...new Map(reports.flatMap(({ histories }) => histories ?? []).map((one) => [one.group, one]))
        .values(),
    ],
    steps: [
      ...new Map(reports.flatMap(({ steps }) => steps ?? []).map((one) => [one.group, one]))
        .values(),
    ],
  };
}
