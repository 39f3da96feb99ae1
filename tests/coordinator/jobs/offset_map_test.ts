/** This test compares `OffsetMap` with a `Map`. */

import { assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { OffsetMap } from "../../../lib/coordinator/jobs/dispatch/offset_map.ts";

Deno.test("an offset map behaves like a Map, at small and at large offsets", () => {
  for (const base of [0, 2 ** 32 - 21, Number.MAX_SAFE_INTEGER - 50]) {
    const random = new Prng(1);
    const [map, model] = [new OffsetMap<number>(), new Map<number, number>()];
    for (let step = 0; step < 5_000; step += 1) {
      const offset = base + random.below(50);
      const choice = random.below(10);
      if (choice < 4) {
        map.set(offset, step);
        model.set(offset, step);
      } else if (choice === 4) {
        const deleted = new Set<number>();
        map.deleteBelow(offset, (value) => deleted.add(value));
        const expected = [...model].filter(([key]) => key < offset);
        for (const [key] of expected) model.delete(key);
        assertEquals(deleted, new Set(expected.map(([, value]) => value)));
      } else assertEquals(map.get(offset), model.get(offset));
      assertEquals(map.isEmpty, model.size === 0);
    }
  }
});
