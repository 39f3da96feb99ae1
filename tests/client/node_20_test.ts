/**
 * These tests check that the libraries use nothing that Node.js 20.15 lacks. The other tests run on
 * Deno, and reach only a part of the libraries on Node.js.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { ENTRY_POINTS } from "../../tools/package/entry_points.ts";
import { importsOf, withoutProse } from "../tidy/imports.ts";

const ROOT = join(import.meta.dirname!, "../..");

const LATER_FEATURES = [
  /\b(Promise\.(withResolvers|try)|(Map|Object)\.groupBy|Array\.fromAsync|RegExp\.escape)\b/,
  /\b(Iterator\.from|Error\.isError|Uint8Array\.from(Hex|Base64))\b/,
  /\.(values|keys|entries)\(\)\s*\.(map|filter|flatMap|some|every|find|reduce|take|drop|forEach)\(/,
  /\.(toArray|toHex|toBase64|union|intersection|difference|isSubsetOf|isDisjointFrom)\(/,
  /\.(symmetricDifference|isSupersetOf|getOrInsert|getOrInsertComputed)\(/,
  /\b(using \w+ (=|of)|(Async)?DisposableStack|Math\.sumPrecise|getBuiltinModule|navigator\.)/,
];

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

/** Matches a method of iterators that is called on the result of one of the modules' generators. */
function generatorMethods(modules: Map<string, string>): RegExp {
  const declarations = [...modules.values()].join("\n").matchAll(/\bfunction\* (\w+)/g);
  const call = String.raw`(${
    [...declarations].map(([, name]) => name).join("|")
  })\(([^()]|\([^()]*\))*\)`;
  return new RegExp(
    String
      .raw`(?<![\w.])${call}\s*\.(map|filter|flatMap|some|every|find|reduce|take|drop|forEach)\(`,
  );
}

for (const { name, subpath = name, source } of ENTRY_POINTS) {
  Deno.test(`trilog/${subpath} uses no feature that came after Node.js 20.15`, () => {
    const modules = modulesOf(source);
    const features = [...LATER_FEATURES, generatorMethods(modules)];
    const uses = [...modules].flatMap(([path, code]) =>
      [...features, ...MAY_USE_DENO.test(path) ? [] : [/\bDeno\.\w+/]]
        .flatMap((pattern) => pattern.exec(code)?.[0] ?? []).map((use) => `${path}: ${use}`)
    );
    assertEquals(uses.sort(), []);
  });
}

Deno.test("trilog/raft loads nothing of the queue", () => {
  const paths = [...modulesOf("lib/apps/library/mod.ts").keys()];
  assert(paths.includes("lib/consensus/net/rpc_client.ts"));
  assertEquals(paths.filter((path) => /^lib\/(?!base|consensus|apps)/.test(path)), []);
});
