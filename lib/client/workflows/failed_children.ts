/** A failed child counts like an unhandled rejection until its parent has looked at it. */

import { groupedNumber } from "../../base/text/units.ts";
import { printable, visible } from "../../base/text/visible.ts";
import { ChildError } from "./child_error.ts";
import type { ChildOutcome } from "./step_types.ts";

const MAX_NAMED_CHILDREN = 3;
const INSPECT = Symbol.for("nodejs.util.inspect.custom");

/** Returns the error of a parent that overlooks these children, or null if all are done. */
export function childErrorOf(wait: string, outcomes: readonly ChildOutcome[]): ChildError | null {
  const failed = outcomes.filter(({ state }) => state !== "done");
  if (failed.length === 0) return null;
  const named = failed.slice(0, MAX_NAMED_CHILDREN).map(({ address, state, error }) =>
    `${address ?? "a child"} is ${state}${error === null ? "" : ` (${printable(error)})`}`
  );
  const rest = failed.length - named.length;
  if (rest > 0) named.push(`${groupedNumber(rest)} more are not done`);
  return new ChildError(
    `Cannot continue after the children of ${visible(wait)}: the handler has not checked their ` +
      "outcomes. Read the state of each outcome before the next step, wait, message or return, " +
      `and then retry this job. ${named.join("; ")}`,
  );
}

/** Returns an outcome that reports each read of its failure, and of its result. Printing is none. */
export function watchedOutcome(
  outcome: ChildOutcome,
  onCheck: () => void,
  onResult: () => void,
): ChildOutcome {
  if (outcome.state === "done") return outcome;
  const watched = (name: keyof ChildOutcome, onRead: () => void): PropertyDescriptor => ({
    get() {
      onRead();
      return outcome[name];
    },
  });
  return Object.defineProperties({ ...outcome }, {
    state: watched("state", onCheck),
    result: watched("result", onResult),
    // A child without an error, such as a cancelled one, would pass for one that is done.
    ...outcome.error !== null && { error: watched("error", onCheck) },
    [INSPECT]: { value: () => outcome },
  });
}
