/** This module copies the repository and applies one mutant at a time to the copy. */

import { cpSync } from "node:fs";
import { join } from "@std/path";
import { temporaryDirectory } from "../support/surroundings.ts";
import type { Mutant } from "./mutant.ts";

const ROOT = join(import.meta.dirname!, "../..");

const NOT_COPIED = [".git", "dist", "node_modules", "trilog-data"];

/**
 * Copies the repository into a temporary directory. Deno transpiles the modules of each copy anew,
 * which takes seconds, so one copy should serve many mutants.
 */
export function copyOfTree(): string {
  const copy = temporaryDirectory();
  for (const { name } of Deno.readDirSync(ROOT)) {
    if (!NOT_COPIED.includes(name)) cpSync(join(ROOT, name), join(copy, name), { recursive: true });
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
