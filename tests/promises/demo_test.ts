/** This test runs the demo, which verifies that no message and no money is lost. */

import { assertStringIncludes } from "@std/assert";
import { runDemo } from "../e2e/demo.ts";

Deno.test("the demo accounts for everything", async () => {
  const said: string[] = [];
  await runDemo((line) => said.push(line));
  assertStringIncludes(said.join("\n"), "everything is accounted for");
});
