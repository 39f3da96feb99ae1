/** What cannot be ordered, as the view of failures shows it. */

import { type Failure, framesOf } from "../failure/failure.ts";
import { RULES } from "../failure/rules.ts";
import type { Operation } from "./history.ts";
import type { Violation } from "./linearizability.ts";
import { describeOperation } from "./models/model.ts";

/** Clients in one picture. */
const MOST_ACTORS = 7;
const READS = ["get", "read", "balance"];
const WRITES = ["put", "set", "write", "append"];

export function failureOfHistory({ blocked, window, part }: Violation): Failure {
  const others = window.filter((operation) => operation !== blocked)
    .sort((left, right) => left.calledAt - right.calledAt);
  const last = others.at(-1);
  const place = part.name === "" ? "" : ` (key ${JSON.stringify(part.name)})`;
  const reason = last === undefined
    ? "which no order of the operations allows"
    : `${last.returnedAt !== null && last.returnedAt < blocked.calledAt ? "after" : "while"} ` +
      whatWasDone(last) + (others.length > 1 ? `, and ${others.length - 1} more` : "");
  const sentence = `${whatWasDone(blocked)} ${reason}${place}`;
  const ordered = `${part.order.length} of ${part.operations.length} operations can be ordered`;
  const captions = [
    last === undefined ? "Nothing was wrong yet." : `${whatWasDone(last)}.`,
    `${whatWasDone(blocked)}.`,
    `${ordered}, which leads to ${part.stateAfter}. This one fits nowhere.`,
  ];
  const done = [others, [...others, blocked], [blocked]];
  return {
    sentence: `${sentence}, ${RULES.linearizable.source}`,
    rule: RULES.linearizable,
    step: { atMs: blocked.returnedMs ?? blocked.calledMs ?? 0, where: null },
    frames: framesOf((at) => ({ caption: captions[at], actors: actorsOf(window, done[at]) })),
    reported: sentence,
  };
}

/** Such as `client 3 read "red"`. */
function whatWasDone(operation: Operation): string {
  const { process } = operation;
  return `${/^\d+$/.test(process) ? `client ${process}` : process} ${inWords(operation)}`;
}

function inWords(operation: Operation): string {
  const { f, input, output } = operation;
  if (READS.includes(f) && output !== null) return `read ${JSON.stringify(output)}`;
  if (WRITES.includes(f) && input !== null) return `wrote ${JSON.stringify(input)}`;
  return describeOperation(operation, false);
}

/** The clients of the window; those whose operations are `done` are in colour. */
function actorsOf(window: readonly Operation[], done: readonly Operation[]) {
  const processes = [...new Set(window.map(({ process }) => process))].slice(0, MOST_ACTORS);
  return processes.map((process) => {
    const own = done.filter((operation) => operation.process === process).map(inWords);
    return { name: process, lines: own.slice(-2), isGuilty: own.length > 0 };
  });
}
