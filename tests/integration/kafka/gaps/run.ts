/** This script runs comparison.ts, and writes its table into README.md if every client passes. */

import { join } from "@std/path";
import { withHarness } from "../../../../tools/harness/harness.ts";
import { writeReadmeTable } from "../../../../tools/harness/readme_table.ts";
import { canRunKafka, compareClients } from "./comparison.ts";

if (!canRunKafka()) Deno.exit(2);
const { table, faults, skipped } = await withHarness(compareClients);
console.log([table, ...faults].join("\n"));
if (faults.length > 0) Deno.exit(1);
if (skipped.length > 0) Deno.exit(2);
await writeReadmeTable("gaps", table, join(import.meta.dirname!, "README.md"));
