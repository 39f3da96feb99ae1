/** These tests check the few places that cannot read the version from deno.json. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { VERSION } from "../../lib/base/version.ts";
import { PAGE_DIFFERENCES } from "../releases/previous/page_differences.ts";
import { allPages, readPage } from "../../tools/harness/manual_page.ts";

const NOTES = "docs/reference/upgrade-notes.md";

// `npm pack` refuses a package.json without a version.
Deno.test("package.json has the version of deno.json", () => {
  assertEquals(JSON.parse(readPage("package.json")).version, VERSION);
});

Deno.test("the upgrade notes describe this version", () => {
  assertStringIncludes(readPage(NOTES), `trilog ${VERSION}`);
});

Deno.test("each old example that behaves differently is among the changed defaults", () => {
  const table = readPage(NOTES).split("\n## Changed defaults\n")[1].split("\n## ")[0];
  assertEquals(PAGE_DIFFERENCES.filter(({ change }) => !table.includes(`\n| ${change}`)), []);
});

Deno.test("no page shows another version of trilog", () => {
  const pages = allPages().filter((page) => page !== NOTES);
  const outdated = pages.flatMap((page) =>
    [...readPage(page).matchAll(/\btrilog[ @-](\d+\.\d+\.\d+)/g)]
      .filter(([, version]) => version !== VERSION).map(([text]) => `${page}: ${text}`)
  );
  assertEquals(outdated, []);
});
