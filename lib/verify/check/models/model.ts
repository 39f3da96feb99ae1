/**
 * PURE. This module defines models. A model specifies how an object behaves when operations are
 * applied to it one at a time.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Operation } from "../history.ts";
import { canonicalText } from "../../../apps/history/values.ts";

/** The effect of one operation on the object. */
export interface Action<State> {
  /** Whether the action leaves the object unchanged in every state. */
  readonly readOnly: boolean;
  /**
   * Returns the state after the operation, or null if the operation cannot have had its outcome in
   * `state`. For an operation with an unknown outcome, it returns the state that results if the
   * operation took effect, or null if it cannot take effect.
   */
  step(state: State): State | null;
  /**
   * Actions of the same kind have the same effect. Without a kind, only the actions of equal
   * operations are treated as equivalent.
   */
  readonly kind?: string;
}

export interface Model<State> {
  readonly name: string;
  readonly initial: State;
  /**
   * Returns the name of the object that an operation acts on. Objects are independent, so each is
   * checked separately.
   */
  partOf(operation: Operation): string;
  /**
   * Returns the action of an operation, or null if the operation had no effect and its response
   * reveals nothing about the state. That is the case if it definitely failed, or is a read with an
   * unknown outcome. Throws `malformed` for an operation that the model does not support.
   */
  actionOf(operation: Operation): Action<State> | null;
  /**
   * Given all operations on one object, returns a function that restricts each action to the
   * effects that are consistent with the responses of all those operations. The search then detects
   * a wrong choice as soon as it makes it. The restriction must not rule out any valid order of all
   * the operations.
   */
  readonly narrow?: (
    operations: readonly Operation[],
  ) => (operation: Operation, action: Action<State>) => Action<State>;
  /** Returns a text that identifies the state. Equal texts mean equal states. */
  textOf(state: State): string;
  /** Returns a human-readable description of the state, which may be truncated. */
  describe(state: State): string;
}

/** Returns the action of a read, or of any response that reveals something about the state. */
export function observation<State>(holds: (state: State) => boolean): Action<State> {
  return { readOnly: true, step: (state) => holds(state) ? state : null };
}

/** Returns an action that may change the state. */
export function change<State>(step: (state: State) => State | null): Action<State> {
  return { readOnly: false, step };
}

/**
 * Returns whether a compare-and-set reported a mismatch, either as `fail` without an error or as
 * `ok` with the value false. Unlike a failure with an error, a mismatch is a fact about the state.
 */
export function comparisonFailed({ outcome, error, output }: Operation): boolean {
  return outcome === "fail" ? error === null : outcome === "ok" && output === false;
}

/** Returns the `malformed` error for an operation that a model cannot interpret. */
export function invalidOperation(operation: Operation, state: string): TrilogError {
  const { process, f, number } = operation;
  return new TrilogError(
    "malformed",
    `Cannot check operation ${number} (process ${process}, ${f}): ${state}`,
  );
}

/** Returns the `malformed` error for an `f` that the model does not support. */
export function unknownFunction(
  operation: Operation,
  model: string,
  supported: string,
): TrilogError {
  return invalidOperation(operation, `the model ${model} supports only ${supported}`);
}

/** Shortens a text that is longer than `limit` characters by removing its middle. */
export function shortened(text: string, limit = 60): string {
  return text.length <= limit ? text : `${text.slice(0, limit / 2)}...${text.slice(-limit / 2)}`;
}

/** Returns the key of an operation as the name of its object, or "" if it has no key. */
export function keyOf({ key }: Operation): string {
  return key ?? "";
}

/** The read operations, whose responses are shown even if they are null or equal to the input. */
const READ_OPERATIONS: ReadonlySet<string> = new Set(["read", "get", "balance", "accounts", "end"]);

/** Returns a human-readable description of an operation, such as `cas "x" [1,2] -> ok`. */
export function describeOperation(operation: Operation, withKey = true): string {
  const { f, key, input, outcome, output, error } = operation;
  const words = [f];
  if (withKey && key !== null) words.push(canonicalText(key));
  if (input !== null) words.push(shortened(canonicalText(input)));
  const outputText = canonicalText(output);
  const showsOutput = READ_OPERATIONS.has(f) ||
    (output !== null && outputText !== canonicalText(input));
  if (outcome === "unknown") words.push("-> unknown");
  else if (outcome === "fail") words.push(error === null ? "-> failed" : `-> failed: ${error}`);
  else words.push(`-> ${showsOutput ? shortened(outputText) : "ok"}`);
  return words.join(" ");
}
