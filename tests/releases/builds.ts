/**
 * This module builds trilog from the sources of a release, of this working tree, or of a simulated
 * next release. Each build is a bundle with a launcher script, so that it starts as quickly as the
 * binary.
 */

import { join } from "@std/path";
import { temporaryDirectory } from "../surroundings.ts";
import { findProgram, outputOf } from "../programs.ts";
import { skipIf } from "../skipping.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

/** The last release whose servers support only feature level 1. */
export const LEVEL_1_RELEASE = "a208c724";

/** The last release whose servers support only feature levels 1 and 2. */
export const LEVEL_2_RELEASE = "e70965e8";

/** Release 0.4.0, whose servers support the feature levels up to 3. */
export const LEVEL_3_RELEASE = "20b7281e";

/** All releases, oldest first. Each has a folder with its name in this directory. */
export const RELEASES = ["2379b67", "a208c72", LEVEL_2_RELEASE, LEVEL_3_RELEASE] as const;

/** Returns whether this repository contains a commit. A shallow clone may not. */
export function hasSources(commit: string): boolean {
  const args = ["cat-file", "-e", `${commit}^{commit}`];
  const options = { cwd: ROOT, stdout: "null", stderr: "null" } as const;
  const git = findProgram("git");
  if (git === null) return false;
  const { success } = new Deno.Command(git, { args, ...options }).outputSync();
  return !skipIf(!success, `this clone lacks the commit ${commit}`);
}

/** A text in a source file and its replacement. */
export interface Patch {
  readonly file: string;
  readonly find: string;
  readonly put: string;
}

const extracted = new Map<string, Promise<string>>();

/** Returns a directory with the sources of a commit. It is removed when the tests end. */
export function sourcesOf(commit: string): Promise<string> {
  return extracted.getOrInsertComputed(commit, extract);
}

async function extract(commit: string): Promise<string> {
  const sources = temporaryDirectory();
  const script = `git archive ${commit} | tar -x -C "$1"`;
  await outputOf(["bash", "-c", script, "-", sources], { cwd: ROOT });
  return sources;
}

/** Builds a commit and returns the path of its launcher script in `directory`. */
export async function buildReleased(directory: string, commit: string): Promise<string> {
  return await bundle(await sourcesOf(commit), join(directory, commit));
}

/** Builds this working tree with `patches` applied. */
export async function buildCurrent(
  directory: string,
  name: string,
  patches: readonly Patch[] = [],
): Promise<string> {
  if (patches.length === 0) return await bundle(ROOT, join(directory, name));
  const sources = join(directory, `sources-${name}`);
  Deno.mkdirSync(sources);
  const files = [...Deno.readDirSync(ROOT)].flatMap(({ name, isFile }) => isFile ? [name] : []);
  await outputOf(["cp", "-r", ...files, "lib", "cmd", sources], { cwd: ROOT });
  for (const { file, find, put } of patches) {
    const path = join(sources, file);
    const text = Deno.readTextFileSync(path);
    const count = text.split(find).length - 1;
    if (count !== 1) throw new Error(`${file} has the text of a patch ${count} times: ${find}`);
    Deno.writeTextFileSync(path, text.replace(find, () => put));
  }
  return await bundle(sources, join(directory, name));
}

async function bundle(sources: string, output: string): Promise<string> {
  const options = ["--quiet", "--platform", "deno", "--code-splitting", "--outdir", output];
  await outputOf([Deno.execPath(), "bundle", ...options, "main.ts"], { cwd: sources });
  const script = join(output, "trilog");
  const program = `exec "${Deno.execPath()}" run --quiet --allow-all "${output}/main.js" "$@"\n`;
  Deno.writeTextFileSync(script, `#!/bin/sh\n${program}`, { mode: 0o755 });
  return script;
}
