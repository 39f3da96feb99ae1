/** The folder `interface` holds the recorded interface of the previous release, as sets of lines. */

import { join } from "@std/path";

export type RecordKind = "surface" | "outcomes" | "types";

export function readRecord(kind: RecordKind): string[] {
  return Deno.readTextFileSync(pathOf(kind)).trimEnd().split("\n");
}

export function writeRecord(kind: RecordKind, lines: Iterable<string>): void {
  Deno.writeTextFileSync(pathOf(kind), [...new Set(lines)].map((line) => `${line}\n`).join(""));
}

function pathOf(kind: RecordKind): string {
  return join(import.meta.dirname!, "interface", `${kind}.txt`);
}
