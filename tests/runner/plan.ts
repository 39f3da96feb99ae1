/**
 * This module divides test files into batches, and orders them. A batch is the files
 * that one `deno test` process runs.
 */

import { startsServers, sumOf, type TestFile } from "./test_files.ts";

export type Batch = readonly TestFile[];

/**
 * Loading and optimizing the code of a cluster takes about three seconds of processor time, so files
 * share a process until they add up to these seconds.
 */
const FAST_BATCH_SECONDS = 30;
const SLOW_BATCH_SECONDS = 150;

/** Some files below this time measure their own cost, so they do not inherit a long file's heap. */
const SHORT_SECONDS = 8;

/** These files measure the memory of their process, or depend on its real timers and workers. */
const NEEDS_OWN_PROCESS = /\/(verify\/year\/|course\/grade\/|storage\/large_|kafkajs_slow)/;

export function secondsOf(batch: Batch): number {
  // A measurement of 0.0 stands for up to 0.05 seconds.
  return sumOf(batch, (file) => Math.max(file.wallSeconds, file.processorSeconds, 0.05));
}

/** Returns the batches with the longest first, so that no core is idle at the end. */
export function batchesOf(files: readonly TestFile[]): Batch[] {
  // Files of one folder import the same modules, so they stay together.
  const sorted = files.toSorted((left, right) => left.path < right.path ? -1 : 1);
  const long = sorted.filter((file) => file.kind !== "fast" && !isShort(file));
  const isAlone = (file: TestFile) => startsServers(file) || NEEDS_OWN_PROCESS.test(file.path);
  return [
    ...long.filter(isAlone).map((file) => [file]),
    ...[long.filter((file) => !isAlone(file)), sorted.filter(isShort)].flatMap((slow) => [
      ...sharing(slow.filter((file) => file.isBackground), SLOW_BATCH_SECONDS),
      ...sharing(slow.filter((file) => !file.isBackground), SLOW_BATCH_SECONDS),
    ]),
    ...sharing(sorted.filter(({ kind }) => kind === "fast"), FAST_BATCH_SECONDS),
  ].sort((left, right) => secondsOf(right) - secondsOf(left));
}

function isShort({ kind, path, processorSeconds }: TestFile): boolean {
  return kind === "slow" && processorSeconds < SHORT_SECONDS && !path.endsWith("_slow_test.ts");
}

function sharing(files: readonly TestFile[], batchSeconds: number): Batch[] {
  const batches: TestFile[][] = [];
  for (const file of files) {
    const last = batches.at(-1);
    if (last !== undefined && secondsOf(last) < batchSeconds) last.push(file);
    else batches.push([file]);
  }
  return batches;
}

/**
 * Chooses the batch to start next. Tests with servers mostly wait, and the others compute, so up to
 * `computingCount` of the latter run beside the former.
 */
export function nextBatch(
  waiting: readonly Batch[],
  running: readonly Batch[],
  computingCount: number,
): Batch {
  const computes = (batch: Batch) => !batch.some(startsServers);
  const wantsComputing = running.filter(computes).length < computingCount;
  return waiting.find((batch) => computes(batch) === wantsComputing) ?? waiting[0];
}

export function isBackground(batch: Batch): boolean {
  return batch.every((file) => file.isBackground);
}

/** The numbers of batches that may run at a time. */
export interface Places {
  readonly foreground: number;
  /** The batches among the foreground that only compute. */
  readonly computing: number;
  readonly background: number;
}

/**
 * Returns the places for the batches that have not finished. Tests with servers mostly wait, and
 * background batches use that time best: a server also costs processor time while it waits for a
 * busy core. Further foreground batches therefore start only if nothing else can use the cores.
 */
export function placesFor(unfinished: readonly Batch[], cores: number, isIdle: boolean): Places {
  const hasBackground = unfinished.filter(isBackground).length >= cores;
  const foreground = cores + (hasBackground ? 0 : 1) + (isIdle ? 1 : 0);
  return { foreground, computing: Math.ceil(cores / 2), background: cores };
}

/**
 * Returns a batch for which there is a place, if any. A background batch has a low priority and fills
 * the moments in which all others wait, so it takes no place of theirs.
 */
export function batchToStart(
  waiting: readonly Batch[],
  running: readonly Batch[],
  places: Places,
): Batch | undefined {
  const [foreground, runningForeground] = [waiting, running]
    .map((batches) => batches.filter((batch) => !isBackground(batch)));
  if (runningForeground.length < places.foreground && foreground.length > 0) {
    return nextBatch(foreground, runningForeground, places.computing);
  }
  const hasPlace = running.filter(isBackground).length < places.background;
  return hasPlace ? waiting.find(isBackground) : undefined;
}
