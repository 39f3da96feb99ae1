/** This test checks that docs/permissions.md matches the table that the permission tests run. */

import { assertEquals } from "@std/assert";
import { readReadmeTable } from "../../support/readme_table.ts";
import { documentedRows, PAGE, PROTOCOLS, WRITE_PAGE } from "./table/mod.ts";

Deno.test("permissions: docs/permissions.md shows the table", () => {
  for (const protocol of PROTOCOLS) {
    const outdated = `The page is outdated. Run: ${WRITE_PAGE}`;
    assertEquals(readReadmeTable(protocol, PAGE), documentedRows(protocol), outdated);
  }
});
