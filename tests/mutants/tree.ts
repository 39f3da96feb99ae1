/** This module copies the repository and applies one mutant at a time to the copy. */

import { cpSync } from "node:fs";
import { join } from "@std/path";
import type { Mutant } from "./mutant.ts";

const ROOT = join(import.meta.dirname!, "../..");

/** Copies the files that the tests need into a temporary directory. */
export function copyOfTree(): string {
  const copy = Deno.makeTempDirSync({ prefix: "trilog-mutants-" });
  const folders = ["lib", "cmd", "tests", "tools", "docs", "deploy"];
  const files = ["main.ts", "README.md", "LICENSE", "deno.json", "deno.lock"];
  for (const name of [...folders, ...files]) {
    cpSync(join(ROOT, name), join(copy, name), { recursive: true });
  }
  return copy;
}

/** Calls `run` while a mutant is applied to the copy, and returns its result. */
export async function mutated<Result>(
  copy: string,
  { name, file, find, put }: Mutant,
  run: () => Promise<Result>,
): Promise<Result> {
  const path = join(copy, file);
  const text = Deno.readTextFileSync(path);
  if (text.split(find).length !== 2) {
    throw new Error(`${name}: its text is not found exactly once in ${file}`);
  }
  try {
    Deno.writeTextFileSync(path, text.replace(find, () => put));
    return await run();
  } finally {
    Deno.writeTextFileSync(path, text);
  }
}
