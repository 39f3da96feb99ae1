/** This test checks that the pages on jobs show their examples in both TypeScript and Python. */

import { assertEquals } from "@std/assert";
import { basename } from "@std/path";
import { allPages, partsOf, readPage } from "../../tools/harness/manual_page.ts";

/** The pages in docs/jobs that concern only one language, or a protocol instead of a library. */
const PAGES_WITH_ONE_LANGUAGE = [
  "python.md",
];

function showsOneLanguage(page: string): boolean {
  const blocks = partsOf(readPage(page)).filter((part) => part.kind === "block");
  const shows = (...names: string[]) => blocks.some(({ language }) => names.includes(language));
  return shows("ts", "js") !== shows("python");
}

Deno.test("a page on jobs with an example in TypeScript or Python has one in the other", () => {
  const names = allPages()
    .filter((page) => page.startsWith("docs/jobs/") && showsOneLanguage(page))
    .map((page) => basename(page))
    .filter((name) => !PAGES_WITH_ONE_LANGUAGE.includes(name));
  assertEquals(names, []);
});
