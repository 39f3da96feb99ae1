/** This test checks the GitHub workflows with actionlint, if it is installed. */

import { assertEquals, assertGreater } from "@std/assert";
import { join } from "@std/path";
import { execute, findProgram } from "../support/programs.ts";

const ROOT = join(import.meta.dirname!, "..", "..");
const WORKFLOWS = ".github/workflows";
const actionlint = findProgram("actionlint");

Deno.test("actionlint accepts the GitHub workflows", { ignore: actionlint === null }, async () => {
  const files = [...Deno.readDirSync(join(ROOT, WORKFLOWS))].map(({ name }) =>
    join(WORKFLOWS, name)
  );
  assertGreater(files.length, 0);
  const { code, printed } = await execute([actionlint!, ...files], {
    cwd: ROOT,
    timeoutMs: 60_000,
  });
  assertEquals([code, printed], [0, ""]);
});
