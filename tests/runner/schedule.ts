/** This module runs batches concurrently, and records their durations. */

import { cpus } from "node:os";
import { type BatchResult, type FileResult, runBatch } from "./batch.ts";
import { MEASURED_DURATIONS, updateDurations } from "./durations.ts";
import { type Batch, batchesOf, nextBatch } from "./plan.ts";
import { sumOf, type TestFile } from "./test_files.ts";

/** At most four cores are used, because the machine's users share ten ranges of ports. */
export const CORES = Math.min(navigator.hardwareConcurrency, 4);

const POLL_MS = 3_000;
/** One more batch starts if this share of the processors has been idle for {@link POLL_MS}. */
const IDLE_SHARE = 0.25;

/** A file that has failed or skipped tests has not taken its usual time. */
function recordDurations(results: readonly FileResult[]): void {
  const complete = results.flatMap(({ path, duration, failed, skipped, passed }) =>
    duration !== null && failed.length === 0 && skipped.length <= passed
      ? [[path, duration] as const]
      : []
  );
  updateDurations(MEASURED_DURATIONS, new Map(complete));
}

/** Returns a function that gives the share of idle processor time since its previous call. */
function idleMeter(): () => number {
  const read = () => ({
    idle: sumOf(cpus(), ({ times }) => times.idle),
    all: sumOf(cpus(), ({ times }) => sumOf(Object.values(times), Number)),
  });
  // A container with a quota sees idle processors that it may not use.
  if (cpus().length !== navigator.hardwareConcurrency) return () => 0;
  let last = read();
  return () => {
    const before = last;
    last = read();
    return (last.idle - before.idle) / (last.all - before.all);
  };
}

/**
 * Runs the files in `jobs` processes at a time. By default there is one more than the cores,
 * because tests wait, and another while processor time is left over. With a higher load, the
 * servers under test would lose their leaders.
 */
export async function runFiles(
  files: readonly TestFile[],
  onResult: (result: BatchResult) => void,
  jobs?: number,
): Promise<FileResult[]> {
  const waiting = batchesOf(files);
  const running = new Map<Batch, Promise<void>>();
  const results: FileResult[] = [];
  const startUpTo = (count: number) => {
    while (waiting.length > 0 && running.size < count) {
      const batch = nextBatch(waiting, [...running.keys()], Math.ceil(CORES / 2));
      waiting.splice(waiting.indexOf(batch), 1);
      running.set(batch, run(batch));
    }
  };
  const run = async (batch: Batch) => {
    const result = await runBatch(batch.map(({ path }) => path));
    recordDurations(result.files);
    onResult(result);
    results.push(...result.files);
    running.delete(batch);
    startUpTo(jobs ?? CORES + 1);
  };
  // The output of a batch appears when it ends, so a test that hangs would otherwise go unnamed.
  addEventListener("unload", () => {
    for (const { path } of [...running.keys()].flat()) console.log(`Interrupted: ${path}`);
  });
  const idleShare = idleMeter();
  const timer = setInterval(() => {
    if (jobs === undefined && idleShare() > IDLE_SHARE) startUpTo(CORES + 2);
  }, POLL_MS);
  startUpTo(jobs ?? CORES + 1);
  while (running.size > 0) await Promise.all(running.values());
  clearInterval(timer);
  return results.sort((left, right) => left.path < right.path ? -1 : 1);
}
