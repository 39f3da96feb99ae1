/**
 * Builds of trilog from sources: released ones, that of this working tree, and a "next" one. Each is a
 * bundle with a script that runs it, so that a start takes no longer than that of the single file.
 */

import { join } from "@std/path";
import { findProgram, outputOf } from "../programs.ts";

const ROOT = join(import.meta.dirname!, "..", "..");

/** The last release whose servers know the first level only. */
export const RELEASED = "a208c724";

/** The last release whose servers know levels 1 and 2 only. */
export const LEVEL_2_RELEASE = "e70965e8";

/** All releases, oldest first. Each has a folder of its name here. */
export const RELEASES = ["2379b67", "a208c72", LEVEL_2_RELEASE] as const;

/** Whether this repository has the sources of a commit: a shallow clone has not. */
export function hasSources(commit: string): boolean {
  const args = ["cat-file", "-e", `${commit}^{commit}`];
  const options = { cwd: ROOT, stdout: "null", stderr: "null" } as const;
  const git = findProgram("git");
  return git !== null && new Deno.Command(git, { args, ...options }).outputSync().success;
}

/** A text of a source file, and what takes its place. */
export interface Patch {
  readonly file: string;
  readonly find: string;
  readonly put: string;
}

const extracted = new Map<string, Promise<string>>();

/** A directory with the sources of a commit; it is removed when the tests end. */
export function sourcesOf(commit: string): Promise<string> {
  return extracted.getOrInsertComputed(commit, extract);
}

async function extract(commit: string): Promise<string> {
  const sources = temporaryDirectory();
  const script = `git archive ${commit} | tar -x -C "$1"`;
  await outputOf(["bash", "-c", script, "-", sources], { cwd: ROOT });
  return sources;
}

/** A directory that is removed when the tests end. */
export function temporaryDirectory(): string {
  const directory = Deno.makeTempDirSync({ prefix: "trilog-builds-" });
  addEventListener("unload", () => Deno.removeSync(directory, { recursive: true }));
  return directory;
}

/** The program of a commit, as a script in `directory`. */
export async function buildReleased(directory: string, commit: string): Promise<string> {
  return await bundle(await sourcesOf(commit), join(directory, commit));
}

/** The program of this working tree, with `patches`. */
export async function buildPresent(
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
