/** This module draws the steps, waits, children and failed attempts of a job for `trilog job show`. */

import { optionalJsonText } from "../../base/encoding/json_text.ts";
import {
  counted,
  formatDuration,
  groupedNumber,
  roundedDuration,
  roundedSize,
} from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { publicTimelineOf } from "../../client/workflows/job_signals.ts";
import type { JobDetails } from "../../client/jobs/job_types.ts";
import type { ShownChild, WireTimeline } from "../../protocol/mod.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { timestampText } from "../consume/message_printer.ts";
import { jobCommand } from "./job_arguments.ts";
import { cell } from "./job_view.ts";

export type Timeline = Omit<WireTimeline, "next">;
type Step = Timeline["steps"][number];

/** An entry of the timeline. It has no `endMs` while it lasts. */
interface Entry {
  readonly startMs: number;
  readonly endMs: number | null;
  readonly kind: string;
  readonly name: string;
  readonly text: string;
  /** The character with which its bar is drawn. */
  readonly mark: string;
}

const BAR_COLUMNS = 16;
/** The number of children that are listed for one step. `--json` has all of them. */
const MAX_LISTED_CHILDREN = 20;
const KINDS = {
  step: "step",
  cursor: "cursor",
  sleep: "sleep",
  signal: "wait",
  children: "children",
};

/** Returns the timeline for `--json`, with the fields of the library's `JobTimeline`. */
export function timelineObject(timeline: Timeline): object {
  return publicTimelineOf(timeline, optionalJsonText);
}

/** Returns the timeline and the tables of children, or nothing if the job has stored nothing. */
export function timelineLines(
  job: Pick<JobDetails, "errors"> & { readonly state: string },
  { steps, signals }: Timeline,
  nowMs: number,
  maxWidth: number,
): string[] {
  if (steps.length + signals.length === 0) return [];
  const instant = (atMs: number) => ({ startMs: atMs, endMs: atMs });
  const entries: Entry[] = [
    ...steps.map((step) => entryOf(step, job.state)),
    ...job.errors.map(({ attempt, atMs, message }) => ({
      ...instant(atMs),
      kind: "failure",
      name: `attempt ${attempt}`,
      text: cell(message),
      mark: "x",
    })),
    ...signals.map(({ name, value, atMs }) => ({
      ...instant(atMs),
      kind: "signal",
      name,
      text: withValue("not consumed yet", value),
      mark: "*",
    })),
  ].sort((left, right) => left.startMs - right.startMs);
  const [{ startMs: firstMs }] = entries;
  const lastMs = Math.max(firstMs + 1, ...entries.map(({ endMs }) => endMs ?? nowMs));
  const columnOf = (timeMs: number) =>
    Math.min(BAR_COLUMNS - 1, Math.floor(BAR_COLUMNS * (timeMs - firstMs) / (lastMs - firstMs)));
  const rows = entries.map(({ startMs, endMs, kind, name, text, mark }) => {
    const lengthMs = Math.max(0, (endMs ?? nowMs) - startMs);
    const [from, to] = [columnOf(startMs), columnOf(startMs + lengthMs)];
    const bar = " ".repeat(from) + mark.repeat(to - from) + (endMs === null ? ">" : mark);
    const took = lengthMs === 0 && endMs !== null ? "-" : elapsedText(lengthMs);
    return [`+${elapsedText(startMs - firstMs)}`, took, bar, kind, name, text];
  });
  const columns = [right("START"), right("TOOK"), "", "KIND", "NAME", "OUTCOME"];
  const table = (lines: string[]) => lines.map((line) => `  ${line}`);
  return [
    ...["", `timeline, from ${timestampText(firstMs)}:`],
    ...table(tableLines(columns, rows, maxWidth - 2)),
    ...steps.flatMap(({ name, children }) =>
      children?.length
        ? [
          "",
          `children of ${printable(cell(name))}:`,
          ...table(childLines(children, maxWidth - 2)),
        ]
        : []
    ),
  ];
}

function entryOf(step: Step, state: string): Entry {
  const { kind, name, startedAtMs: startMs, endedAtMs: endMs, attempt } = step;
  const isWork = kind === "step" || kind === "cursor";
  const retried = isWork && attempt > 1 ? ` (attempt ${attempt})` : "";
  const text = outcomeOf(step, state === "suspended") + retried;
  return {
    startMs,
    endMs,
    kind: KINDS[kind],
    name,
    text,
    mark: step.error ? "x" : isWork ? "=" : "-",
  };
}

/** A wait stays open after its answer has arrived, until the job runs again. */
function outcomeOf(step: Step, isSuspended: boolean): string {
  const { kind, value, endedAtMs, untilMs, signals, signal, children } = step;
  if (step.error) {
    const { name, message, mayHaveSucceeded } = step.error;
    return `failed${mayHaveSucceeded ? ", but may have succeeded" : ""}: ${
      cell(`${name}: ${message}`)
    }`;
  }
  if (children !== null) {
    const counts = Map.groupBy(children, stateOf);
    const texts = [...counts].map(([state, { length }]) => `${groupedNumber(length)} ${state}`);
    return texts.join(", ") || "no children";
  }
  if (step.largeValue) return `a value of ${roundedSize(step.largeValue.bytes)}`;
  if (kind === "step" || kind === "cursor") return value === null ? "done" : cell(value);
  if (endedAtMs !== null) {
    if (kind === "sleep") return "ended";
    return signal === null ? "timed out" : withValue(`received ${signal}`, value);
  }
  if (!isSuspended) return "ends when the job runs again";
  const until = untilMs === null ? "" : ` until ${timestampText(untilMs)}`;
  return kind === "sleep" ? `sleeps${until}` : `waits for ${signals!.join(" or ")}${until}`;
}

function stateOf({ isSent, ending }: ShownChild): string {
  return (isSent && ending?.state) || "open";
}

/** If the list is cut short, the children that are not done come first. */
function childLines(children: readonly ShownChild[], maxWidth: number): string[] {
  const rest = children.length - MAX_LISTED_CHILDREN;
  const isDone = (child: ShownChild) => Number(stateOf(child) === "done");
  const listed = children.toSorted((left, right) => rest > 0 ? isDone(left) - isDone(right) : 0);
  const rows = listed.slice(0, MAX_LISTED_CHILDREN).map((child) => {
    const { group, topic, partition, offset, isSent, ending } = child;
    const address = isSent && offset !== null
      ? formatJobAddress({ topic, partition: partition!, offset })
      : "-";
    const text = ending?.isOmitted ? "(too large)" : cell(ending?.value ?? ending?.error ?? "");
    return [group, address, stateOf(child), text];
  });
  return [
    ...tableLines(["GROUP", "JOB", "STATE", "RESULT"], rows, maxWidth),
    ...rest > 0 ? [`and ${counted(rest, "more job")}, which --json lists`] : [],
    ...repairLines(children.filter(({ awaitsRetry }) => awaitsRetry)),
  ];
}

function repairLines(dead: readonly ShownChild[]): string[] {
  if (dead.length === 0) return [];
  const commands = dead.slice(0, MAX_LISTED_CHILDREN).map(({ group, topic, partition, offset }) =>
    jobCommand("retry", group, formatJobAddress({ topic, partition: partition!, offset: offset! }))
  );
  const rest = dead.length - commands.length;
  return [
    "this job waits for its dead children; fix the cause, and continue it with:",
    ...commands.map((command) => `  ${command}`),
    ...rest > 0 ? [`  and likewise for ${counted(rest, "more job")}`] : [],
  ];
}

function withValue(text: string, value: string | null): string {
  return value === null ? text : `${text}: ${cell(value)}`;
}

function elapsedText(elapsedMs: number): string {
  return elapsedMs < 1_000 ? formatDuration(Math.round(elapsedMs)) : roundedDuration(elapsedMs);
}
