/** These tests check that the links of earlier releases still lead to the manual. */

import { assertEquals, assertGreater } from "@std/assert";
import { isBroken, type Link } from "../integration/docs/links.ts";
import { readPage, ROOT } from "../../tools/harness/manual_page.ts";
import { outputOf } from "../../tools/harness/programs.ts";
import { movedPages } from "../../tools/site/redirects.ts";
import { hasSources, RELEASES } from "../releases/builds.ts";

const MAX_STUB_LENGTH = 500;

const ignore = !RELEASES.every(hasSources);
const git = (...words: string[]) => outputOf(["git", ...words], { cwd: ROOT });

function linkOf(text: string): Link {
  const [path, anchor] = text.split("#");
  return { path, anchor };
}

Deno.test("every link that a released program prints still exists", { ignore }, async () => {
  const pattern = "docs/[A-Za-z0-9/_-]+\\.md(#[a-z0-9-]+)?";
  const programs = ["lib", "cmd", "python/src", "deploy", ":!*.md"];
  const found = await git("grep", "-ohE", pattern, ...RELEASES, "--", ...programs);
  const links = [...new Set(found.trimEnd().split("\n"))];
  assertGreater(links.length, 20);
  assertEquals(links.filter((link) => isBroken(linkOf(link))), [], "Leave a stub for each");
});

Deno.test(
  "the site redirects every other page of a release that has moved",
  { ignore },
  async () => {
    const files = await Promise.all(
      RELEASES.map((release) => git("ls-tree", "-r", "--name-only", release, "docs")),
    );
    const pages = new Set(files.join("").split("\n").filter((path) => path.endsWith(".md")));
    const moved = movedPages();
    const missing = [...pages].filter((path) => isBroken({ path }) && !moved.has(path));
    assertEquals(missing, [], "Add each to site/moved_pages.json");
  },
);

Deno.test("every redirect leads from a stub or a page that is gone to a place that exists", () => {
  const isVacant = (path) => isBroken({ path }) || readPage(path).length < MAX_STUB_LENGTH;
  const isWrong = ([path, target]) => !isVacant(path) || isBroken(linkOf(target));
  assertEquals([...movedPages()].filter(isWrong), []);
});
