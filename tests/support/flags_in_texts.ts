/** A library has no flags, so a flag in one of its texts belongs in a phrase that it can replace. */

import { repositoryPath } from "../../tools/harness/repository.ts";
import { importsOf } from "../tidy/imports.ts";

/** The text of a phrase may be declared this many lines before the call of `phrase`. */
const LINES_BEFORE_PHRASE = 2;

/** Returns `PATH: FLAG` for each flag in the texts of a module and of everything that it imports. */
export function flagsOutsidePhrases(entry: string): string[] {
  const paths = new Set([entry]);
  const flags = [];
  for (const path of paths) {
    const text = Deno.readTextFileSync(repositoryPath(path));
    for (const imported of importsOf({ path, text })) paths.add(imported);
    if (/metric_catalog\.ts$|\.json$/.test(path)) continue;
    const lines = text.split("\n").filter((line) => !/^\s*(\/?\*|\/\/)/.test(line));
    for (const [index, line] of lines.entries()) {
      const nearby = lines.slice(index, index + 1 + LINES_BEFORE_PHRASE);
      if (nearby.some((other) => /\bphrase\(/.test(other))) continue;
      for (const [flag] of line.matchAll(/(?<=[ "`(])--[a-z][a-z-]+\b/g)) {
        flags.push(`${path}: ${flag}`);
      }
    }
  }
  return flags.sort();
}
