/**
 * A test may replace the store of all clients for the code that it calls. The replacement is found
 * through a global symbol, because `trilog/testing` has its own copy of the library.
 */

import type { AsyncLocalStorage } from "node:async_hooks";
import type { StoreBackend } from "./kv_calls.ts";

export const LOCAL_STORES: unique symbol = Symbol.for("trilog.localStores");

/** The global object, on which the symbol is absent until a test needs it. */
export const localStores = globalThis as { [LOCAL_STORES]?: AsyncLocalStorage<StoreBackend> };

/** Returns a backend that uses the store of the calling test, and otherwise `real`. */
export function replaceableInTests(real: StoreBackend): StoreBackend {
  const current = () => localStores[LOCAL_STORES]?.getStore() ?? real;
  return {
    get requests() {
      return current().requests;
    },
    command: (...request) => current().command(...request),
    query: (...request) => current().query(...request),
    watch: (...request) => current().watch(...request),
  };
}
