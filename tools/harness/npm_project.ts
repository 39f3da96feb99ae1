/** This module builds the npm package, and runs programs in a project that installs it. */

import { assertEquals } from "@std/assert";
import { copySync } from "@std/fs";
import { join } from "@std/path";
import { type Harness, ROOT, type RunningProcess } from "./harness.ts";
import { sharedFolder } from "./shared_folders.ts";

/** The time limit for npm, which may have to download packages and builds trilog's from source. */
export const INSTALL_MS = 500_000;

export const OPEN_TELEMETRY = ["@opentelemetry/api@1.9.1", "@opentelemetry/sdk-trace-node@2.12.2"];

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

/**
 * Returns the folder `dist` of a copy of the project in which the package has been built. The test
 * files of one run share it. Its path contains a space, as that of a user's clone may.
 */
export async function builtPackage(harness: Harness): Promise<string> {
  const name = "my projects";
  const folder = await sharedFolder("package", async (folder) => {
    const copy = join(folder, name);
    Deno.mkdirSync(copy);
    copySources(copy);
    await runOk(harness, copy, Deno.execPath(), "run", "-A", "tools/package_client.ts");
  });
  return join(folder, name, "dist");
}

/** Returns the path of the package's archive. */
export async function archive(harness: Harness): Promise<string> {
  return archiveIn(await builtPackage(harness));
}

/** Returns the path of the archive of the package that has the library alone. */
export async function clientArchive(harness: Harness): Promise<string> {
  return archiveIn(join(await builtPackage(harness), "client"));
}

function archiveIn(dist: string): string {
  return join(dist, [...Deno.readDirSync(dist)].find(({ name }) => name.endsWith(".tgz"))!.name);
}

/** Copies the files that a build needs, including uncommitted changes. */
export function copySources(directory: string): void {
  const files = ["deno.json", "deno.lock", "package.json", "main.ts", "compile.sh", "LICENSE"];
  const folders = ["lib", "cmd", "tests", "tools", "docs", "deploy"];
  for (const name of [...files, ...folders, "README.md", ".gitignore"]) {
    copySync(join(ROOT, name), join(directory, name));
  }
}
