/**
 * Keeps the memory of a server at rest small. Young objects have twice 8 MiB (`deno_options.txt`), which
 * a busy broker needs. The garbage of heartbeats would fill these in a minute, and so keep all of it
 * resident. Collected early, it stays on the first pages, and V8 gives the others back. What outlives
 * that, V8 lets grow to 96 MiB (the same file). It counts buffers against that limit, and with its own would
 * collect all for each 30 MB of messages: a third of the time of a broker that is read.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { every } from "../../base/periodic.ts";

export interface Heap {
  usedBytes(): number;
  collectYoung(): void;
  /** Stops the process for a time that grows with the heap. */
  collectAll(): void;
}

const MIB = 2 ** 20;
/** One collection of the young takes under a millisecond; a busy server makes many meanwhile anyway. */
const COLLECT_EVERY_MS = 2_000;
/** A server is at rest while its collections each find less garbage than this. */
const REST_BYTES = 4 * MIB;
/**
 * All is collected after so many collections at rest, for so much growth: what heartbeats leave, and what
 * a burst has left. Never in a larger heap, where the pause could cost a leadership.
 */
const WHOLE = [
  { collections: 30, growthBytes: 1.5 * MIB, mostBytes: 32 * MIB },
  { collections: 5, growthBytes: 8 * MIB, mostBytes: 64 * MIB },
];

export function keepHeapSmall(clock: Pick<Clock, "after" | "sharedDelay">, heap: Heap): Timer {
  let quiet = 0;
  let leastBytes = Infinity;
  return every(clock, COLLECT_EVERY_MS, () => {
    const beforeBytes = heap.usedBytes();
    heap.collectYoung();
    const usedBytes = heap.usedBytes();
    quiet = beforeBytes - usedBytes < REST_BYTES ? quiet + 1 : 0;
    leastBytes = Math.min(leastBytes, usedBytes);
    const isDue = WHOLE.some(({ collections, growthBytes, mostBytes }) =>
      quiet >= collections && usedBytes - leastBytes > growthBytes && usedBytes < mostBytes
    );
    if (!isDue) return;
    heap.collectAll();
    quiet = 0;
    leastBytes = heap.usedBytes();
  });
}

/** Null without `--expose-gc`: a run from the sources has V8's small default for young objects. */
export function denoHeap(): Heap | null {
  const { gc } = globalThis as { gc?: (options: object) => void };
  return gc === undefined ? null : {
    usedBytes: () => Deno.memoryUsage().heapUsed,
    collectYoung: () => gc({ type: "minor" }),
    collectAll: () => gc({ type: "major" }),
  };
}
