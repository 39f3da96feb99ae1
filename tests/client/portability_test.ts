/**
 * These tests check that the libraries use Deno's API only where they have checked the runtime. The
 * other tests run on Deno, and reach only a part of the libraries on Node.js.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { ENTRY_POINTS } from "../../tools/package/entry_points.ts";
import { importsOf, withoutProse } from "../tidy/imports.ts";

const ROOT = join(import.meta.dirname!, "../..");

/** These modules use Deno's API only after they or their importers have checked the runtime. */
const MAY_USE_DENO =
  /^lib\/(base\/platform\/deno_|consensus\/net\/(tcp|tls\/)|client\/(.*\/)?system_)/;

/** Returns the code of a module and of all that it imports, by path. */
function modulesOf(source: string): Map<string, string> {
  const modules = new Map([[source, ""]]);
  // The loop also visits the paths that are added during the iteration.
  for (const path of modules.keys()) {
    const text = Deno.readTextFileSync(join(ROOT, path));
    modules.set(path, withoutProse(text));
    for (const imported of importsOf({ path, text })) modules.getOrInsert(imported, "");
  }
  return modules;
}

for (const { name, subpath = name, source } of ENTRY_POINTS) {
  Deno.test(`trilog/${subpath} needs no API of Deno`, () => {
    const uses = [...modulesOf(source)].filter(([path]) => !MAY_USE_DENO.test(path))
      .flatMap(([path, code]) => code.match(/\bDeno\.\w+/g)?.map((use) => `${path}: ${use}`) ?? []);
    assertEquals(uses.sort(), []);
  });
}

Deno.test("trilog/raft loads nothing of the queue", () => {
  const paths = [...modulesOf("lib/apps/library/mod.ts").keys()];
  assert(paths.includes("lib/consensus/net/rpc_client.ts"));
  assertEquals(paths.filter((path) => /^lib\/(?!base|consensus|apps)/.test(path)), []);
});
