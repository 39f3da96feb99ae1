/**
 * These tests keep the manual's path from installing to production short enough for one evening, and
 * complete for the readers of both languages.
 */

import { assert, assertEquals, assertLessOrEqual } from "@std/assert";
import { dirname, join } from "node:path/posix";
import { partsOf, readPage } from "../../tools/harness/manual_page.ts";

const FIRST_PAGE = "docs/operations/install.md";
const MAX_PAGES = 6;

/** Returns the pages that a reader reaches by following each page's link "Next". */
function pagesOfPath(): string[] {
  const pages = new Set([FIRST_PAGE]);
  for (const page of pages) {
    const link = /^\*\*Next: \[.+\]\((.+)\)\*\*$/m.exec(readPage(page))?.[1];
    if (link !== undefined) pages.add(join(dirname(page), link));
  }
  return [...pages];
}

const pages = pagesOfPath();

Deno.test("the path leads to production in at most six pages", () => {
  assertEquals(pages.at(-1), "docs/production.md");
  assertLessOrEqual(pages.length, MAX_PAGES);
});

Deno.test("each page of the path shows the counterpart in Python beside each program in TypeScript", () => {
  for (const page of pages) {
    const text = readPage(page);
    // The counterpart may be a flag of Python's worker command instead of a program.
    const unpaired = text.replaceAll(
      /<!-- tab: TypeScript -->(?:(?!tabs: end).)*?<!-- tab: Python -->/gs,
      "",
    );
    assert(!unpaired.includes("```ts"), page);
    const languages = partsOf(text).map((part) => part.kind === "block" && part.language);
    const hasBoth = languages.includes("ts") && languages.includes("python");
    assert(page === FIRST_PAGE || hasBoth, `${page} shows no program in both languages`);
  }
});

Deno.test("the index of the manual begins with the pages of the path, in their order", () => {
  const listed = [...readPage("docs/README.md").matchAll(/^\d+\. \[.+?\]\((.+?)\)/gm)];
  assertEquals(listed.map(([, link]) => join("docs", link)), pages);
});
