/**
 * This module converts a linearizability violation into the form that the failure view draws. The
 * violation's `window` is a minimal set of operations that cannot be ordered, and `blocked` is the
 * operation whose response no order can explain.
 */

import { type Failure, framesOf } from "../failure/failure.ts";
import { RULES } from "../failure/rules.ts";
import type { Operation } from "./history.ts";
import type { Violation } from "./linearizability.ts";
import { describeOperation } from "./models/model.ts";

/** The maximum number of clients in one picture. */
const MAX_ACTORS = 7;
const READS = ["get", "read", "balance"];
const WRITES = ["put", "set", "write", "append"];

export function failureOfHistory({ blocked, window, part }: Violation): Failure {
  const others = window.filter((operation) => operation !== blocked)
    .sort((left, right) => left.calledAt - right.calledAt);
  const last = others.at(-1);
  const keySuffix = part.name === "" ? "" : ` (key ${JSON.stringify(part.name)})`;
  const reason = last === undefined
    ? "which no order of the operations allows"
    : `${last.returnedAt !== null && last.returnedAt < blocked.calledAt ? "after" : "while"} ` +
      describeWithClient(last) + (others.length > 1 ? `, and ${others.length - 1} more` : "");
  const sentence = `${describeWithClient(blocked)} ${reason}${keySuffix}`;
  const ordered = `${part.order.length} of ${part.operations.length} operations can be ordered`;
  const captions = [
    last === undefined ? "Nothing was wrong yet." : `${describeWithClient(last)}.`,
    `${describeWithClient(blocked)}.`,
    `${ordered}, which leads to ${part.stateAfter}. This operation fits nowhere.`,
  ];
  const highlighted = [others, [...others, blocked], [blocked]];
  return {
    sentence: `${sentence}, ${RULES.linearizable.source}`,
    rule: RULES.linearizable,
    step: { atMs: blocked.returnedMs ?? blocked.calledMs ?? 0, where: null },
    frames: framesOf((at) => ({
      caption: captions[at],
      actors: actorsOf(window, highlighted[at]),
    })),
    reported: null,
  };
}

/** Describes an operation and its client, such as `client 3 read "red"`. */
function describeWithClient(operation: Operation): string {
  const { process } = operation;
  return `${/^\d+$/.test(process) ? `client ${process}` : process} ${describeAction(operation)}`;
}

function describeAction(operation: Operation): string {
  const { f, input, output } = operation;
  if (READS.includes(f) && output !== null) return `read ${JSON.stringify(output)}`;
  if (WRITES.includes(f) && input !== null) return `wrote ${JSON.stringify(input)}`;
  return describeOperation(operation, false);
}

/** Returns the clients of the window. A client is highlighted if it has an operation in `highlighted`. */
function actorsOf(window: readonly Operation[], highlighted: readonly Operation[]) {
  const processes = [...new Set(window.map(({ process }) => process))].slice(0, MAX_ACTORS);
  return processes.map((process) => {
    const descriptions = highlighted.filter((operation) => operation.process === process).map(
      describeAction,
    );
    return { name: process, lines: descriptions.slice(-2), isFaulty: descriptions.length > 0 };
  });
}
