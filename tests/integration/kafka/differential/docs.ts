/** This module writes the list of accepted differences into docs/reference/kafka.md. */

import { join } from "@std/path";
import { markdownTable, writeReadmeTable } from "../../../../tools/harness/readme_table.ts";
import { acceptedDifferences } from "./program.ts";

const PAGE = join(import.meta.dirname!, "../../../../docs/reference/kafka.md");

export async function writeDifferences(): Promise<void> {
  const rows = (await acceptedDifferences())
    .map(({ api, field, when, reason }) => [api, field, when, reason]);
  const table = markdownTable(["request", "field", "difference", "reason"], rows);
  await writeReadmeTable("differences", table, PAGE);
}
