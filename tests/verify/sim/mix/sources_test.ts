/** These tests search the source of the mix for the ways in which a check weakens unnoticed. */

import { assertEquals, assertMatch } from "@std/assert";
import {
  BLIND_SPOTS,
  EXCEPTIONS,
  REQUESTED_EFFECTS,
} from "../../../../lib/verify/sim/mix/excuses.ts";

const MIX = new URL("../../../../lib/verify/sim/mix/", import.meta.url);

function sourcesIn(folder: string): { path: string; text: string }[] {
  return [...Deno.readDirSync(new URL(folder, MIX))].flatMap(({ name, isDirectory }) => {
    const path = folder + name;
    if (isDirectory) return sourcesIn(`${path}/`);
    return name.endsWith(".ts") ? [{ path, text: Deno.readTextFileSync(new URL(path, MIX)) }] : [];
  });
}

const SOURCES = sourcesIn("");

function filesWith(pattern: RegExp): string[] {
  return SOURCES.filter(({ text }) => pattern.test(text)).map(({ path }) => path);
}

Deno.test("mix: a judge uses each requested effect, each exception and each blind spot", () => {
  const isUnused = (name: string) => !SOURCES.some(({ text }) => text.includes(`"${name}"`));
  const names = Object.keys({ ...REQUESTED_EFFECTS, ...EXCEPTIONS, ...BLIND_SPOTS });
  assertEquals(names.filter(isUnused), []);
});

Deno.test("mix: no judge tests for an excuse without counting it", () => {
  const pattern = /(excuse(For|Of)\w*(\([^()]*\))?|this\.excuse) [!=]== null/;
  assertMatch("if (ledger.excuseOf(job) !== null) return;", pattern);
  assertEquals(filesWith(pattern), []);
});

Deno.test("mix: only the refusals of batches replace the methods of live objects", () => {
  const pattern = /\b(\w+\.\w+)\.bind\([^]*\b\1 = /;
  assertEquals(filesWith(pattern), ["workloads/streams/producers/refusals.ts"]);
});
