/** These tests check the cache of derived values. */

import { assertEquals } from "@std/assert";
import { cachedByVersion } from "../../lib/base/collections/cached.ts";

Deno.test("a cached value is computed once for each version", () => {
  let [version, computations] = [0, 0];
  const read = cachedByVersion(() => version, () => ++computations);
  assertEquals([read(), read()], [1, 1]);
  version += 1;
  assertEquals([read(), read()], [2, 2]);
});
