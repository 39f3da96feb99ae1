/** These tests check when a server triggers its own garbage collections. */

import { assertEquals } from "@std/assert";
import { keepHeapSmall } from "../../lib/terminal/deno_heap.ts";
import { VirtualClock } from "../virtual_time.ts";

const MIB = 2 ** 20;

/**
 * Returns the number of full collections in ten minutes, for a heap whose generations grow by the
 * given MiB between young collections.
 */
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

Deno.test("an idle server runs a full collection when its heap has grown, and not before", async () => {
  assertEquals(await collections(16, 1, 1 / 64), 3);
  assertEquals(await collections(16, 1, 0), 0);
});

Deno.test("a larger idle heap is collected for every 8 MiB of growth", async () => {
  assertEquals(await collections(40, 1, 1 / 16), 2);
});

Deno.test("neither a busy server nor one with a large heap is paused for a full collection", async () => {
  assertEquals(await collections(16, 6, 1 / 64), 0);
  assertEquals(await collections(100, 1, 1 / 64), 0);
});
