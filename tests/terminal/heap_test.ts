/** These tests check when a server triggers its own garbage collections. */

import { assertEquals, fail } from "@std/assert";
import { keepHeapSmall, type Work } from "../../lib/terminal/deno_heap.ts";
import { VirtualClock } from "../support/virtual_time.ts";

const MIB = 2 ** 20;

/** Returns the counters of a process that uses this share of a core and writes at this rate. */
function working(clock: VirtualClock, shareOfCore = 0, mibPerSecond = 0): () => Work {
  return () => ({
    processorMs: clock.monotonicMs() * shareOfCore,
    writtenBytes: clock.monotonicMs() / 1_000 * mibPerSecond * MIB,
  });
}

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
    residentBytes: () => 100 * MIB,
    work: working(clock),
    shrink: () => fail("the heap was shrunk although the process has not grown"),
    collectYoung: () => Object.assign(heap, { young: 0, old: heap.old + old }),
    collectAll: () => Object.assign(heap, { young: 0, old: 0, whole: heap.whole + 1 }),
  }, { isLate: false });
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

/**
 * Returns how often a heap has been shrunk after each of several minutes. `garbage` holds the MiB
 * that each young collection frees in that minute. The process grows only under load, and shrinking
 * frees nothing, as in a fragmented heap.
 */
async function shrinkCounts(live: number, garbage: readonly number[]): Promise<number[]> {
  const clock = new VirtualClock();
  const heap = { garbage: 0, isCollected: false, resident: 100, shrinks: 0 };
  const timer = keepHeapSmall(clock, {
    usedBytes() {
      const bytes = (live + (heap.isCollected ? 0 : heap.garbage)) * MIB;
      heap.isCollected = false;
      return bytes;
    },
    residentBytes: () => heap.resident * MIB,
    work: working(clock),
    collectYoung() {
      heap.isCollected = true;
      if (heap.garbage > 1) heap.resident += 1;
    },
    collectAll: () => {},
    shrink: () => heap.shrinks += 1,
    releaseBuffers: () => {},
  }, { isLate: false });
  const counts: number[] = [];
  for (heap.garbage of garbage) {
    await clock.run(60_000);
    counts.push(heap.shrinks);
  }
  timer.cancel();
  return counts;
}

Deno.test("the heap is shrunk once after each burst that has enlarged the process, unless it is large", async () => {
  assertEquals(await shrinkCounts(28, [6, 1, 1, 6, 1]), [0, 1, 1, 1, 2]);
  assertEquals(await shrinkCounts(60, [6, 1]), [0, 0]);
});

Deno.test("the buffers of a burst are released, despite a large heap and periodic garbage", async () => {
  for (const [shareOfCore, expected] of [[0.05, 5], [0.3, 0]]) {
    const clock = new VirtualClock();
    let [readings, releases] = [0, 0];
    const timer = keepHeapSmall(clock, {
      usedBytes: () => (readings++ % 2 === 0 ? 110 : 100) * MIB,
      residentBytes: () => (clock.monotonicMs() < 5_000 ? 150 : 300) * MIB,
      work: working(clock, shareOfCore),
      collectYoung: () => {},
      collectAll: () => fail("a large heap was collected"),
      shrink: () => fail("a large heap was shrunk"),
      releaseBuffers: () => releases += 1,
    }, { isLate: false });
    await clock.run(120_000);
    timer.cancel();
    assertEquals(releases, expected);
  }
});

/** Returns the kinds of pause of a growing process whose young collections find no garbage. */
async function pauses(
  shareOfCore: number,
  mibPerSecond: number,
  isLate = false,
): Promise<string[]> {
  const clock = new VirtualClock();
  const kinds = new Set<string>();
  const timer = keepHeapSmall(clock, {
    usedBytes: () => 10 * MIB + clock.monotonicMs() / 1_000 * MIB / 8,
    residentBytes: () => 100 * MIB + Math.min(clock.monotonicMs() / 1_000, 20) * MIB,
    work: working(clock, shareOfCore, mibPerSecond),
    collectYoung: () => {},
    collectAll: () => kinds.add("collect"),
    shrink: () => kinds.add("shrink"),
    releaseBuffers: () => {},
  }, { isLate });
  await clock.run(120_000);
  timer.cancel();
  return [...kinds].sort();
}

Deno.test("a server that moves messages without garbage is not paused, even if it gets little of a core", async () => {
  assertEquals(await pauses(0.3, 0), []);
  assertEquals(await pauses(0.05, 10), []);
});

Deno.test("a server that has used up a small quota is not paused", async () => {
  assertEquals(await pauses(0.1, 0.1, true), []);
});

Deno.test("the timers of thousands of idle partitions do not keep a heap from shrinking", async () => {
  assertEquals(await pauses(0.1, 0.1), ["collect", "shrink"]);
});
