/** These tests compare the ordered maps with a `Map` whose keys are deleted and set again. */

import { assertEquals } from "@std/assert";
import { RecentMap } from "../../lib/base/collections/lru.ts";
import { Prng } from "../../lib/base/prng.ts";

Deno.test("a bounded map keeps the entries that were set last, in that order", () => {
  const random = new Prng(1);
  const map = new RecentMap<number, number>(4);
  const model = new Map<number, number>();
  for (let step = 0; step < 500; step += 1) {
    const key = random.below(6);
    model.delete(key);
    if (random.below(3) === 0) map.delete(key);
    else {
      map.set(key, step);
      model.set(key, step);
    }
    if (model.size > 4) model.delete([...model.keys()][0]);
    assertEquals([[...map], map.size, map.get(key)], [[...model], model.size, model.get(key)]);
  }
});
