/** This module builds the npm package, and runs programs in a project that installs it. */

import { assertEquals } from "@std/assert";
import { type Harness, ROOT, type RunningProcess } from "../e2e/harness.ts";

/** The time limit for npm, which may have to download packages and builds trilog's from source. */
export const INSTALL_MS = 500_000;

/** Runs a program in a directory until it exits, and returns its output. */
export async function runOk(
  harness: Harness,
  directory: string,
  ...words: string[]
): Promise<string> {
  const process = startIn(harness, directory, ...words);
  const code = await process.status(INSTALL_MS);
  assertEquals(code, 0, process.text("stderr"));
  return process.text("stdout");
}

/** Starts a program in a directory. */
export function startIn(harness: Harness, directory: string, ...words: string[]): RunningProcess {
  return harness.startCommand("sh", "-c", 'cd "$0" && exec "$@"', directory, ...words);
}

/** Builds the package and returns the path of its archive. */
export async function archive(harness: Harness): Promise<string> {
  const made = await runOk(harness, ROOT, Deno.execPath(), "run", "-A", "tools/package_client.ts");
  return made.split("\n")[0];
}
