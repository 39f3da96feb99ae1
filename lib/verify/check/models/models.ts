/**
 * PURE. This module looks up models by name. A model specifies the correct behaviour of an object,
 * such as a register, for the linearizability checker.
 */

import { bankModel } from "./bank.ts";
import { kvModel } from "./kv.ts";
import type { Model } from "./model.ts";
import { queueModel } from "./queue.ts";
import { registerModel } from "./register.ts";
import { storeModel } from "./store.ts";

export const MODEL_NAMES = ["register", "kv", "queue", "bank", "store"] as const;

export type ModelName = (typeof MODEL_NAMES)[number];

/** Returns a new instance of a model. Its states are opaque to the checker. */
export function modelNamed(name: ModelName): Model<unknown> {
  const models: { readonly [Name in ModelName]: () => unknown } = {
    register: () => registerModel,
    kv: () => kvModel,
    queue: queueModel,
    bank: () => bankModel,
    store: () => storeModel,
  };
  return models[name]() as Model<unknown>;
}
