/**
 * This module creates control builds. A control build is a copy of the sources with a small
 * deliberate bug, which a chaos run must detect.
 */

import { copySync } from "@std/fs";
import { join } from "@std/path";

const ROOT = join(import.meta.dirname!, "..", "..");

/** A change to the sources, in the format that `tests/mutants` uses. */
export interface Change {
  /** The path of the file, relative to the repository root. */
  readonly file: string;
  /** The text to replace, which must occur exactly once in the file. */
  readonly find: string;
  readonly put: string;
}

/**
 * Copies the sources into `directory`, applies the change, and returns a command that runs the
 * copy.
 */
export function controlBuild(directory: string, { file, find, put }: Change): string {
  for (const item of ["lib", "cmd", "main.ts", "deno.json", "deno.lock"]) {
    copySync(join(ROOT, item), join(directory, item));
  }
  const path = join(directory, file);
  const parts = Deno.readTextFileSync(path).split(find);
  if (parts.length !== 2) throw new Error(`${file} does not have this text once: ${find}`);
  Deno.writeTextFileSync(path, parts.join(put));
  return sourcesCommand(directory, directory);
}

/** Writes a command into `directory` that runs the sources in `root` with all permissions. */
export function sourcesCommand(directory: string, root: string = ROOT): string {
  const command = join(directory, "trilog");
  const run = `exec "${Deno.execPath()}" run --quiet -A --no-check "${join(root, "main.ts")}"`;
  Deno.writeTextFileSync(command, `#!/bin/sh\n${run} "$@"\n`, { mode: 0o755 });
  return command;
}
