/**
 * This module runs inside the process of a batch. It imports the batch's files, and declares an
 * empty test after each, which records the file's duration and separates it from the next in the
 * output. Loading is not measured, because its cost falls on the first file that imports a module.
 */

import process from "node:process";
import { hasProc } from "../../tools/harness/process_table.ts";
import { takeReasons } from "../../tools/harness/skipping.ts";
import type { Duration } from "./durations.ts";

export const END_OF_FILE = "end of the file ";

export interface FileRecord extends Duration {
  readonly path: string;
  /** What the file's tests need and this machine lacks. */
  readonly reasons: readonly string[];
}

/** Linux reports the time of child processes in hundredths of a second. */
function childSeconds(): number {
  if (!hasProc()) return 0;
  const stat = Deno.readTextFileSync("/proc/self/stat");
  const [user, system] = stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(13, 15);
  return (Number(user) + Number(system)) / 100;
}

function readClocks(): Duration {
  const { user, system } = process.cpuUsage();
  const processorSeconds = (user + system) / 1e6 + childSeconds();
  return { wallSeconds: performance.now() / 1_000, processorSeconds };
}

/** Declares the tests of these files, which append their records to `recordsPath` as JSON lines. */
export async function declareFiles(
  files: Readonly<Record<string, () => Promise<unknown>>>,
  recordsPath: string,
): Promise<void> {
  let start: Duration;
  for (const [path, load] of Object.entries(files)) {
    await load().catch((thrown) => {
      // Otherwise one such file would fail all files of its batch.
      Deno.test(`${path} can be loaded`, () => Promise.reject(thrown));
    });
    const reasons = takeReasons();
    Deno.test(END_OF_FILE + path, () => {
      const end = readClocks();
      const record: FileRecord = {
        path,
        reasons: [...new Set([...reasons, ...takeReasons()])],
        wallSeconds: end.wallSeconds - start.wallSeconds,
        processorSeconds: end.processorSeconds - start.processorSeconds,
      };
      Deno.writeTextFileSync(recordsPath, `${JSON.stringify(record)}\n`, { append: true });
      start = end;
    });
  }
  start = readClocks();
}
