/** This module finds the memory that a server may use, and applies it to the process. */

import { getHeapStatistics } from "node:v8";
import { limitUnusedBuffers } from "../../base/encoding/buffer_pool.ts";
import { displayText } from "../../base/encoding/bytes.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logging/logger.ts";
import {
  availableMemory,
  cgroupLimitFiles,
  MemoryBudget,
  MIN_BUDGET_BYTES,
} from "../../base/load/memory_budget.ts";
import { SYSTEM_HAS } from "../../base/platform/capabilities.ts";
import { roundedSize } from "../../base/text/units.ts";
import { bodyRoom } from "../../broker/memory/body_room.ts";
import type { MemoryOptions } from "../../broker/memory/broker_memory.ts";
import { denoHeap } from "../../terminal/deno_heap.ts";

/** From this budget on, a typical server reaches its fixed limits before it reaches a share. */
const AMPLE_BYTES = 4 * 2 ** 30;

export interface ProcessMemory {
  readonly memory: MemoryOptions;
  readonly maxClientBufferBytes: number;
  readonly makeRoomForBody: (bytes: number) => boolean;
}

/**
 * Returns the memory options of one of the `processes` of a server. It must be called before the
 * permissions to run programs and to load libraries are revoked.
 */
export function processMemory(
  flagBytes: number | undefined,
  processes: number,
  logger: Logger,
): ProcessMemory {
  const heapBytes = getHeapStatistics().heap_size_limit * processes;
  const sources = { flagBytes, cgroupLimits, machineBytes, heapBytes };
  const { bytes, source, exceeded } = availableMemory(sources);
  if (exceeded !== undefined) {
    logger.warn("--memory exceeds the available memory, so the server may be stalled or killed", {
      memory: roundedSize(bytes),
      available: roundedSize(exceeded.bytes),
      source: exceeded.source,
      advice: "lower or omit --memory, or give the server more memory",
    });
  }
  const ownBytes = Math.floor(bytes / processes);
  const fields = { memory: roundedSize(ownBytes), source };
  if (ownBytes < MIN_BUDGET_BYTES) {
    const advice = `give each process of a server at least ${roundedSize(MIN_BUDGET_BYTES)}`;
    logger.warn("the server has too little memory, and may be killed", { ...fields, advice });
  } else if (source === "heap") {
    const advice = "to use more, run the built program, or raise V8's --max-old-space-size";
    const level = flagBytes === undefined ? "info" : "warn";
    logger[level]("the server keeps within the limit of V8's heap", { ...fields, advice });
  } else if (ownBytes < AMPLE_BYTES) logger.info("the server keeps within a memory limit", fields);
  const budget = new MemoryBudget(Math.max(ownBytes, MIN_BUDGET_BYTES));
  limitUnusedBuffers(budget.shareBytes("buffer_pool"));
  const usage = () => {
    const { rss, heapUsed, external } = Deno.memoryUsage();
    return { residentBytes: rss, allocatedBytes: heapUsed + external };
  };
  const runtime = { usage, collector: denoHeap() };
  return {
    memory: { budget, runtime },
    makeRoomForBody: bodyRoom(runtime, budget.bytes),
    // The largest request must always fit.
    maxClientBufferBytes: Math.max(budget.shareBytes("connections"), limits.httpMessagesBodyBytes),
  };
}

function machineBytes(): number {
  return Deno.systemMemoryInfo().total || Number.MAX_SAFE_INTEGER;
}

/**
 * Reading /proc and /sys requires all Deno permissions. A launcher script therefore passes the limits
 * in an environment variable, and a compiled binary runs `cat`.
 */
function cgroupLimits(): string {
  if (!SYSTEM_HAS.cgroups) return "";
  return Deno.env.get("TRILOG_CGROUP_LIMITS") ??
    readFiles(cgroupLimitFiles(readFiles(["/proc/self/cgroup"])));
}

/** Returns the contents of those files that can be read. */
function readFiles(paths: readonly string[]): string {
  try {
    return paths.map(readIfPresent).join("");
  } catch {
    // Deno has denied the access.
  }
  try {
    return displayText(new Deno.Command("cat", { args: [...paths], cwd: "/" }).outputSync().stdout);
  } catch {
    return "";
  }
}

function readIfPresent(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch (thrown) {
    if (thrown instanceof Deno.errors.NotCapable) throw thrown;
    return "";
  }
}
