/** The folder `interface` holds the recorded interface of the last release, as sets of lines. */

import { join } from "@std/path";

export type RecordKind = "surface" | "outcomes" | "types";

export function readRecord(kind: RecordKind, folder = "interface"): string[] {
  return Deno.readTextFileSync(pathOf(kind, folder)).trimEnd().split("\n");
}

export function writeRecord(kind: RecordKind, lines: Iterable<string>): void {
  Deno.writeTextFileSync(pathOf(kind), [...new Set(lines)].map((line) => `${line}\n`).join(""));
}

function pathOf(kind: RecordKind, folder = "interface"): string {
  return join(import.meta.dirname!, folder, `${kind}.txt`);
}
