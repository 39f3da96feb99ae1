/** PURE. This module caches values that are derived from state which rarely changes. */

/** Returns a function that calls `compute` again only if `versionOf` returns another value. */
export function cachedByVersion<Value>(versionOf: () => number, compute: () => Value): () => Value {
  let cached: { readonly version: number; readonly value: Value } | null = null;
  return () => {
    const version = versionOf();
    if (cached?.version !== version) cached = { version, value: compute() };
    return cached.value;
  };
}
