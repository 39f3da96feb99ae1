/** This test runs the README's demo, which verifies that no message and no money is lost. */

import { assertStringIncludes } from "@std/assert";
import { ROOT } from "../../tools/harness/harness.ts";
import { outputOf } from "../../tools/harness/programs.ts";

Deno.test("the demo accounts for everything", async () => {
  const output = await outputOf([Deno.execPath(), "task", "demo"], { cwd: ROOT });
  assertStringIncludes(output, "everything is accounted for");
});
