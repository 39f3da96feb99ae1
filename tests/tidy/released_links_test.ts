/** This test checks that the pages and sections that the last release names are still there. */

import { assertEquals, assertGreater } from "@std/assert";
import { isBroken, type Link, linksOf } from "../integration/docs/links.ts";
import { ROOT } from "../../tools/harness/manual_page.ts";
import { outputOf } from "../../tools/harness/programs.ts";
import { hasSources, RELEASES } from "../releases/builds.ts";

const release = RELEASES.at(-1)!;

/** Returns the lines of the release's files that match a pattern, each with its file's path. */
async function grep(pattern: string, ...paths: string[]): Promise<string[][]> {
  const words = ["git", "grep", "--null", "-E", pattern, release, "--", ...paths];
  return (await outputOf(words, { cwd: ROOT })).trimEnd().split("\n")
    .map((line) => line.slice(`${release}:`.length).split("\0"));
}

Deno.test("the links of the last release's documents and messages still lead to the manual", {
  ignore: !hasSources(release),
}, async () => {
  const written = (await grep("]\\(", "*.md")).flatMap(([page, line]) => linksOf(page, line));
  const printed = (await grep("docs/", "lib", "cmd", "python/src", "deploy"))
    .flatMap(([, line]) => [...line.matchAll(/(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)])
    .map(([, path, anchor]): Link => ({ path, anchor }));
  const links = [...written, ...printed].filter(({ path }) => /^docs\/.*\.md$/.test(path));
  assertGreater(links.length, 1_000);
  const broken = links.filter(isBroken).map(({ path, anchor = "" }) => `${path}#${anchor}`);
  assertEquals([...new Set(broken)], [], 'Keep the anchor, with <a id="ANCHOR"></a> before a link');
});
