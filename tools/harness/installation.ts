/** This module installs the third-party programs of tests in the user's cache directory. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";

export const CACHE = Deno.env.get("XDG_CACHE_HOME") ?? join(Deno.env.get("HOME") ?? ".", ".cache");

/** Runs `step` in an empty `directory`, unless it has already succeeded with the same inputs. */
export async function installOnce(
  directory: string,
  inputs: readonly string[],
  step: (directory: string) => Promise<unknown>,
): Promise<void> {
  const record = join(directory, "installed.txt");
  if (existsSync(record) && Deno.readTextFileSync(record) === inputs.join("\n")) return;
  console.log(`Installing ${directory}`);
  if (existsSync(directory)) Deno.removeSync(directory, { recursive: true });
  Deno.mkdirSync(directory, { recursive: true });
  await step(directory);
  Deno.writeTextFileSync(record, inputs.join("\n"));
}
