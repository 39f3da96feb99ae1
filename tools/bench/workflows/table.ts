/** This module turns the rounds of the benchmark into its table. */

import { formatInteger, median, ratioWithSpread } from "../figures.ts";

export type FigureName =
  | "processorMsAt10"
  | "processorMsAt50"
  | "waitMs"
  | "waitMsOnThree"
  | "backlogRate"
  | "workerMicros"
  | "callersRate"
  | "idleMs"
  | "idleMsOnThree";

/** The figures of one subject, each with a value for each round. */
export type Rounds = Partial<Record<FigureName, number[]>>;

/** `current` and `control` run queues with their defaults, and `plain` runs queues without a history. */
export type Role = "current" | "control" | "plain" | "bullmq";

interface Row {
  readonly title: string;
  readonly figure: FigureName;
  readonly beside: Role;
}

const ROWS: readonly Row[] = [
  {
    title: "one server, 10 jobs/s: CPU ms a job",
    figure: "processorMsAt10",
    beside: "plain",
  },
  {
    title: "one server, 50 jobs/s: CPU ms a job",
    figure: "processorMsAt50",
    beside: "plain",
  },
  {
    title: "one server, 50 jobs/s: median latency, ms",
    figure: "waitMs",
    beside: "bullmq",
  },
  {
    title: "three servers, 50 jobs/s: median latency, ms",
    figure: "waitMsOnThree",
    beside: "bullmq",
  },
  {
    title: "one server, a backlog: jobs/s",
    figure: "backlogRate",
    beside: "bullmq",
  },
  {
    title: "three steps: the worker's CPU µs a job",
    figure: "workerMicros",
    beside: "control",
  },
  {
    title: "one server, 24 callers: jobs/s",
    figure: "callersRate",
    beside: "bullmq",
  },
  { title: "one idle server: CPU ms a second", figure: "idleMs", beside: "bullmq" },
  { title: "three idle servers: CPU ms a second", figure: "idleMsOnThree", beside: "bullmq" },
];

export function formatFigure(value: number): string {
  return value < 100 ? value.toFixed(value < 10 ? 2 : 1) : formatInteger(value);
}

/** Returns the titles and the rows. */
export function tableOf(
  results: Partial<Record<Role, Rounds>>,
): [string[], string[][]] {
  const names: Partial<Record<Role, string>> = {
    plain: "a queue without a history",
    bullmq: "BullMQ",
    control: "the control",
  };
  const rows = ROWS.flatMap((row) => {
    const [ours, theirs] = [results.current?.[row.figure], results[row.beside]?.[row.figure]];
    if (ours === undefined) return [];
    const ratioTo = (role: Role) => {
      const divisors = results[role]?.[row.figure];
      return divisors === undefined ? "" : ratioWithSpread(ours, divisors);
    };
    return [[
      row.title,
      formatFigure(median(ours)),
      theirs === undefined ? "" : `${names[row.beside]}: ${formatFigure(median(theirs))}`,
      ratioTo(row.beside),
      ratioTo("control"),
    ]];
  });
  return [["load", "trilog", "beside", "ratio", "÷ control"], rows];
}
