/** This module copies the repository as a new user gets it. It needs git. */

import { dirname, join } from "@std/path";
import { ROOT } from "../../tools/harness/repository.ts";
import { outputOf } from "../../tools/harness/programs.ts";

/** Lists the files that a clone would contain if the working tree were committed. */
export async function filesOfClone(): Promise<string[]> {
  const list = async (...flags: string[]) =>
    new Set((await outputOf(["git", "ls-files", "-z", ...flags], { cwd: ROOT })).split("\0"));
  const files = await list("--cached", "--others", "--exclude-standard");
  return [...files.difference(await list("--deleted"))].sort();
}

export async function copyAsClone(copy: string): Promise<void> {
  for (const file of await filesOfClone()) {
    Deno.mkdirSync(dirname(join(copy, file)), { recursive: true });
    Deno.copyFileSync(join(ROOT, file), join(copy, file));
  }
}
