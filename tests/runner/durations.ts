/**
 * This module reads and writes the measured durations of test files. The runner plans with those in
 * tests/durations.txt. Every run adds its own to an ignored file in dist, from which `--save`
 * refreshes the committed one.
 */

import { existsSync } from "@std/fs";
import { dirname, join } from "@std/path";
import { ROOT } from "../../tools/harness/repository.ts";

export const COMMITTED_DURATIONS = join(ROOT, "tests", "durations.txt");
export const MEASURED_DURATIONS = join(ROOT, "dist", "tests", "durations.txt");
/** The files that passed in the previous run without skipping anything, one on each line. */
export const COMPLETED = join(ROOT, "dist", "tests", "completed.txt");

const HEADER = "# The seconds of wall time and of processor time that each test file takes.\n" +
  "# `deno task test:save` writes this file from the latest runs.\n";

/** Fewer seconds of common files say too little about the speed of a machine. */
const MIN_COMPARED_SECONDS = 10;

export interface Duration {
  readonly wallSeconds: number;
  /** This includes the processes that the tests have started and waited for. */
  readonly processorSeconds: number;
}

/** Durations by the path of the test file, which is relative to the repository. */
export type Durations = ReadonlyMap<string, Duration>;

export function readDurations(path: string): Durations {
  const text = existsSync(path) ? Deno.readTextFileSync(path) : "";
  return new Map([...text.matchAll(/^(\S+) ([\d.]+) ([\d.]+)$/gm)].map((
    [, file, wall, processor],
  ) => [file, { wallSeconds: Number(wall), processorSeconds: Number(processor) }]));
}

/** Adds or replaces durations in a file, and drops those of test files that no longer exist. */
export function updateDurations(path: string, durations: Durations): void {
  const lines = [...new Map([...readDurations(path), ...durations])]
    .filter(([file]) => existsSync(join(ROOT, file)))
    .map(([file, { wallSeconds, processorSeconds }]) =>
      `${file} ${wallSeconds.toFixed(1)} ${processorSeconds.toFixed(1)}\n`
    );
  Deno.mkdirSync(dirname(path), { recursive: true });
  Deno.writeTextFileSync(path, HEADER + lines.sort().join(""));
}

/**
 * Returns the measured durations of the files that `committed` lacks. They are scaled to the machine
 * that measured `committed`, so that a faster one does not make a slow file count as fast.
 */
export function missingDurations(committed: Durations, measured: Durations): Durations {
  const common = [...measured].filter(([file]) => committed.has(file));
  const total = (durations: readonly Duration[]) =>
    durations.reduce((sum, { processorSeconds }) => sum + processorSeconds, 0);
  const here = total(common.map(([, duration]) => duration));
  const there = total(common.map(([file]) => committed.get(file)!));
  const factor = here < MIN_COMPARED_SECONDS ? 1 : there / here;
  return new Map(
    [...measured].filter(([file]) => !committed.has(file)).map(([file, duration]) => {
      const processorSeconds = duration.processorSeconds * factor;
      // The time that a test spends waiting is the same on every machine.
      const wallSeconds = Math.max(
        0,
        duration.wallSeconds + processorSeconds - duration.processorSeconds,
      );
      return [file, { wallSeconds, processorSeconds }];
    }),
  );
}
