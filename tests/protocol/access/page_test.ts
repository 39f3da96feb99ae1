/** This test checks that the reference matches the table that the permission tests run. */

import { assertEquals } from "@std/assert";
import { readMarkedText } from "../../../tools/harness/readme_table.ts";
import { documentedText, PAGE, PROTOCOLS, WRITE_PAGE } from "./table/mod.ts";

/** The formatter wraps lines, so only the words are compared. */
function wordsOf(markdown: string): string[] {
  return markdown.trim().split(/\s+/);
}

Deno.test("permissions: docs/reference/permissions.md shows the table", () => {
  for (const protocol of PROTOCOLS) {
    const outdated = `The page is outdated. Run: ${WRITE_PAGE}`;
    const shown = readMarkedText(protocol, PAGE);
    assertEquals(wordsOf(shown), wordsOf(documentedText(protocol)), outdated);
  }
});
