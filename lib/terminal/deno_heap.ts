/**
 * This module keeps the memory use of an idle server low by triggering garbage collections.
 *
 * `deno_options.txt` gives V8's young generation two semi-spaces of 8 MiB, which a busy broker
 * needs. On an idle server, garbage from heartbeats would fill them within a minute and keep all
 * their pages resident. Collecting early confines that garbage to the first pages, so V8 releases
 * the other pages.
 *
 * The same file lets the old generation grow to 96 MiB. V8 counts message buffers against that
 * limit. With the default limit, V8 would run a full collection for every 30 MB of messages. Those
 * collections would take a third of the time of a broker that serves consumers.
 */

import process from "node:process";
import { emptyBufferPool } from "../base/encoding/buffer_pool.ts";
import { allocatorTrimmer } from "../base/platform/deno_allocator.ts";
import type { Clock, Timer } from "../base/time/clock.ts";
import type { EventLoopDelay } from "../base/load/event_loop_delay.ts";
import { every } from "../base/async/periodic.ts";

/** The work that the process has done since its start. */
export interface Work {
  readonly processorMs: number;
  /** The bytes written to files. Not every system reports them. */
  readonly writtenBytes: number;
}

export interface Heap {
  usedBytes(): number;
  /** Returns the resident memory of the process, which includes the heap's free pages. */
  residentBytes(): number;
  work(): Work;
  collectYoung(): void;
  /** Runs a full collection, which pauses the process for a time that grows with the heap. */
  collectAll(): void;
  /** Runs two full collections, and returns the free pages to the operating system. */
  shrink(): void;
  /** Returns the pages of freed buffers to the operating system, without a collection. */
  releaseBuffers(): void;
}

const MIB = 2 ** 20;
/** The unit in which Linux counts the writes of a process. */
const BLOCK_BYTES = 512;
/**
 * The interval between young-generation collections. Each takes under a millisecond. On a busy
 * server, V8 runs many such collections within this interval anyway.
 */
const COLLECT_INTERVAL_MS = 2_000;
/**
 * A server counts as idle while it stays below all these limits in each interval. Garbage alone says
 * little, because messages lie outside the heap, and V8 may have just collected by itself. An idle
 * broker with 10,000 partitions uses up to a tenth of a core. A busy server may get no more than that
 * from a crowded machine, so its writes count too.
 */
const IDLE_LIMITS = {
  garbageBytes: 4 * MIB,
  processorMs: 0.15 * COLLECT_INTERVAL_MS,
  writtenBytes: 4 * MIB,
};
/**
 * The conditions for a full collection. A full collection runs if the server was idle during the
 * last `collections` young-generation collections and the heap has grown by `growthBytes`. The
 * first rule removes garbage from heartbeats, and the second removes garbage from a burst of load.
 * A heap above `maxBytes` is not collected, because the pause could trigger a Raft election.
 */
const FULL_COLLECTION_RULES = [
  { collections: 30, growthBytes: 1.5 * MIB, maxBytes: 32 * MIB },
  { collections: 5, growthBytes: 8 * MIB, maxBytes: 64 * MIB },
];
/**
 * The conditions for shrinking the heap, where the growth is that of the resident memory. A burst of
 * load, such as the scan of a million jobs, can leave 100 MiB of free pages. A normal collection
 * keeps them, and V8 does not always release them later.
 */
const SHRINK_RULE = { collections: 6, growthBytes: 16 * MIB, maxBytes: 40 * MIB };
/**
 * The conditions for returning the pages of freed buffers. That needs no collection, so neither a
 * large heap nor the garbage of periodic scans prevents it. It is repeated, because V8 frees the last
 * buffers of a burst some seconds later.
 */
const RELEASE_RULE = { intervals: 3, growthBytes: 16 * MIB, times: 5 };

/** Under a quota, a saturated server stays below `IDLE_LIMITS`, and only `loopDelay` shows its load. */
export function keepHeapSmall(
  clock: Pick<Clock, "after" | "sharedDelay">,
  heap: Heap,
  loopDelay: Pick<EventLoopDelay, "isLate">,
): Timer {
  let idleCollections = 0;
  let minUsedBytes = Infinity;
  let idleCollectionsSinceShrink = 0;
  let minResidentBytes = Infinity;
  let lastWork = heap.work();
  const releaseBuffersIfDue = bufferReleaser(heap);
  return every(clock, COLLECT_INTERVAL_MS, () => {
    const beforeBytes = heap.usedBytes();
    heap.collectYoung();
    const usedBytes = heap.usedBytes();
    const work = heap.work();
    const isQuiet = !loopDelay.isLate &&
      work.processorMs - lastWork.processorMs < IDLE_LIMITS.processorMs &&
      work.writtenBytes - lastWork.writtenBytes < IDLE_LIMITS.writtenBytes;
    const isIdle = isQuiet && beforeBytes - usedBytes < IDLE_LIMITS.garbageBytes;
    lastWork = work;
    releaseBuffersIfDue(isQuiet);
    idleCollections = isIdle ? idleCollections + 1 : 0;
    idleCollectionsSinceShrink = isIdle ? idleCollectionsSinceShrink + 1 : 0;
    const residentBytes = heap.residentBytes();
    minResidentBytes = Math.min(minResidentBytes, residentBytes);
    minUsedBytes = Math.min(minUsedBytes, usedBytes);
    const isDue = FULL_COLLECTION_RULES.some((
      { collections, growthBytes, maxBytes: maxHeapBytes },
    ) =>
      idleCollections >= collections && usedBytes - minUsedBytes > growthBytes &&
      usedBytes < maxHeapBytes
    );
    const shouldShrink = idleCollectionsSinceShrink >= SHRINK_RULE.collections &&
      residentBytes - minResidentBytes > SHRINK_RULE.growthBytes &&
      usedBytes < SHRINK_RULE.maxBytes;
    if (!isDue && !shouldShrink) return;
    if (shouldShrink) {
      heap.shrink();
      idleCollectionsSinceShrink = 0;
      minResidentBytes = heap.residentBytes();
    } else heap.collectAll();
    idleCollections = 0;
    minUsedBytes = heap.usedBytes();
  });
}

/** Returns a function that must be told after each interval whether the server has done little. */
function bufferReleaser(heap: Heap): (isQuiet: boolean) => void {
  let [quietIntervals, dueReleases, minResidentBytes] = [0, 0, Infinity];
  return (isQuiet) => {
    const residentBytes = heap.residentBytes();
    minResidentBytes = Math.min(minResidentBytes, residentBytes);
    if (residentBytes - minResidentBytes > RELEASE_RULE.growthBytes) {
      [dueReleases, minResidentBytes] = [RELEASE_RULE.times, residentBytes];
    }
    quietIntervals = isQuiet ? quietIntervals + 1 : 0;
    if (dueReleases === 0 || quietIntervals < RELEASE_RULE.intervals) return;
    heap.releaseBuffers();
    [quietIntervals, dueReleases] = [0, dueReleases - 1];
  };
}

/**
 * Returns the heap of this process, or null if V8 was started without `--expose-gc`. The flag is
 * absent when trilog runs from source, and V8 then uses its small default young generation anyway.
 * It must be called before the permission to load libraries is revoked.
 */
export function denoHeap(): Heap | null {
  const { gc } = globalThis as { gc?: (options: object) => void };
  if (gc === undefined) return null;
  const trimAllocator = allocatorTrimmer();
  return {
    usedBytes: () => Deno.memoryUsage().heapUsed,
    residentBytes: () => Deno.memoryUsage().rss,
    work() {
      const { userCPUTime, systemCPUTime, fsWrite } = process.resourceUsage();
      return {
        processorMs: (userCPUTime + systemCPUTime) / 1_000,
        writtenBytes: fsWrite * BLOCK_BYTES,
      };
    },
    collectYoung: () => gc({ type: "minor" }),
    collectAll: () => gc({ type: "major" }),
    shrink() {
      emptyBufferPool();
      gc({ type: "major", flavor: "last-resort" });
      trimAllocator();
    },
    releaseBuffers() {
      emptyBufferPool();
      trimAllocator();
    },
  };
}
