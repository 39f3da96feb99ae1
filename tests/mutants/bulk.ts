/**
 * These mutants affect what a server does to save work: borrowed and pooled buffers, the folding of
 * checksums, the cache of ticks, and the timing of garbage collections.
 */

import type { Mutant } from "./mutant.ts";

const HEAP = "tests/terminal/heap_test.ts";

export const bulkMutants: readonly Mutant[] = [
  {
    name: "busy-server-counts-as-idle",
    file: "lib/terminal/deno_heap.ts",
    find: "      work.processorMs - lastWork.processorMs < IDLE_LIMITS.processorMs &&\n",
    put: "",
    breaks: "A server that serves consumers at full speed stops to shrink its heap.",
    killers: [HEAP],
  },
  {
    name: "starved-server-counts-as-idle",
    file: "lib/terminal/deno_heap.ts",
    find: "work.writtenBytes - lastWork.writtenBytes < IDLE_LIMITS.writtenBytes",
    put: "true",
    breaks: "A server on a crowded machine stops to shrink its heap while it stores messages.",
    killers: [HEAP],
  },
];
