/**
 * This module chooses the tests for a change. Almost every test imports lib/base or a whole
 * cluster, so it fills a time budget and prefers the tests that are near the change and quick.
 */

import { dirname, join } from "node:path/posix";
import { importsOf, type SourceFile } from "../tidy/imports.ts";
import { secondsOf } from "./plan.ts";
import { startsServers, type TestFile } from "./test_files.ts";

/** The entry points that tests import by the name of the package. */
const PACKAGE_IMPORTS: Readonly<Record<string, string>> = {
  "trilog/client": "lib/client/mod.ts",
  "trilog/raft": "lib/apps/library/mod.ts",
  "trilog/raft/testing": "lib/verify/machines/mod.ts",
};

/** A change of these files can affect every test. */
const CONFIGURATION = ["deno.json", "deno.lock"];
const CONFIGURATION_DISTANCE = 4;

export function importedBy(source: SourceFile): string[] {
  const byName = Object.keys(PACKAGE_IMPORTS).filter((name) => source.text.includes(`"${name}"`));
  return [...importsOf(source), ...byName.map((name) => PACKAGE_IMPORTS[name])];
}

/** Returns what the strings of a module would name as paths, from the root or from its folder. */
export function pathsNamedBy({ path, text }: SourceFile): string[] {
  return [...text.matchAll(/["`}]([./]*\w[\w./-]*)(?=["`]|\$\{)/g)]
    .flatMap(([, name]) => [join(".", name), join(dirname(path), name)])
    .map((named) => named.replace(/\/$/, ""));
}

/**
 * Returns whether a module of the tests has a string that is the path of a changed file, as the
 * mutants and the tests of the manual do. In a module that reads files, a folder counts too.
 */
function namesAny({ path, text }: SourceFile, changed: readonly string[]): boolean {
  if (!path.startsWith("tests/")) return false;
  const readsFiles = /\b(walkSync|readDirSync|readTextFileSync)\(/.test(text);
  return pathsNamedBy({ path, text })
    .some((named) =>
      changed.some((file) => file === named || (readsFiles && file.startsWith(`${named}/`)))
    );
}

/** Returns the number of imports that lead from each affected module to a changed file. */
export function distancesFrom(
  changed: readonly string[],
  sources: readonly SourceFile[],
): Map<string, number> {
  const importers = new Map<string, string[]>();
  for (const source of sources) {
    for (const target of importedBy(source)) importers.getOrInsert(target, []).push(source.path);
  }
  const distances = new Map(changed.map((path) => [path, 0]));
  for (const source of sources) {
    if (namesAny(source, changed)) distances.getOrInsert(source.path, 1);
  }
  // A map visits the entries that are added during the loop, which makes this a breadth-first search.
  for (const [path, distance] of distances) {
    for (const importer of importers.get(path) ?? []) distances.getOrInsert(importer, distance + 1);
  }
  if (changed.some((path) => CONFIGURATION.includes(path))) {
    for (const { path } of sources) distances.getOrInsert(path, CONFIGURATION_DISTANCE);
  }
  return distances;
}

/** Returns whether a test is in the folder that mirrors that of a changed file, or has its name. */
function mirrorsAny(test: string, changed: readonly string[]): boolean {
  const folder = dirname(test).split("/").at(-1)!;
  return changed.some((path) => path.split("/").slice(1, -1).includes(folder));
}

export interface Choice {
  readonly chosen: readonly TestFile[];
  /** The affected files that do not fit into the budget, with the most relevant first. */
  readonly omitted: readonly TestFile[];
}

/**
 * Each further import halves the priority of a test, and so does twice the duration. Tests that
 * start servers need a build, so they are chosen only if they have changed themselves.
 */
export function chooseTests(
  files: readonly TestFile[],
  distances: ReadonlyMap<string, number>,
  budgetSeconds: number,
): Choice {
  const changed = [...distances.keys()].filter((path) => distances.get(path) === 0);
  const rankOf = (file: TestFile) => {
    const distance = distances.get(file.path)!;
    if (distance === 0) return 0;
    const steps = mirrorsAny(file.path, changed) ? Math.min(distance, 2) - 1 : distance;
    return secondsOf([file]) * 2 ** steps;
  };
  const affected = files.filter(({ path }) => distances.has(path))
    .map((file) => ({ file, rank: rankOf(file) })).sort((left, right) => left.rank - right.rank);
  const [chosen, omitted]: TestFile[][] = [[], []];
  for (const { file, rank } of affected) {
    const fits = secondsOf([...chosen, file]) <= budgetSeconds;
    (fits && (rank === 0 || !startsServers(file)) ? chosen : omitted).push(file);
  }
  return { chosen, omitted };
}
