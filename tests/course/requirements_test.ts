/**
 * These tests check docs/course/requirements.md. tests/tidy/manual_test.ts checks that its links lead to
 * files that exist.
 */

import { assert, assertEquals } from "@std/assert";
import { basename, join } from "@std/path";
import { readPage, ROOT } from "../../tools/harness/manual_page.ts";

const FOLDER = "docs/course";

/** Returns the text and the file of each link that matches a pattern with these two groups. */
function linksLike(pattern: RegExp): { readonly text: string; readonly path: string }[] {
  const links = [...readPage(join(FOLDER, "requirements.md")).matchAll(pattern)];
  assert(links.length > 0, `the page has no link like ${pattern}`);
  return links.map(([, text, path]) => ({ text, path: join(FOLDER, path) }));
}

Deno.test("each test that the map of requirements names is in the file that it links to", () => {
  const missing = linksLike(/\[([^\]]+)\]\(([^)]+_test\.ts)\)/g).filter(({ text, path }) =>
    text !== `\`${basename(path)}\`` && !readPage(path).includes(`"${text}`)
  );
  assertEquals(missing, []);
});

Deno.test("each standard package is imported by the file that the map of requirements links to", () => {
  const missing = linksLike(/\[(@std\/\w+)\]\(([^)]+)\)/g)
    .filter(({ text, path }) => !readPage(path).includes(`from "${text}`));
  assertEquals(missing, []);
});

Deno.test("the top level has the files and folders that the assignments name", () => {
  const found = [...Deno.readDirSync(ROOT)].map(({ name }) => name);
  const required = ["deno.json", "main.ts", "lib", "cmd", "tests", "compile.sh"];
  assertEquals(required.filter((name) => !found.includes(name)), []);
});
