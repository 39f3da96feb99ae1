/** This module bundles the program into the modules that every form and every package contains. */

import { join } from "@std/path";
import { ignoreBecause } from "../../lib/base/async/ignored_failures.ts";
import { withLazyBuiltins } from "./lazy_builtins.ts";
import { outputOf } from "./steps.ts";

/** Returns the names of the modules, in the order of their bytes. */
export function moduleNames(directory: string): string[] {
  return [...Deno.readDirSync(directory)].map(({ name }) => name)
    .filter((name) => name.endsWith(".js")).sort();
}

/**
 * Returns the names of all modules that the program can load when its first argument is `word`,
 * which must not be a command that lists the others.
 */
export function modulesOf(directory: string, word: string): string[] {
  const all = moduleNames(directory);
  const reached = new Set(["main.js"]);
  for (const name of reached) {
    const text = Deno.readTextFileSync(join(directory, name));
    for (const [, other] of text.matchAll(/"(?:\.\/)?([\w-]+\.js)"/g)) {
      // Apart from shared code, `main.js` names the module of each command.
      const isOtherCommand = name === "main.js" && !["chunk", word].includes(other.split("-")[0]);
      if (!isOtherCommand && all.includes(other)) reached.add(other);
    }
  }
  return [...reached];
}

function rewrite(directory: string, change: (text: string) => string): void {
  for (const name of moduleNames(directory)) {
    const text = Deno.readTextFileSync(join(directory, name));
    const changed = change(text);
    if (changed !== text) Deno.writeTextFileSync(join(directory, name), changed);
  }
}

function describeCommit(): Promise<string> {
  return outputOf(["git", "describe", "--always", "--dirty", "--exclude", "*"])
    .then(
      (text) => text.trim(),
      ignoreBecause("an archive has no commit, and git may be missing", "unknown build"),
    );
}

/** Code that several commands share goes into separate files, so a command loads only what it needs. */
export async function bundleModules(directory: string, deno: string): Promise<void> {
  const flags = ["--quiet", "--platform", "deno", "--code-splitting", "--outdir", directory];
  const [commit] = await Promise.all([
    describeCommit(),
    outputOf([deno, "bundle", ...flags, "main.ts"]),
  ]);
  rewrite(directory, (text) => withLazyBuiltins(text.replaceAll("@TRILOG_BUILD@", commit)));
  const embed = "lib/course/grade/deno_embed.ts";
  await outputOf([deno, "run", "--quiet", "--no-check", "--allow-all", embed, directory]);
}

/**
 * `deno run` loads every statically visible import at startup. This rewrites dynamic imports so that
 * each module is loaded only when it is needed.
 */
export function makeImportsLazy(directory: string): void {
  const lazy = 'import(new URL("$1", import.meta.url).href)';
  rewrite(directory, (text) => text.replace(/import\("\.\/([^"]*)"\)/g, lazy));
}

/** Builds modules that `deno run` can start with their `main.js`. */
export async function buildModules(directory: string, deno = Deno.execPath()): Promise<void> {
  await bundleModules(directory, deno);
  makeImportsLazy(directory);
}
