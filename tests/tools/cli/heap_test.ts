/** When a server collects its garbage by itself. */

import { assertEquals } from "@std/assert";
import { keepHeapSmall } from "../../../lib/tools/cli/deno_heap.ts";
import { VirtualClock } from "../../virtual_time.ts";

const MIB = 2 ** 20;

/** Whole collections in ten minutes, of a heap that gains so many MiB between two young ones. */
async function collections(live: number, young: number, old: number): Promise<number> {
  const clock = new VirtualClock();
  const heap = { young, old: 0, whole: 0 };
  const timer = keepHeapSmall(clock, {
    usedBytes() {
      const bytes = (live + heap.young + heap.old) * MIB;
      heap.young = young;
      return bytes;
    },
    collectYoung: () => Object.assign(heap, { young: 0, old: heap.old + old }),
    collectAll: () => Object.assign(heap, { young: 0, old: 0, whole: heap.whole + 1 }),
  });
  await clock.run(600_000);
  timer.cancel();
  return heap.whole;
}

Deno.test("a server at rest collects all when its heap has grown, and not before", async () => {
  assertEquals(await collections(16, 1, 1 / 64), 3);
  assertEquals(await collections(16, 1, 0), 0);
});

Deno.test("a larger heap at rest is collected for each 8 MiB that it grows", async () => {
  assertEquals(await collections(40, 1, 1 / 16), 2);
});

Deno.test("neither a busy server nor one with a large heap is stopped for a whole collection", async () => {
  assertEquals(await collections(16, 6, 1 / 64), 0);
  assertEquals(await collections(100, 1, 1 / 64), 0);
});
