/**
 * This module runs a script against a mutant. An import map replaces the one mutated module, so no
 * copy of the tree has to be made and compiled.
 */

import { dirname, join, toFileUrl } from "@std/path";
import type { Mutant } from "../../../mutants/mutant.ts";
import { MUTANTS } from "../../../mutants/mutants.ts";
import { runDeno } from "../../../../tools/harness/programs.ts";
import { temporaryDirectory } from "../../../support/surroundings.ts";

const ROOT = join(import.meta.dirname!, "../../../..");
/** The scripts limit their own processor time, and the machine may be busy. */
const TIMEOUT_MS = 86_400_000;

export function mutantNamed(name: string): Mutant {
  const mutant = MUTANTS.find((one) => one.name === name);
  if (mutant === undefined) throw new Error(`there is no mutant ${name}`);
  return mutant;
}

function importMapOf({ name, file, find, put }: Mutant): string {
  const original = join(ROOT, file);
  const text = Deno.readTextFileSync(original);
  if (text.split(find).length !== 2) {
    throw new Error(`${name}: its text is not found exactly once in ${file}`);
  }
  const folder = temporaryDirectory();
  const [module, map] = [join(folder, "mutated.ts"), join(folder, "imports.json")];
  const absolute = (_: string, path: string) =>
    `from "${toFileUrl(join(dirname(original), path))}"`;
  const mutated = text.replace(find, () => put).replaceAll(/from "(\.\.?\/[^"]+)"/g, absolute);
  Deno.writeTextFileSync(module, mutated);
  const { imports } = JSON.parse(Deno.readTextFileSync(join(ROOT, "deno.json")));
  imports[toFileUrl(original).href] = toFileUrl(module).href;
  Deno.writeTextFileSync(map, JSON.stringify({ imports }));
  return map;
}

/** Runs a script of this folder, and returns the JSON of the last line that it prints. */
export async function runMutated<Result>(
  mutant: Mutant,
  script: string,
  words: readonly string[],
): Promise<Result> {
  const flags = ["--quiet", "-A", "--no-check", "--no-lock", "--import-map", importMapOf(mutant)];
  const command = ["run", ...flags, join(import.meta.dirname!, script), ...words];
  const { stdout, printed } = await runDeno(command, { cwd: ROOT, timeoutMs: TIMEOUT_MS });
  if (stdout.trim() === "") throw new Error(`${script} failed with ${mutant.name}: ${printed}`);
  return JSON.parse(stdout.trim().split("\n").at(-1)!);
}
