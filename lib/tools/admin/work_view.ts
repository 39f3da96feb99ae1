/** What `trilog group` shows of work groups. */

import type { DescribedWork, SavedWork } from "../../queue/client/work_groups.ts";
import { FULL_TABLE } from "../../queue/protocol/mod.ts";
import { right, tableLines } from "../cli/table.ts";
import { counted, groupedNumber, roundedDuration } from "../cli/units.ts";

/** `ageMs`: of the oldest open job; null: none is open. */
export function workLines(
  { group, settings, lanes, workers }: DescribedWork,
  ageMs: number | null,
): string[] {
  const sum = (count: (lane: DescribedWork["lanes"][number]) => number) =>
    lanes.reduce((total, lane) => total + count(lane), 0);
  const dead = sum((lane) => lane.dead);
  const lost = sum((lane) => lane.lost);
  const state = [
    `${counted(workers.length, "worker")}`,
    `${counted(sum((lane) => lane.open), "job")} open`,
    ...ageMs === null ? [] : [`the oldest for ${roundedDuration(ageMs)}`],
    ...dead > 0 ? [`${groupedNumber(dead)} dead (trilog group dead ${group})`] : [],
    ...lost > 0 ? [`${groupedNumber(lost)} lost to retention`] : [],
  ].join(", ");
  const { retries, backoffMs, longestBackoffMs, leaseMs, deadLetters, ordered } = settings;
  const rules = [
    `retries: ${retries}, after ${roundedDuration(backoffMs)} to ` +
    roundedDuration(longestBackoffMs),
    `lease ${roundedDuration(leaseMs)}`,
    `dead letters: ${deadLetters ?? "none"}`,
    ...ordered ? ["in order by key"] : [],
  ].join(", ");
  return [
    `work group ${group}: ${state}`,
    rules,
    ...lanes.filter(({ isFull }) => isFull).map(({ topic, partition }) =>
      `no new jobs of ${topic}/${partition}: ${FULL_TABLE}`
    ),
    ...workers.length > 0 ? ["", ...workerLines(workers)] : [],
    "",
    ...laneLines(lanes),
  ];
}

/** A line for neighbours that died together; `to` is the offset behind them. */
export function deadLines({ lanes }: SavedWork, json: boolean): string[] {
  const dead = lanes.flatMap(({ topic, partition, first, jobs }) => {
    let to = first;
    return jobs.flatMap(({ count, state, tries, stampMs }) => {
      to += count;
      if (state !== "dead") return [];
      return [{ topic, partition, from: to - count, to, tries, died: new Date(stampMs).toJSON() }];
    });
  });
  if (json) return dead.map((jobs) => JSON.stringify(jobs));
  return tableLines(
    ["TOPIC", right("PARTITION"), right("OFFSET"), right("JOBS"), right("TRIES"), "DIED"],
    dead.map((one) => [one.topic, one.partition, one.from, one.to - one.from, one.tries, one.died]),
  );
}

function workerLines(workers: DescribedWork["workers"]): string[] {
  return tableLines(
    ["WORKER", "CLIENT", "HOST", right("JOBS"), right("OLDEST"), right("HEARD")],
    workers.map(({ worker, client, host, jobs, oldestMs, lastHeardMs }) => [
      worker,
      client || "-",
      host || "-",
      jobs,
      jobs === 0 ? "-" : roundedDuration(oldestMs),
      `${roundedDuration(lastHeardMs)} ago`,
    ]),
  );
}

function laneLines(lanes: DescribedWork["lanes"]): string[] {
  const titles = ["PARTITION", "OPEN", "TAKEN", "DELAYED", "DEAD", "FINISHED", "END"];
  return tableLines(
    ["TOPIC", ...titles.map(right)],
    lanes.map(({ topic, partition, open, taken, delayed, dead, finished, end }) => [
      topic,
      partition,
      ...[open, taken, delayed, dead, finished, end].map(groupedNumber),
    ]),
  );
}
