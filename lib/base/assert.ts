/**
 * This module checks invariants, also in production: a broken invariant stops the node before it
 * returns a wrong result. It does not use `@std/assert`, because the two libraries import it, and
 * they must load without an import map.
 */

/** Raft's safety rules, by which the lab and the grader explain a failed run. */
export type SafetyRule =
  | "oneVote"
  | "oneLeader"
  | "monotonicTerms"
  | "logMatching"
  | "leaderCompleteness"
  | "committedStays"
  | "sameCommands"
  | "inOrder"
  | "durable";

/** Always indicates a bug in trilog, never a mistake of the user or a fault of the disk. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";

  constructor(message: string, readonly rule?: SafetyRule) {
    super(message);
  }
}

/** Throws an `AssertionError` unless `condition` holds. Every invariant must have a message. */
export function assert(condition: unknown, message: string, rule?: SafetyRule): asserts condition {
  if (!condition) throw new AssertionError(message, rule);
}

let isStrictProcess = false;

/**
 * Whether to check the invariants that are costly, or that a peer's input or a damaged disk could
 * break. A server never does, because a fault of one peer or one file must not stop all its groups.
 */
export function hasStrictChecks(): boolean {
  return isStrictProcess;
}

/** Switches the strict checks on for the rest of this process. They must have no side effects. */
export function enableStrictChecks(): void {
  isStrictProcess = true;
}

/** Marks a branch that the types make unreachable. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${JSON.stringify(value)}`);
}
