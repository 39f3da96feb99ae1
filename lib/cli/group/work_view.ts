/**
 * This module formats work groups for `trilog group`. A job is *dead* if its last retry has failed
 * or a worker has rejected it.
 */

import type { DescribedWork, SavedWork } from "../../client/jobs/work_groups.ts";
import { publicSettingsOf } from "../../client/jobs/job_group_options.ts";
import type { JobGroupSettings } from "../../client/jobs/job_types.ts";
import {
  DEFAULT_KEEP_DEAD_MS,
  FULL_TABLE_REASON,
  type GroupJobCounts,
  type JobCounts,
  type LetterLag,
} from "../../protocol/mod.ts";
import { overridesOf, overrideText } from "../../protocol/jobs/overrides.ts";
import type { SettingOverride } from "../../protocol/jobs/setting_override.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import { right, tableLines } from "../../terminal/table.ts";
import {
  counted,
  formatDuration,
  formatSize,
  groupedNumber,
  roundedDuration,
} from "../../base/text/units.ts";
import { groupLabel, queueKindOf } from "../../protocol/jobs/queue_terms.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import type { VersionSummary } from "../../client/jobs/version_summary.ts";
import { versionLines } from "./version_view.ts";

/**
 * Returns the description of a work group. A job is *open* until it is finished or dead. `ageMs` is
 * the age of the oldest open job, or null if no job is open. In a `DescribedWork`, `lanes` lists
 * the group's state in each partition, and `taken` counts the running jobs. `counts` is null if the
 * group was created after they were requested.
 */
export function workLines(
  { group, settings, lanes: sharePartitions, workers }: DescribedWork,
  ageMs: number | null,
  counts: GroupJobCounts | null = null,
  letters: readonly LetterLag[] = [],
  versions: VersionSummary | null = null,
): string[] {
  const sum = (count: (sharePartition: DescribedWork["lanes"][number]) => number) =>
    sharePartitions.reduce((total, sharePartition) => total + count(sharePartition), 0);
  const dead = counts?.counts.dead ?? sum((sharePartition) => sharePartition.dead);
  const deadCommand = counts
    ? `job list ${argumentWord(group)} --state dead`
    : `group dead ${argumentWord(group)}`;
  const lost = sum((sharePartition) => sharePartition.lost);
  const state = [
    `${counted(workers.length, "worker")}`,
    `${counted(sum((sharePartition) => sharePartition.open), "job")} open`,
    ...ageMs === null ? [] : [`the oldest for ${roundedDuration(ageMs)}`],
    ...dead > 0 ? [`${groupedNumber(dead)} dead (trilog ${deadCommand})`] : [],
    ...lost > 0 ? [`${groupedNumber(lost)} lost to retention or recovery`] : [],
  ].join(", ");
  const topics = sharePartitions.map(({ topic }) => topic);
  return [
    `${groupLabel(group, topics, "work group")}: ${state}`,
    ...settingsLines(group, topics, publicSettingsOf(settings), overridesOf(settings)),
    ...counts === null ? [] : countLines(counts.counts, settings.steps),
    ...versions === null ? [] : versionLines(versions),
    ...sharePartitions.filter(({ isFull }) => isFull).map(({ topic, partition }) =>
      `no new jobs of ${topic}/${partition}: ${FULL_TABLE_REASON}`
    ),
    ...letters.map(letterLagLine),
    ...workers.length > 0 ? ["", ...workerLines(workers)] : [],
    "",
    ...partitionLines(sharePartitions, counts, settings.steps),
  ];
}

/** Returns the fields of `trilog group describe --json` that count jobs. */
export function jobCountFields(
  { settings }: DescribedWork,
  { counts, partitions }: GroupJobCounts,
) {
  return {
    isPaused: settings.concurrency === 0,
    overrides: overridesOf(settings),
    counts,
    partitionCounts: partitions,
  };
}

/** Describes the settings of a group, and its limits if it has any. */
export function settingsLines(
  group: string,
  topics: readonly string[],
  settings: JobGroupSettings,
  overrides: readonly SettingOverride[],
): string[] {
  const kind = queueKindOf(group, topics) ?? "group";
  const { retries, backoffMs, longestBackoffMs, leaseMs, deadLetters, ordered } = settings;
  const { timeoutMs, rate, concurrency, keepDeadMs } = settings;
  const settingsText = [
    `retries: ${retries}, after ${formatDuration(backoffMs)} to ` +
    formatDuration(longestBackoffMs),
    `lease ${formatDuration(leaseMs)}`,
    `dead letters: ${deadLetters ?? "none"}`,
    ...ordered ? ["in order by key"] : [],
    ...settings.keepResultsMs > 0
      ? [`results kept for ${formatDuration(settings.keepResultsMs)}`]
      : [],
    ...settings.steps && kind === "group" ? ["with steps"] : [],
    ...settings.outcomes ? [`outcomes: ${settings.outcomes}`] : [],
  ].join(", ");
  const limits = [
    ...timeoutMs > 0 ? [`timeout ${formatDuration(timeoutMs)}`] : [],
    ...rate === null ? [] : [`rate ${rate.limit}/${formatDuration(rate.periodMs)}`],
    ...concurrency ? [`concurrency ${concurrency}`] : [],
    ...deadLetters === null || keepDeadMs === DEFAULT_KEEP_DEAD_MS
      ? []
      : [`dead-lettered jobs stay listed for ${formatDuration(keepDeadMs)}`],
  ];
  return [
    settingsText,
    ...limits.length > 0 ? [`limits: ${limits.join(", ")}`] : [],
    ...featureLines(settings),
    ...overrides.map((override) => `override: ${overrideText(override)}`),
    ...overrides.length > 0
      ? [`to end the overrides: trilog group set --reset-omitted ${argumentWord(group)}`]
      : [],
    ...concurrency === 0
      ? [`the ${kind} is paused (trilog group resume ${argumentWord(group)})`]
      : [],
  ];
}

function featureLines({ perKey, debounce, history }: JobGroupSettings): string[] {
  const keyLimits = perKey && [
    "fair turns",
    perKey.concurrency && `concurrency ${perKey.concurrency}`,
    perKey.rate && `rate ${perKey.rate.limit}/${formatDuration(perKey.rate.periodMs)}`,
  ];
  const waits = debounce && [
    `quiet time ${formatDuration(debounce.quietMs)}`,
    `longest wait ${formatDuration(debounce.longestMs)}`,
  ];
  const kept = history && [
    `topic ${history.topic}`,
    history.logTopic && `log lines in ${history.logTopic}`,
    !history.inputs && "without inputs",
    history.keepMs && `kept for ${formatDuration(history.keepMs)}`,
    history.keepBytes && `up to ${formatSize(history.keepBytes)}`,
  ];
  return Object.entries({ "for each key": keyLimits, debounce: waits, history: kept })
    .flatMap(([title, parts]) => parts ? [`${title}: ${parts.filter(Boolean).join(", ")}`] : []);
}

function letterLagLine({ count, refused, lagMs, reason, ...partition }: LetterLag): string {
  return `dead letters of ${partitionLabel(partition)}: ` +
    `${groupedNumber(count)} unsent, the oldest ` +
    `for ${roundedDuration(lagMs)}${refused > 0 ? `, ${groupedNumber(refused)} refused` : ""}` +
    (reason === null ? "" : ` (${reason})`);
}

function countLines(counts: JobCounts, hasSteps: boolean): string[] {
  const { blocked, unscanned, superseded = 0, oldestReadyAgeMs: ageMs } = counts;
  const text = (...names: Exclude<keyof JobCounts, "oldestReadyAgeMs" | "superseded">[]) =>
    names.map((name) => `${groupedNumber(counts[name])} ${name}`);
  const states = [
    text("ready") + (ageMs === null ? "" : ` (the oldest for ${roundedDuration(ageMs)})`),
    ...text("delayed", ...blocked > 0 ? ["blocked" as const] : [], "running"),
    ...text(...hasSteps ? ["suspended" as const] : [], "dead"),
    ...unscanned > 0 ? text("unscanned") : [],
  ];
  const totals = [
    ...text("completed"),
    counted(counts.failedAttempts, "failed attempt"),
    text("cancelled") + (superseded > 0 ? ` (${groupedNumber(superseded)} superseded)` : ""),
    ...text("expired"),
  ];
  return [`jobs: ${states.join(", ")}`, `so far: ${totals.join(", ")}`];
}

/**
 * Returns one line per range of consecutive jobs that became dead at the same time. `to` is the
 * offset after the range, and `tries` is the number of attempts.
 */
export function deadLines({ sharePartitions }: SavedWork, json: boolean): string[] {
  const dead = sharePartitions.flatMap(({ topic, partition, first, jobs }) => {
    let to = first;
    return jobs.flatMap(({ count, state, attempts, timestampMs }) => {
      to += count;
      if (state !== "dead") return [];
      return [{
        topic,
        partition,
        from: to - count,
        to,
        tries: attempts,
        died: new Date(timestampMs).toJSON(),
      }];
    });
  });
  if (json) return dead.map((jobs) => JSON.stringify(jobs));
  return tableLines(
    ["TOPIC", right("PARTITION"), right("OFFSET"), right("JOBS"), right("ATTEMPTS"), "DIED"],
    dead.map((
      range,
    ) => [
      range.topic,
      range.partition,
      range.from,
      range.to - range.from,
      range.tries,
      range.died,
    ]),
  );
}

function workerLines(workers: DescribedWork["workers"]): string[] {
  return tableLines(
    ["WORKER", "CLIENT", "HOST", right("JOBS"), right("OLDEST"), right("LAST HEARTBEAT")],
    workers.map(({ worker, client, host, jobs, oldestMs, lastHeardMs: lastContactMs }) => [
      worker,
      client || "-",
      host || "-",
      jobs,
      jobs === 0 ? "-" : roundedDuration(oldestMs),
      `${roundedDuration(lastContactMs)} ago`,
    ]),
  );
}

function partitionLines(
  sharePartitions: DescribedWork["lanes"],
  counts: GroupJobCounts | null,
  hasSteps: boolean,
): string[] {
  const countsByName = new Map(counts?.partitions.map((one) => [partitionLabel(one), one.counts]));
  // The field `finished` includes dead-lettered jobs, whereas `counts` reports those jobs as dead.
  // The column therefore has a different title if its numbers come from `counts`.
  const finishedTitle = counts === null ? "FINISHED" : "COMPLETED";
  const titles = ["PARTITION", "OPEN", "RUNNING", "DELAYED", ...hasSteps ? ["SUSPENDED"] : []];
  return tableLines(
    ["TOPIC", ...[...titles, "DEAD", finishedTitle, "END"].map(right)],
    sharePartitions.map((progress) => {
      const { topic, partition, open, taken, finished, end } = progress;
      const { delayed, suspended, dead, completed } = countsByName.get(partitionLabel(progress)) ??
        { ...progress, completed: finished, suspended: 0 };
      const unfinished = [open, taken, delayed, ...hasSteps ? [suspended] : []];
      return [topic, partition, ...[...unfinished, dead, completed, end].map(groupedNumber)];
    }),
  );
}
