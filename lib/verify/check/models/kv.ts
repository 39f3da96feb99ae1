/**
 * PURE. This module models a map from keys to strings. `get` returns the value, `put V` (or `set
 * V`) sets it, `append V` appends to it, and `delete` removes it. `cas [OLD, NEW]` sets the value
 * if it is OLD, where null means that the key is absent. An absent key may be read as null or as
 * "". Only `cas` and `delete`, which may report whether a value existed, distinguish an absent
 * value from an empty one. Every key is checked separately.
 */

import type { Operation } from "../history.ts";
import { canonicalText, isList, type Value } from "../../../apps/history/values.ts";
import * as model from "./model.ts";

/** The state of one key. */
interface Cell {
  /** The value, or null if the key is absent. */
  readonly value: string | null;
}

const ABSENT: Cell = { value: null };

export const kvModel: model.Model<Cell> = {
  name: "kv",
  initial: ABSENT,
  partOf: model.keyOf,
  actionOf,
  textOf: ({ value }) => value === null ? "" : `=${value}`,
  describe: ({ value }) => model.shortened(canonicalText(value)),
};

function actionOf(operation: Operation): model.Action<Cell> | null {
  const { f, outcome } = operation;
  switch (f) {
    case "get": {
      if (outcome !== "ok") return null;
      const read = textOrNull(operation, operation.output);
      return model.observation(({ value }) => value === read || (value === null && read === ""));
    }
    case "cas":
      return compareAndSet(operation);
    case "put":
    case "set":
    case "append":
    case "delete":
      return outcome === "fail" ? null : mutation(operation);
    default:
      throw model.unknownFunction(operation, "kv", "get, put, set, append, delete and cas");
  }
}

function mutation(operation: Operation): model.Action<Cell> {
  if (operation.f === "delete") return deletion(operation);
  const inputText = text(operation, operation.input);
  if (operation.f === "append") {
    return model.change(({ value }) => ({ value: (value ?? "") + inputText }));
  }
  const cell = { value: inputText };
  return model.change(() => cell);
}

function compareAndSet(operation: Operation): model.Action<Cell> | null {
  const { input, outcome } = operation;
  if (!isList(input) || input.length !== 2) {
    throw model.invalidOperation(operation, "a cas takes [old, new]");
  }
  const old = textOrNull(operation, input[0]);
  const next = { value: text(operation, input[1]) };
  if (model.comparisonFailed(operation)) return model.observation(({ value }) => value !== old);
  if (outcome === "fail") return null;
  return model.change(({ value }) => value === old ? next : null);
}

function deletion({ outcome, output }: Operation): model.Action<Cell> {
  const existed = outcome === "ok" && typeof output === "boolean" ? output : null;
  if (existed === false) return model.observation(({ value }) => value === null);
  return model.change(({ value }) => existed === true && value === null ? null : ABSENT);
}

function text(operation: Operation, value: Value): string {
  if (typeof value === "string") return value;
  throw model.invalidOperation(operation, `${canonicalText(value)} is not a string`);
}

function textOrNull(operation: Operation, value: Value): string | null {
  return value === null ? null : text(operation, value);
}
