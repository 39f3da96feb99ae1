/**
 * This module reads and writes the recorded interfaces of the releases. A record is a set of lines,
 * most of which the next release has too. The file `COMMIT/KIND.diff` therefore lists only the lines
 * that a release has removed (`-`) and added (`+`) since its predecessor in `RELEASES`.
 */

import { dirname, join } from "@std/path";
import { LEVEL_4_RELEASE, RELEASES } from "./builds.ts";

export type RecordKind = "surface" | "outcomes" | "types";

/** Returns the releases that have a record of a kind, oldest first. */
export function releasesWith(kind: RecordKind): readonly string[] {
  return kind === "types" ? RELEASES.slice(RELEASES.indexOf(LEVEL_4_RELEASE)) : RELEASES;
}

/** Returns all lines of a record, in the order in which the releases have added them. */
export function readRecord(release: string, kind: RecordKind): string[] {
  const releases = releasesWith(kind);
  if (!releases.includes(release)) {
    throw new Error(`Cannot read the ${kind} of ${release}: it has no such record`);
  }
  const lines = new Set<string>();
  for (const each of releases.slice(0, releases.indexOf(release) + 1)) {
    applyDifferences(lines, pathOf(each, kind));
  }
  return [...lines];
}

/** Records the last release, or a new one that follows it. */
export function writeRecord(release: string, kind: RecordKind, lines: Iterable<string>): void {
  const releases = releasesWith(kind);
  if (RELEASES.slice(0, -1).some((earlier) => earlier === release)) {
    throw new Error(`Cannot record the ${kind} of ${release}: later records depend on it`);
  }
  const predecessor = releases.findLast((other) => other !== release)!;
  const [before, after] = [new Set(readRecord(predecessor, kind)), new Set(lines)];
  const removed = [...before.difference(after)].map((line) => `-${line}\n`);
  const added = [...after.difference(before)].map((line) => `+${line}\n`);
  const path = pathOf(release, kind);
  Deno.mkdirSync(dirname(path), { recursive: true });
  Deno.writeTextFileSync(path, [...removed, ...added].join(""));
}

function applyDifferences(lines: Set<string>, path: string): void {
  for (const change of Deno.readTextFileSync(path).split("\n").filter(Boolean)) {
    const [sign, line] = [change[0], change.slice(1)];
    if (sign === "+" && !lines.has(line)) lines.add(line);
    else if (sign === "-" && lines.has(line)) lines.delete(line);
    else throw new Error(`Cannot read ${path}: "${change}" does not fit the preceding release`);
  }
}

function pathOf(release: string, kind: RecordKind): string {
  return join(import.meta.dirname!, release, `${kind}.diff`);
}
