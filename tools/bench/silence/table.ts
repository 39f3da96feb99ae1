/** This module turns the notes of trials into the longest wait of each kind of client. */

import type { Phase, Trial } from "./trial.ts";

const WORKERS = ["worker", "Python worker"];
const BALANCED = ["worker", "result", "add", "new"].map((probe) => `balanced ${probe}`);
const KAFKA_ROWS = ["librdkafka", "Java"].flatMap((client) =>
  [["defaults", "its defaults"], ["manual", "the manual's settings"]].map(([name, title]): Row => [
    `${client} with ${title}, a write / until its group reads it`,
    "silent",
    [`${client}-${name} write`, `${client}-${name} read`],
  ])
);

type Row = readonly [title: string, phase: Phase["kind"], probes: readonly string[]];

const ROWS: readonly Row[] = [
  ["an idle worker gets its job", "silent", WORKERS],
  ["a caller gets its result", "silent", ["result", "Python result"]],
  ["adding a job, or a write", "silent", ["add", "Python add"]],
  ["a new client with 2 s, whose first address is silent", "silent", ["new", "Python new"]],
  ["a worker, when that server returns", "back", WORKERS],
  ["Python through HAProxy: a worker / a result / adding a job / a new client", "silent", BALANCED],
  ["the same, when that server returns", "back", BALANCED],
  ["a read of the store", "silent", ["read"]],
  ["a watch of the store", "silent", ["watch"]],
  ["a lock of 10 s", "silent", ["lock"]],
  ...KAFKA_ROWS,
  ["for comparison, adding a job or a write, without a fault", "healthy", ["add", "Python add"]],
];

/** Describes the operations that began in one kind of phase, or returns null without the probe. */
export function cellOf(trial: Trial, kind: Phase["kind"], probe: string): string | null {
  const notes = trial.notes.filter(([name]) => name === probe);
  if (notes.length === 0) return null;
  if (probe === "lock") return notes.some(([, , event]) => event === "lost") ? "lost" : "kept";
  const phases = trial.phases.filter((phase) => phase.kind === kind);
  const outcomes = Map.groupBy(notes.filter(([, , event]) => event !== "begin"), ([, id]) => id);
  const waits = notes.flatMap(([, id, event, beganMs]) => {
    const phase = phases.find(({ fromMs, untilMs }) => fromMs <= beganMs && beganMs < untilMs);
    if (event !== "begin" || phase === undefined) return [];
    const [, , outcome = "end", endedMs = Infinity] = outcomes.get(id)?.[0] ?? [];
    // The next phase may be what has ended the wait, so only a lower bound is known.
    const isOpen = endedMs > phase.untilMs;
    return { ms: Math.min(endedMs, phase.untilMs) - beganMs, isOpen, hasFailed: outcome !== "end" };
  });
  if (waits.length === 0) return "no operation";
  const failures = waits.filter(({ hasFailed }) => hasFailed).length;
  if (failures > 0) return `${failures} of ${waits.length} fail`;
  const { ms, isOpen } = waits.reduce((longest, wait) => wait.ms > longest.ms ? wait : longest);
  return `${isOpen ? "over " : ""}${(ms / 1_000).toFixed(1)} s`;
}

/** Returns a column for each trial, without the rows that no trial has. */
export function rowsOf(trials: readonly Trial[]): string[][] {
  return ROWS.flatMap(([title, kind, probes]) => {
    const cells = trials
      .map((trial) => probes.flatMap((probe) => cellOf(trial, kind, probe) ?? []).join(" / "));
    return cells.some((cell) => cell !== "") ? [[title, ...cells]] : [];
  });
}

/** Returns a line for each probe that has failed in any phase. */
export function failuresOf({ notes }: Trial): string[] {
  const failures = notes.filter(([, , event]) => event !== "begin" && event !== "end");
  return [...Map.groupBy(failures, ([probe]) => probe)]
    .map(([probe, all]) => `${probe} (${all.length} in all): ${all[0][2].slice(0, 200)}`);
}
