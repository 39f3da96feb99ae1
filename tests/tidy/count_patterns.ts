/**
 * This script counts the regular expressions that match words of a sentence, in this checkout or
 * in another. It goes by a space beside a letter, so it also counts those that parse other texts.
 * The rules in `message_texts.ts` decide which files may read the text of an error.
 *
 *     deno run -R tests/tidy/count_patterns.ts [CHECKOUT]
 */

import { walkSync } from "@std/fs";
import { join, relative } from "@std/path";
import { ROOT } from "../../tools/harness/repository.ts";
import { COMPAT } from "./message_texts.ts";

const TYPESCRIPT_PATTERN =
  /(?<=(?:^|[(,=:[!&|?]|return|=>)\s*)\/(?![/*])((?:\\.|\[(?:\\.|[^\]\n])*\]|[^/\n\\[])+)\//gm;
const PYTHON_PATTERN = /\br(["'])(.*)\1/g;
const WORDS = /[a-z]{2}[:;,)]? | \\?[(`]?-*[a-z]{2}/;

function patternsIn(path: string): number {
  const code = Deno.readTextFileSync(path).replace(/^\s*(\/\/|\/?\*|#).*/gm, "");
  const found = code.matchAll(path.endsWith(".py") ? PYTHON_PATTERN : TYPESCRIPT_PATTERN);
  return found.filter((match) => WORDS.test(match.at(-1)!)).toArray().length;
}

const checkout = Deno.args[0] ?? ROOT;
const files = ["lib", "cmd", "python/src"]
  .flatMap((folder) => [...walkSync(join(checkout, folder), { exts: [".ts", ".py"] })])
  .map(({ path }) => ({
    path: relative(checkout, path).replaceAll("\\", "/"),
    count: patternsIn(path),
  }))
  .filter(({ path, count }) => count > 0 && !path.includes("/vendor/"))
  .sort((a, b) => b.count - a.count || a.path.localeCompare(b.path));

function placeOf(path: string): string {
  if (COMPAT.some((part) => path.includes(part))) return "inside compat";
  const isChecker = /^lib\/(course|verify)\//.test(path);
  return isChecker ? "outside compat, in the course and the simulator" : "outside compat";
}

for (const [place, own] of [...Map.groupBy(files, ({ path }) => placeOf(path))].sort()) {
  console.log(`${own.reduce((sum, { count }) => sum + count, 0)} ${place}`);
  for (const { path, count } of own) console.log(`${String(count).padStart(6)} ${path}`);
}
