/**
 * This test checks that the first table of tests/README.md maps every heading of the docs to tests
 * that exist.
 */

import { assertEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { readReadmeTable } from "./readme_table.ts";

const HERE = import.meta.dirname!;
const DOCS = join(HERE, "../docs");
/** The pages to check. figures.md is excluded because it contains measurements, not features. */
const PAGES = [...Deno.readDirSync(DOCS)].map(({ name }) => `../docs/${name}`)
  .filter((path) => path.endsWith(".md") && !path.endsWith("/figures.md"))
  .concat("../docs/course/README.md", "../deploy/README.md");

/** Returns the link anchor of a heading. */
function anchorOf(heading: string): string {
  return heading.toLowerCase().replace(/[^\w\- ]/g, "").replaceAll(" ", "-");
}

/** Returns a link to each heading of a page, or to the page itself if it has no headings. */
function linksTo(page: string): string[] {
  const headings = Deno.readTextFileSync(join(HERE, page)).matchAll(/^## (.*)$/gm);
  const links = [...headings].map(([, heading]) => `${page}#${anchorOf(heading)}`);
  return links.length > 0 ? links : [page];
}

Deno.test("every heading of the docs has its row in tests/README.md, with tests that exist", () => {
  const rows = readReadmeTable("features").map(([feature, files]) => ({
    link: /\]\((.*)\)/.exec(feature)?.[1] ?? feature,
    files: files.split(" "),
  }));
  const links = PAGES.flatMap(linksTo);
  const listed = rows.map(({ link }) => link);
  assertEquals(links.filter((link) => !listed.includes(link)), [], "no row");
  // A guide in docs/jobs has one row for the whole page.
  const guides = [...Deno.readDirSync(join(DOCS, "jobs"))].map(({ name }) =>
    `../docs/jobs/${name}`
  );
  const known = [...links, ...PAGES, ...guides];
  assertEquals(listed.filter((link) => !known.includes(link)), [], "no such heading");
  const missing = rows.flatMap(({ files }) => files).filter((file) =>
    !existsSync(join(HERE, file))
  );
  assertEquals(missing, [], "no such test");
});
