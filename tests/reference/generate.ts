/**
 * This script (`deno task docs`) writes the reference pages, the alert rules and the Grafana
 * dashboard. It is among the tests because the pages state the permissions that the tests prove.
 */

import { dirname, join } from "@std/path";
import { documentedRows, writePage } from "../../tests/protocol/access/table/mod.ts";
import {
  canGenerate,
  generate,
  GENERATED_FILES,
  obsoletePages,
  ROOT,
} from "../../tools/reference/files.ts";

for (const path of Object.keys(GENERATED_FILES)) {
  if (!canGenerate(path)) {
    console.error(`${path} is skipped, and stays as it is.`);
    continue;
  }
  try {
    const files = await generate(path, { httpPermissions: documentedRows("http") });
    for (const page of obsoletePages(path, files)) Deno.removeSync(join(ROOT, page));
    for (const [file, text] of files) {
      Deno.mkdirSync(dirname(join(ROOT, file)), { recursive: true });
      Deno.writeTextFileSync(join(ROOT, file), text);
    }
  } catch (thrown) {
    console.error(`${path}: ${(thrown as Error).message}`);
    Deno.exitCode = 1;
  }
}
await writePage();
