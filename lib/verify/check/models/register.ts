/**
 * PURE. This module models registers. `read` returns the value, `write V` sets it, and `cas [OLD,
 * NEW]` sets it if it is OLD. Every key is a separate register whose initial value is null.
 */

import type { Operation } from "../history.ts";
import { canonicalText, isList } from "../../../apps/history/values.ts";
import * as model from "./model.ts";

/** A state is the canonical text of the value. */
export const registerModel: model.Model<string> = {
  name: "register",
  initial: canonicalText(null),
  partOf: model.keyOf,
  actionOf,
  textOf: (state) => state,
  describe: (state) => model.shortened(state),
};

function actionOf(operation: Operation): model.Action<string> | null {
  const { f, input, outcome } = operation;
  switch (f) {
    case "read": {
      if (outcome !== "ok") return null;
      const read = canonicalText(operation.output);
      return model.observation((state) => state === read);
    }
    case "write": {
      if (outcome === "fail") return null;
      const written = canonicalText(input);
      return model.change(() => written);
    }
    case "cas":
      return compareAndSet(operation);
    default:
      throw model.unknownFunction(operation, "register", "read, write and cas");
  }
}

function compareAndSet(operation: Operation): model.Action<string> | null {
  const { input, outcome } = operation;
  if (!isList(input) || input.length !== 2) {
    throw model.invalidOperation(operation, "a cas takes [old, new]");
  }
  const [old, next] = input.map((value) => canonicalText(value));
  if (model.comparisonFailed(operation)) return model.observation((state) => state !== old);
  if (outcome === "fail") return null;
  return model.change((state) => state === old ? next : null);
}
