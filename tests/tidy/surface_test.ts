/** These tests check that the public interface of the last release still exists. */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { outputOf } from "../../tools/harness/programs.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { readRecord } from "../releases/records.ts";
import { surfaceOf } from "../releases/surface.ts";

const ROOT = join(import.meta.dirname!, "../..");
const present = new Set(await surfaceOf(ROOT));

/** releases/stored_checks.ts checks the metrics. */
function isThere(line: string): boolean {
  return line.startsWith("metric ") || present.has(line);
}

Deno.test(`the public interface of the last release still exists`, () => {
  const lines = readRecord("surface");
  assertEquals(lines.length > 600, true);
  assertEquals(lines.filter((line) => !isThere(line)), []);
});

Deno.test("a script without a deno.json or any package imports every released module path", async () => {
  const paths = new Set(
    readRecord("surface")
      .flatMap((line) => /^module (.+)$/.exec(line)?.[1] ?? []),
  );
  assertEquals(paths.has("./lib/client/mod.ts"), true);
  const cwd = temporaryDirectory();
  const imports = [...paths].map((path) => `import "${toFileUrl(join(ROOT, path))}";\n`);
  Deno.writeTextFileSync(join(cwd, "script.ts"), `${imports.join("")}console.log("loaded");`);
  const flags = ["--no-config", "--no-npm", "--no-remote"];
  const printed = await outputOf([Deno.execPath(), "run", ...flags, "script.ts"], { cwd });
  assertEquals(printed.trim(), "loaded");
});
