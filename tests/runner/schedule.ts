/** This module runs batches concurrently, and records their durations. */

import { cpus } from "node:os";
import { type BatchResult, type FileResult, runBatch } from "./batch.ts";
import { MEASURED_DURATIONS, updateDurations } from "./durations.ts";
import { type Batch, batchesOf, batchToStart, isBackground, placesFor } from "./plan.ts";
import { sumOf, type TestFile } from "./test_files.ts";

/** At most four cores are used, because the machine's users share ten ranges of ports. */
export const CORES = Math.min(navigator.hardwareConcurrency, 4);

const POLL_MS = 3_000;
/** One more batch starts if this share of the processors has been idle for {@link POLL_MS}. */
const IDLE_SHARE = 0.1;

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
export function idleMeter(): () => number {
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

export interface RunOptions {
  /** The number of processes that run at a time, all with the usual priority. */
  readonly jobs?: number | undefined;
  /** While this returns true, other work needs the machine, and only background batches start. */
  readonly isHeld?: () => boolean;
}

/**
 * Runs the files, by default in the places that `placesFor` gives. With a higher load, the servers
 * under test would lose their leaders.
 */
export async function runFiles(
  files: readonly TestFile[],
  onResult: (result: BatchResult) => void,
  { jobs, isHeld = () => false }: RunOptions = {},
): Promise<FileResult[]> {
  const waiting = batchesOf(
    jobs === undefined ? files : files.map((file) => ({ ...file, isBackground: false })),
  );
  const running = new Set<Batch>();
  const results: FileResult[] = [];
  const finished = Promise.withResolvers<void>();
  const fill = (isIdle = false) => {
    const usual = placesFor([...waiting, ...running], CORES, isIdle);
    const places = { ...usual, foreground: isHeld() ? 0 : jobs ?? usual.foreground };
    for (let batch; (batch = batchToStart(waiting, [...running], places));) {
      waiting.splice(waiting.indexOf(batch), 1);
      running.add(batch);
      run(batch).catch(finished.reject);
    }
    if (waiting.length + running.size === 0) finished.resolve();
  };
  const run = async (batch: Batch) => {
    const result = await runBatch(batch.map(({ path }) => path), isBackground(batch));
    recordDurations(result.files);
    onResult(result);
    results.push(...result.files);
    running.delete(batch);
    fill();
  };
  // The output of a batch appears when it ends, so a test that hangs would otherwise go unnamed.
  addEventListener("unload", () => {
    for (const { path } of [...running].flat()) console.log(`Interrupted: ${path}`);
  });
  const idleShare = idleMeter();
  const timer = setInterval(() => fill(idleShare() > IDLE_SHARE), POLL_MS);
  fill();
  await finished.promise.finally(() => clearInterval(timer));
  return results.sort((left, right) => left.path < right.path ? -1 : 1);
}
