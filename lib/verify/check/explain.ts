/**
 * PURE. This module formats the report of a linearizability check as text. The window of a
 * violation is a minimal set of operations that cannot be ordered. A part is the history of one
 * object, such as one key.
 */

import type { Operation } from "./history.ts";
import type { CheckReport, PartReport, Violation } from "./linearizability.ts";
import { describeOperation } from "./models/model.ts";

/** The maximum number of operations or objects that are listed individually. */
const MAX_ROWS = 40;

/** Returns human-readable lines: first the verdict, then the reasons. */
export function explain(report: CheckReport): string[] {
  const { verdict, violation, operations, parts } = report;
  if (violation !== null) return explainViolation(violation);
  const totals = `${count(operations, "operation")} on ${count(parts.length, "object")}`;
  if (verdict === "linearizable") return [`linearizable: ${totals}`];
  const undecided = parts.filter((part) => part.verdict === "unknown");
  const objects = undecided.length === 1 ? "one object was" : `${undecided.length} objects were`;
  return [
    `unknown: the ${report.exhausted} budget ran out before ${objects} decided (${totals})`,
    ...undecided.slice(0, MAX_ROWS).map((part) => `  ${progressOf(part)}`),
    ...(undecided.length > MAX_ROWS ? [`  and ${undecided.length - MAX_ROWS} more`] : []),
  ];
}

/** Returns the sentence that introduces the operations of a window. */
export function windowSentence({ window, part, isSmallest }: Violation): string {
  const [subject, verb] = window.length === 1
    ? ["This operation", "does not fit into any order"]
    : [`These ${window.length} operations`, "cannot be ordered"];
  const caveat = isSmallest ? "" : " (the budget ran out before the smallest such set was found)";
  return part.operations.length === window.length
    ? `${subject} ${verb}${caveat}:`
    : `${subject} ${verb}, regardless of the effects and the order of the others${caveat}:`;
}

/**
 * Formats the interval during which an operation was in flight, as times if they are known and
 * otherwise as event numbers.
 */
export function spanOf({ calledAt, returnedAt, calledMs, returnedMs }: Operation): string {
  if (calledMs !== null) {
    const end = returnedAt === null ? "?" : returnedMs === null ? "?" : milliseconds(returnedMs);
    return `${milliseconds(calledMs)}..${end} ms`;
  }
  return `events ${calledAt + 1}..${returnedAt === null ? "?" : returnedAt + 1}`;
}

/** Returns the display name of an object, which is empty if the history has only one object. */
export function nameOf({ name }: PartReport): string {
  return name === "" ? "" : `key ${JSON.stringify(name)}`;
}

function explainViolation(violation: Violation): string[] {
  const { part, blocked, window } = violation;
  const name = nameOf(part);
  const rows = window.slice(0, MAX_ROWS).map((operation) => [
    `process ${operation.process}`,
    describeOperation(operation),
    spanOf(operation),
  ]);
  const widths = [0, 1].map((column) => Math.max(...rows.map((row) => row[column].length)));
  return [
    `not linearizable${name === "" ? "" : `: ${name}`}`,
    windowSentence(violation),
    ...rows.map(([process, description, span]) =>
      `  ${process.padEnd(widths[0])}  ${description.padEnd(widths[1])}  ${span}`
    ),
    ...(window.length > MAX_ROWS ? [`  and ${window.length - MAX_ROWS} more`] : []),
    `The longest order: ${progressOf(part)}.`,
    `No order can explain the response to: process ${blocked.process}, ` +
    `${describeOperation(blocked)}.`,
  ];
}

function progressOf(part: PartReport): string {
  const name = nameOf(part);
  const ordered = `${part.order.length} of ${count(part.operations.length, "operation")}`;
  return `${name === "" ? "" : `${name}, `}${ordered}, leading to ${part.stateAfter}`;
}

function count(number: number, noun: string): string {
  return number === 1 ? `1 ${noun}` : `${number} ${noun}s`;
}

function milliseconds(timeMs: number): string {
  return String(Number(timeMs.toFixed(3)));
}
