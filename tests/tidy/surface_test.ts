/** These tests check that the public interface of the last release still exists. */

import { assertEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import { join, toFileUrl } from "@std/path";
import { outputOf } from "../../tools/harness/programs.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { type Patch, RELEASES } from "../releases/builds.ts";
import { nextRelease } from "../releases/next_build.ts";
import { readRecord } from "../releases/records.ts";
import { surfaceOf } from "../releases/surface.ts";

const ROOT = join(import.meta.dirname!, "../..");
const RELEASE = RELEASES.at(-1)!;
const present = new Set(await surfaceOf(ROOT));

/**
 * Returns whether an item still exists. Modules may move as long as their released paths still
 * resolve. releases/stored_checks.ts checks the metrics.
 */
function isThere(line: string): boolean {
  const [kind, path] = line.split(" ");
  if (kind === "metric") return true;
  return present.has(line) || (kind === "module" && existsSync(join(ROOT, path)));
}

Deno.test(`the public interface of ${RELEASE} still exists`, () => {
  const lines = readRecord(RELEASE, "surface");
  assertEquals(lines.length > 600, true);
  assertEquals(lines.filter((line) => !isThere(line)), []);
});

Deno.test("a script without a deno.json or any package imports every released module path", async () => {
  const paths = new Set(
    readRecord(RELEASE, "surface")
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

Deno.test("the patches that simulate the next release apply to the sources", () => {
  const fits = ({ file, find }: Patch) =>
    Deno.readTextFileSync(join(ROOT, file)).split(find).length === 2;
  assertEquals(nextRelease.filter((patch) => !fits(patch)), []);
});
