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

Deno.test("each page of the path shows as many programs in Python as in TypeScript", () => {
  for (const page of pages) {
    const count = (language: string) =>
      partsOf(readPage(page)).filter((part) => part.kind === "block" && part.language === language)
        .length;
    assertEquals(count("python"), count("ts"), page);
    assert(page === FIRST_PAGE || count("ts") > 0, `${page} shows no program`);
  }
});

Deno.test("the index of the manual begins with the pages of the path, in their order", () => {
  const listed = [...readPage("docs/README.md").matchAll(/^\d+\. \[.+?\]\((.+?)\)/gm)];
  assertEquals(listed.map(([, link]) => join("docs", link)), pages);
});
