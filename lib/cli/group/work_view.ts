/**
 * This module formats work groups for `trilog group`. A job is *dead* if its last retry has failed
 * or a worker has rejected it.
 */

import type { DescribedWork, SavedWork } from "../../queue/client/work_groups.ts";
import { FULL_TABLE_REASON } from "../../queue/protocol/mod.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { counted, groupedNumber, roundedDuration } from "../../base/units.ts";

/**
 * Returns the description of a work group. A job is *open* until it is finished or dead. `ageMs` is
 * the age of the oldest open job, or null if no job is open. In a `DescribedWork`, `lanes` lists
 * the group's state in each partition, and `taken` counts the running jobs.
 */
export function workLines(
  { group, settings, lanes: sharePartitions, workers }: DescribedWork,
  ageMs: number | null,
): string[] {
  const sum = (count: (sharePartition: DescribedWork["lanes"][number]) => number) =>
    sharePartitions.reduce((total, sharePartition) => total + count(sharePartition), 0);
  const dead = sum((sharePartition) => sharePartition.dead);
  const lost = sum((sharePartition) => sharePartition.lost);
  const state = [
    `${counted(workers.length, "worker")}`,
    `${counted(sum((sharePartition) => sharePartition.open), "job")} open`,
    ...ageMs === null ? [] : [`the oldest for ${roundedDuration(ageMs)}`],
    ...dead > 0 ? [`${groupedNumber(dead)} dead (trilog group dead ${group})`] : [],
    ...lost > 0 ? [`${groupedNumber(lost)} lost to retention`] : [],
  ].join(", ");
  const { retries, backoffMs, longestBackoffMs, leaseMs, deadLetters, ordered } = settings;
  const settingsText = [
    `retries: ${retries}, after ${roundedDuration(backoffMs)} to ` +
    roundedDuration(longestBackoffMs),
    `lease ${roundedDuration(leaseMs)}`,
    `dead letters: ${deadLetters ?? "none"}`,
    ...ordered ? ["in order by key"] : [],
  ].join(", ");
  return [
    `work group ${group}: ${state}`,
    settingsText,
    ...sharePartitions.filter(({ isFull }) => isFull).map(({ topic, partition }) =>
      `no new jobs of ${topic}/${partition}: ${FULL_TABLE_REASON}`
    ),
    ...workers.length > 0 ? ["", ...workerLines(workers)] : [],
    "",
    ...partitionLines(sharePartitions),
  ];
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

function partitionLines(sharePartitions: DescribedWork["lanes"]): string[] {
  const titles = ["PARTITION", "OPEN", "RUNNING", "DELAYED", "DEAD", "FINISHED", "END"];
  return tableLines(
    ["TOPIC", ...titles.map(right)],
    sharePartitions.map(({ topic, partition, open, taken, delayed, dead, finished, end }) => [
      topic,
      partition,
      ...[open, taken, delayed, dead, finished, end].map(groupedNumber),
    ]),
  );
}
