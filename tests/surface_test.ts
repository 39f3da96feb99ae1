/** These tests check that the public interface of every release still exists. */

import { assertEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { type Patch, RELEASES } from "./releases/builds.ts";
import { nextRelease } from "./releases/next_build.ts";
import { surfaceOf } from "./releases/surface.ts";

const ROOT = join(import.meta.dirname!, "..");
const present = new Set(await surfaceOf(ROOT));

/**
 * Returns whether an item still exists. Modules may move as long as their released paths still
 * resolve. promises/stored_test.ts checks the metrics.
 */
function isThere(line: string): boolean {
  const [kind, path] = line.split(" ");
  if (kind === "metric") return true;
  return present.has(line) || (kind === "module" && existsSync(join(ROOT, path)));
}

for (const release of RELEASES) {
  Deno.test(`the public interface of ${release} still exists`, () => {
    const surface = Deno.readTextFileSync(join(ROOT, "tests/releases", release, "surface.txt"));
    const lines = surface.trimEnd().split("\n");
    assertEquals(lines.length > 600, true);
    assertEquals(lines.filter((line) => !isThere(line)), []);
  });
}

Deno.test("the module paths of 2379b67 resolve to the current modules", async () => {
  const former = [await import("../lib/client/mod.ts"), await import("../lib/module/mod.ts")];
  const modules = [await import("trilog/client"), await import("trilog/raft")];
  assertEquals(former.map(Object.keys), modules.map(Object.keys));
});

Deno.test("the patches that simulate the next release apply to the sources", () => {
  const fits = ({ file, find }: Patch) =>
    Deno.readTextFileSync(join(ROOT, file)).split(find).length === 2;
  assertEquals(nextRelease.filter((patch) => !fits(patch)), []);
});
