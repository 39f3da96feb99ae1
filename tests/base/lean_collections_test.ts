/** These tests check the collections that replace a `Set` or an array where allocations matter. */

import { assertEquals } from "@std/assert";
import { appended, NO_ITEMS } from "../../lib/base/collections/short_lists.ts";
import { UniqueQueue } from "../../lib/base/collections/unique_queue.ts";

Deno.test("a unique queue behaves like a set in every sequence of five operations", () => {
  const items = [{ id: 0 }, { id: 1 }, { id: 2 }];
  for (let sequence = 0; sequence < 7 ** 5; sequence += 1) {
    const [queue, set] = [new UniqueQueue(), new Set<object>()];
    for (const digit of sequence.toString(7).padStart(5, "0")) {
      const item = items[Number(digit) % 3];
      assertEquals(queue.has(item), set.has(item));
      if (digit < "3") {
        queue.add(item);
        set.add(item);
      } else if (digit < "6") assertEquals(queue.delete(item), set.delete(item));
      else {
        const [first] = set;
        assertEquals(queue.shift(), first ?? null);
        set.delete(first);
      }
      assertEquals(queue.size, set.size);
    }
    for (const item of [...set, null]) assertEquals(queue.shift(), item);
  }
});

Deno.test("appending never changes the shared empty list", () => {
  assertEquals([appended(appended(NO_ITEMS, 1), 2), NO_ITEMS], [[1, 2], []]);
});
