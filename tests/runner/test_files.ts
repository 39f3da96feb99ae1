/** This module lists the test files, each with its kind and its expected duration. */

import { existsSync, walkSync } from "@std/fs";
import { basename, dirname, join } from "@std/path";
import { COMMITTED_DURATIONS, type Duration, type Durations, readDurations } from "./durations.ts";
import { repositoryPath, ROOT } from "../../tools/harness/repository.ts";
import { importsOf } from "../tidy/imports.ts";
import { MAIN_TESTS } from "./main_tests.ts";
import { moduleOfTest, PAGES_TEST, pagesWithSteps } from "./manual_pages.ts";

/** tests/README.md describes the kinds. */
export const KINDS = ["fast", "slow", "promises", "processes"] as const;
export type Kind = typeof KINDS[number];

/** A file that is not among the main tests is slow if it reaches either of these. */
const SLOW: Duration = { wallSeconds: 8, processorSeconds: 3 };

/**
 * The processor time of the fast files, apart from the main tests. When new tests exceed it, the
 * longest of these files become slow, so that `deno task test` does not grow with the project.
 */
export const FAST_BUDGET_SECONDS = 30;

/** The durations that are assumed for files that have not been measured. */
const UNMEASURED_FAST: Duration = { wallSeconds: 1, processorSeconds: 1 };
const UNMEASURED_SLOW: Duration = { wallSeconds: 30, processorSeconds: 20 };

export interface TestFile extends Duration {
  /** The path of the file, or of a page of the manual, relative to the repository. */
  readonly path: string;
  readonly kind: Kind;
  /** Whether the file runs on virtual time, so that it can use whatever processor time is left. */
  readonly isBackground: boolean;
}

/** The slow files of these folders run on virtual time, unless their text shows otherwise. */
const VIRTUAL_FOLDERS =
  /^tests\/(apps|broker|cli\/backup|client|consensus|coordinator|crashpoints|gateways|manager|monitor|partition|protocol|scenarios|server|verify)\//;
const REAL_TIME =
  /real_time\.ts|programs\.ts|Deno\.Command|\bREAL\b|systemClock|setTimeout|performance\.now/;

/** Real sockets have real timeouts, also if a helper in the test's folder opens them. */
const REAL_SOCKETS = /harness\/ports\.ts|\btcpSockets\b/;

function usesVirtualTime(path: string): boolean {
  if (!VIRTUAL_FOLDERS.test(path)) return false;
  const read = (file: string) => Deno.readTextFileSync(join(ROOT, file));
  const text = read(path);
  // An import may also be the text of a program that the test writes.
  const helpers = importsOf({ path, text }).filter((file) =>
    dirname(file) === dirname(path) && existsSync(join(ROOT, file))
  ).map(
    read,
  );
  return !REAL_TIME.test(text) && ![text, ...helpers].some((one) => REAL_SOCKETS.test(one));
}

function kindByFolder(path: string): Kind | null {
  if (path.startsWith("tests/promises/")) return "promises";
  return /^tests\/(chaos|e2e|integration|releases)\//.test(moduleOfTest(path)) ? "processes" : null;
}

/** A file that has moved keeps its duration, if no other file without a successor had its name. */
function durationBeforeMove(path: string, orphans: Durations): Duration | undefined {
  const namesakes = [...orphans].filter(([other]) => basename(other) === basename(path));
  return namesakes.length === 1 ? namesakes[0][1] : undefined;
}

export function classify(
  paths: readonly string[],
  durations: Durations,
  isVirtual = (_path: string) => false,
): TestFile[] {
  const present = new Set(paths);
  const orphans = new Map([...durations].filter(([path]) => !present.has(path)));
  const files = paths.map((path) => {
    const isLong = kindByFolder(path) !== null || path.endsWith("_slow_test.ts");
    const assumed = isLong ? UNMEASURED_SLOW : UNMEASURED_FAST;
    return { path, ...durations.get(path) ?? durationBeforeMove(path, orphans) ?? assumed };
  });
  const candidates = files.filter(({ path, wallSeconds, processorSeconds }) =>
    kindByFolder(path) === null && !MAIN_TESTS.has(path) && wallSeconds < SLOW.wallSeconds &&
    processorSeconds < SLOW.processorSeconds
  ).sort((left, right) => left.processorSeconds - right.processorSeconds);
  let seconds = 0;
  const fast = new Set(
    candidates.filter((file) => (seconds += file.processorSeconds) <= FAST_BUDGET_SECONDS),
  );
  return files.map((file) => {
    const isFast = MAIN_TESTS.has(file.path) || fast.has(file);
    const kind = kindByFolder(file.path) ?? (isFast ? "fast" : "slow");
    return { ...file, kind, isBackground: kind === "slow" && isVirtual(file.path) };
  });
}

export function allTestFiles(): TestFile[] {
  const options = { match: [/_test\.ts$/], skip: [/node_modules/], includeDirs: false };
  const paths = [...walkSync(join(ROOT, "tests"), options)].map(({ path }) => repositoryPath(path))
    .flatMap((path) => path === PAGES_TEST ? pagesWithSteps() : [path]);
  return classify(paths.sort(), readDurations(COMMITTED_DURATIONS), usesVirtualTime);
}

export function hasSweep(path: string): boolean {
  return Deno.readTextFileSync(join(ROOT, path)).includes('/sweeps.ts"');
}

export function startsServers({ kind }: TestFile): boolean {
  return kind === "promises" || kind === "processes";
}

export function sumOf<Item>(items: readonly Item[], value: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + value(item), 0);
}
