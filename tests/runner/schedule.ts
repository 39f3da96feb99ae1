/** This module runs batches concurrently, and records their durations. */

import { type BatchResult, type FileResult, runBatch } from "./batch.ts";
import { MEASURED_DURATIONS, updateDurations } from "./durations.ts";
import { batchesOf } from "./plan.ts";
import type { TestFile } from "./test_files.ts";

/** At most four cores are used, because the machine's users share ten ranges of ports. */
export const CORES = Math.min(navigator.hardwareConcurrency, 4);

/**
 * This exceeds the core count by one because some tests wait. With more, the servers under test
 * would lose their leaders for lack of processor time.
 */
export const CONCURRENCY = CORES + 1;

/** A file that has failed or skipped tests has not taken its usual time. */
function recordDurations(results: readonly FileResult[]): void {
  const complete = results.flatMap(({ path, duration, failed, skipped, passed }) =>
    duration !== null && failed.length === 0 && skipped.length <= passed
      ? [[path, duration] as const]
      : []
  );
  updateDurations(MEASURED_DURATIONS, new Map(complete));
}

export async function runFiles(
  files: readonly TestFile[],
  onResult: (result: BatchResult) => void,
  concurrency: number,
): Promise<FileResult[]> {
  const waiting = batchesOf(files);
  const results: FileResult[] = [];
  const runWaiting = async () => {
    while (waiting.length > 0) {
      const result = await runBatch(waiting.shift()!.map(({ path }) => path));
      recordDurations(result.files);
      onResult(result);
      results.push(...result.files);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, runWaiting));
  return results.sort((left, right) => left.path < right.path ? -1 : 1);
}
