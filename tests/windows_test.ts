/**
 * This test checks that every failure case listed in an opening comment or design document has a
 * test.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { GROUP_WINDOWS } from "./group_windows.ts";
import { TESTED_LISTS, type TestedList } from "./windows.ts";

const HERE = import.meta.dirname!;

/** Returns the items of a list in its source file. An item may span several lines. */
function itemsOf({ source, title }: TestedList): string[] {
  const text = Deno.readTextFileSync(join(HERE, "../lib", source));
  if (source.endsWith(".md")) {
    const [section] = text.split(`\n## ${title}\n`)[1].split("\n## ");
    const table = section.split("\n\n").findLast((part) => part.startsWith("| what ")) ?? "";
    return table.trim().split("\n").slice(2).map((row) => row.slice("| ".length));
  }
  const [, list] = text.split(`\n * ${title}`);
  return list?.split(/\n \*(?:\n|\/)/)[0].split("\n * - ").slice(1) ?? [];
}

Deno.test("each window that a file names is listed with a test that exists", () => {
  const missing: string[] = [];
  for (const list of [...TESTED_LISTS, ...GROUP_WINDOWS]) {
    const { source, title, rows } = list;
    const items = itemsOf(list);
    const label = `${source} ${title}`;
    if (items.length !== rows.length) missing.push(`${label}: ${items.length} items`);
    for (const [number, [item, file, test]] of rows.entries()) {
      if (!items[number]?.startsWith(item)) missing.push(`${label}: item ${number + 1} is ${item}`);
      const text = Deno.readTextFileSync(join(HERE, file));
      if (!text.includes(`Deno.test("${test}`) && !text.includes(`Deno.test(\`${test}`)) {
        missing.push(`${file}: ${test}`);
      }
    }
  }
  assertEquals(missing, []);
});
