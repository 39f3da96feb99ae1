/** This module defines the targets of a workflow's cost, and turns the rounds into their table. */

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

/** `current`, `control` and `earlier` run workflows, and `plain` is this build with queues without a history. */
export type Role = "current" | "control" | "earlier" | "plain" | "bullmq";

interface Row {
  readonly title: string;
  readonly figure: FigureName;
  readonly beside: Role;
  readonly target?: readonly [bound: "at most" | "at least", ratio: number];
}

const ROWS: readonly Row[] = [
  {
    title: "one server, 10 jobs/s: CPU ms a job",
    figure: "processorMsAt10",
    beside: "plain",
    target: ["at most", 1.15],
  },
  {
    title: "one server, 50 jobs/s: CPU ms a job",
    figure: "processorMsAt50",
    beside: "plain",
    target: ["at most", 1.15],
  },
  {
    title: "one server, 50 jobs/s: median latency, ms",
    figure: "waitMs",
    beside: "bullmq",
    target: ["at most", 1.25],
  },
  {
    title: "three servers, 50 jobs/s: median latency, ms",
    figure: "waitMsOnThree",
    beside: "bullmq",
    target: ["at most", 1.3],
  },
  {
    title: "one server, a backlog: jobs/s",
    figure: "backlogRate",
    beside: "bullmq",
    target: ["at least", 3],
  },
  {
    title: "three steps: the worker's CPU µs a job",
    figure: "workerMicros",
    beside: "earlier",
    target: ["at most", 0.5],
  },
  {
    title: "one server, 24 callers: jobs/s",
    figure: "callersRate",
    beside: "bullmq",
    target: ["at least", 0.6],
  },
  { title: "one idle server: CPU ms a second", figure: "idleMs", beside: "bullmq" },
  { title: "three idle servers: CPU ms a second", figure: "idleMsOnThree", beside: "bullmq" },
];

export function formatFigure(value: number): string {
  return value < 100 ? value.toFixed(value < 10 ? 2 : 1) : formatInteger(value);
}

function verdictOf({ target }: Row, ours: readonly number[], theirs?: readonly number[]): string {
  if (target === undefined) return "";
  const [bound, limit] = target;
  if (theirs === undefined) return `${bound} ${limit}: not measured`;
  const ratio = median(ours.map((figure, round) => figure / theirs[round]));
  const isMet = bound === "at most" ? ratio <= limit : ratio >= limit;
  return `${bound} ${limit}: ${isMet ? "met" : "missed"}`;
}

/** Returns the titles and the rows. `earlier` names the earlier build. */
export function tableOf(
  results: Partial<Record<Role, Rounds>>,
  earlier: string,
): [string[], string[][]] {
  const names: Partial<Record<Role, string>> = {
    plain: "a queue without a history",
    bullmq: "BullMQ",
    earlier,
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
      verdictOf(row, ours, theirs),
      ratioTo("earlier"),
      ratioTo("control"),
    ]];
  });
  return [["load", "workflow", "beside", "ratio", "target", `÷ ${earlier}`, "÷ control"], rows];
}
