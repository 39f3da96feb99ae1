/**
 * PURE. This module models a key-value store with revisions. `get` returns `{value, revision}` or
 * null, `set {value, ifRevision?}` returns the new revision, and `delete {ifRevision?}` returns
 * whether the key existed. The revision 0 stands for an absent key. A write whose condition does not
 * hold fails without an error. Every key is checked separately, and its revisions must increase.
 */

import type { Operation } from "../history.ts";
import { canonicalText, type Value } from "../../../apps/history/values.ts";
import * as model from "./model.ts";

/** The state of one key. */
interface Cell {
  /** The canonical text of the value, or null if the key is absent. */
  readonly value: string | null;
  /** The value's revision. It is null if the write that set the value got no response. */
  readonly revision: number | null;
  /** The highest revision that a write to this key has reported. */
  readonly highest: number;
}

export const storeModel: model.Model<Cell> = {
  name: "store",
  initial: { value: null, revision: 0, highest: 0 },
  partOf: model.keyOf,
  actionOf,
  textOf: ({ value, revision, highest }) => `${revision} ${highest} ${value}`,
  describe: ({ value, revision }) =>
    value === null ? "null" : `${model.shortened(value)} at revision ${revision ?? "unknown"}`,
};

function actionOf(operation: Operation): model.Action<Cell> | null {
  const { f, input, outcome, output, error } = operation;
  if (f === "get") return outcome === "ok" ? reading(output) : null;
  if (f !== "set" && f !== "delete") {
    throw model.unknownFunction(operation, "store", "get, set and delete");
  }
  const ifRevision = fieldOf(input, "ifRevision");
  if (ifRevision !== null && typeof ifRevision !== "number") {
    throw model.invalidOperation(operation, "ifRevision is not a number");
  }
  if (outcome === "fail") {
    if (error !== null) return null;
    return model.observation(({ revision }) => ifRevision !== null && revision !== ifRevision);
  }
  const write = f === "set" ? setting(operation) : deletion(operation);
  return model.change((cell) =>
    ifRevision === null || mayHave(cell, ifRevision) ? write(cell) : null
  );
}

function reading(output: Value): model.Action<Cell> {
  if (output === null) return model.observation(({ value }) => value === null);
  const [value, revision] = [canonicalText(fieldOf(output, "value")), fieldOf(output, "revision")];
  return model.observation((cell) =>
    cell.value === value && typeof revision === "number" && mayHave(cell, revision)
  );
}

function setting(operation: Operation): (cell: Cell) => Cell | null {
  const { input, outcome, output: revision } = operation;
  const value = canonicalText(fieldOf(input, "value"));
  if (outcome !== "ok") return ({ highest }) => ({ value, revision: null, highest });
  if (typeof revision !== "number") {
    throw model.invalidOperation(operation, "a set returns its revision");
  }
  return ({ highest }) => revision > highest ? { value, revision, highest: revision } : null;
}

function deletion({ outcome, output }: Operation): (cell: Cell) => Cell | null {
  return ({ value, highest }) =>
    outcome === "ok" && output !== (value !== null) ? null : { value: null, revision: 0, highest };
}

function mayHave({ revision, highest }: Cell, candidate: number): boolean {
  return revision === null ? candidate > highest : candidate === revision;
}

function fieldOf(value: Value, name: string): Value {
  const isObject = typeof value === "object" && value !== null;
  return isObject ? (value as Readonly<Record<string, Value>>)[name] ?? null : null;
}
