/** This test checks the doc comments of the client library's public API. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";

const FOLDER = join(import.meta.dirname!, "../../lib/client");

Deno.test("every public declaration is documented and refers to no private type", async () => {
  const files = ["mod.ts", "examples.ts"].map((name) => join(FOLDER, name));
  const command = new Deno.Command(Deno.execPath(), {
    args: ["doc", "--lint", ...files],
    env: { NO_COLOR: "1" },
  });
  const { code, stderr } = await command.output();
  assertEquals(code, 0, new TextDecoder().decode(stderr));
});
