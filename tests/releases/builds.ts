/**
 * This module builds trilog from the sources of a release, of this working tree, or of a simulated
 * next release. Each build is a bundle with a launcher script, so that it starts as quickly as the
 * binary. The test files of one run share their bundles.
 */

import { createHash } from "node:crypto";
import { join } from "@std/path";
import { temporaryDirectory } from "../support/surroundings.ts";
import { findProgram, outputOf } from "../../tools/harness/programs.ts";
import { sharedFolder } from "../../tools/harness/shared_folders.ts";
import { skipIf } from "../../tools/harness/skipping.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

const LITERAL_IMPORT = /import\("\.\/([^"]*)"\)/g;

/** The last release whose servers support only feature level 1. */
export const LEVEL_1_RELEASE = "a208c724";

/** The last release whose servers support only feature levels 1 and 2. */
export const LEVEL_2_RELEASE = "e70965e8";

/** Release 0.4.0, whose servers support the feature levels up to 3. */
export const LEVEL_3_RELEASE = "20b7281e";

/**
 * Release 0.5.0, whose servers support the feature levels up to 4. The commit 23b64d3a has the same
 * program, and differs only in its tests.
 */
export const LEVEL_4_RELEASE = "149a7e12";

/** Release 0.6.0, whose servers support the feature levels up to 5. */
export const LEVEL_5_RELEASE = "055dd03b";

/** Release 0.7.0, whose servers support the feature levels up to 6. */
export const LEVEL_6_RELEASE = "ae35e0e1";

/** Release 0.8.0, whose servers support the feature levels up to 7. */
export const LEVEL_7_RELEASE = "e14d7d36";

/**
 * Release 0.9.0, whose servers support the feature levels up to 8. The commit 67ebc961 has the same
 * formats and interfaces, so this record covers it too.
 */
export const LEVEL_8_RELEASE = "288c9256";

/**
 * Release 0.10.0, whose servers support the feature levels up to 9. The commit 6d676d5e has the same
 * formats and interfaces, so this record covers it too.
 */
export const LEVEL_9_RELEASE = "925e062e";

/** Release 0.11.0, whose servers support the feature levels up to 10. */
export const LEVEL_10_RELEASE = "1a3e95da";

/** All releases, oldest first. Each has a folder with its name in this directory. */
export const RELEASES = [
  "2379b67",
  "a208c72",
  LEVEL_2_RELEASE,
  LEVEL_3_RELEASE,
  LEVEL_4_RELEASE,
  LEVEL_5_RELEASE,
  LEVEL_6_RELEASE,
  LEVEL_7_RELEASE,
  LEVEL_8_RELEASE,
  LEVEL_9_RELEASE,
  LEVEL_10_RELEASE,
] as const;

/** The release whose feature level this build still serves. */
export const PREVIOUS_RELEASE = LEVEL_9_RELEASE;

/** The last commit of that release, whose programs must work with this build. */
export const PREVIOUS_COMMIT = "6d676d5e";

/** Returns whether this repository contains a commit. A shallow clone may not. */
export function hasSources(commit: string): boolean {
  const args = ["cat-file", "-e", `${commit}^{commit}`];
  const options = { cwd: ROOT, stdout: "null", stderr: "null" } as const;
  const git = findProgram("git");
  if (git === null) return false;
  const { success } = new Deno.Command(git, { args, ...options }).outputSync();
  return !skipIf(!success, `commits that this clone lacks: ${commit}`);
}

/** A text in a source file and its replacement. */
export interface Patch {
  readonly file: string;
  readonly find: string;
  readonly put: string;
}

/** Returns a directory with the sources of a commit, which must not be changed. */
export function sourcesOf(commit: string): Promise<string> {
  return sharedFolder(`sources-${commit}`, async (folder) => {
    const script = `git archive ${commit} | tar -x -C "$1"`;
    await outputOf(["bash", "-c", script, "-", folder], { cwd: ROOT });
  });
}

/** Builds a commit and returns the path of its launcher script in `directory`. */
export async function buildReleased(directory: string, commit: string): Promise<string> {
  const sources = await sourcesOf(commit);
  const modules = await sharedFolder(`build-${commit}`, (folder) => bundle(sources, folder));
  return writeLauncher(join(directory, commit), modules);
}

/** Builds this working tree with `patches` applied. */
export async function buildCurrent(
  directory: string,
  name: string,
  patches: readonly Patch[] = [],
): Promise<string> {
  const hash = createHash("sha256").update(JSON.stringify(patches)).digest("hex").slice(0, 16);
  const modules = await sharedFolder(`build-${hash}`, async (folder) => {
    await bundle(patches.length === 0 ? ROOT : await patchedSources(patches), folder);
  });
  return writeLauncher(join(directory, name), modules);
}

/** Returns a copy of the sources of this working tree with `patches` applied. */
export async function patchedSources(patches: readonly Patch[]): Promise<string> {
  const sources = temporaryDirectory();
  const files = [...Deno.readDirSync(ROOT)].flatMap(({ name, isFile }) => isFile ? [name] : []);
  await outputOf(["cp", "-r", ...files, "lib", "cmd", sources], { cwd: ROOT });
  for (const { file, find, put } of patches) {
    const path = join(sources, file);
    const text = Deno.readTextFileSync(path);
    const count = text.split(find).length - 1;
    if (count !== 1) throw new Error(`${file} has the text of a patch ${count} times: ${find}`);
    Deno.writeTextFileSync(path, text.replace(find, () => put));
  }
  return sources;
}

async function bundle(sources: string, output: string): Promise<void> {
  const options = ["--quiet", "--platform", "deno", "--code-splitting", "--outdir", output];
  await outputOf([Deno.execPath(), "bundle", ...options, "main.ts"], { cwd: sources });
  // Deno would load every module whose import is a literal at each start.
  for (const { name } of [...Deno.readDirSync(output)]) {
    const path = join(output, name);
    const lazy = 'import(new URL("$1", import.meta.url).href)';
    Deno.writeTextFileSync(path, Deno.readTextFileSync(path).replace(LITERAL_IMPORT, lazy));
  }
}

function writeLauncher(directory: string, modules: string): string {
  Deno.mkdirSync(directory, { recursive: true });
  const script = join(directory, "trilog");
  const options = "--quiet --no-config --no-lock --no-npm --no-check --allow-all";
  const program = `exec "${Deno.execPath()}" run ${options} "${modules}/main.js" "$@"\n`;
  Deno.writeTextFileSync(script, `#!/bin/sh\n${program}`, { mode: 0o755 });
  return script;
}
