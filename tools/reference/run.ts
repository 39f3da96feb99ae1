/**
 * This script (`deno task docs`) writes the reference pages, the lists of docs/permissions.md,
 * the alert rules and the Grafana dashboard.
 */

import { join } from "@std/path";
import { writePage } from "../../tests/queue/access/table/mod.ts";
import { canGenerate, GENERATED_FILES, ROOT } from "./files.ts";

for (const [path, generate] of Object.entries(GENERATED_FILES)) {
  if (!canGenerate(path)) {
    console.error(`${path} is skipped, and stays as it is.`);
    continue;
  }
  try {
    Deno.writeTextFileSync(join(ROOT, path), await generate());
  } catch (thrown) {
    console.error(`${path}: ${(thrown as Error).message}`);
    Deno.exitCode = 1;
  }
}
await writePage();
