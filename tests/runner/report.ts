/** This module writes the summary of a run: the slowest files, the skipped tests and the failures. */

import { counted } from "../../lib/base/text/units.ts";
import type { FileResult } from "./batch.ts";
import { sumOf } from "./test_files.ts";

const SLOWEST_COUNT = 10;
/** The summary repeats the errors, because CI may keep only the end of a long output. */
const MAX_ERROR_LINES = 80;

function section(title: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ["", title, ...lines.map((line) => `  ${line}`)];
}

function slowest(results: readonly FileResult[]): string[] {
  const column = (seconds: number) => `${seconds.toFixed(1).padStart(6)} s`;
  return results.flatMap(({ path, duration }) => duration === null ? [] : [{ ...duration, path }])
    .sort((left, right) => right.wallSeconds - left.wallSeconds).slice(0, SLOWEST_COUNT)
    .map((file) => `${column(file.wallSeconds)} ${column(file.processorSeconds)}  ${file.path}`);
}

/** Returns one line for each kind of reason. A file with reasons of two kinds counts for both. */
function skippedByKind(results: readonly FileResult[]): string[] {
  const reasons = results.flatMap((file) => {
    const isUnexplained = file.skipped.length > 0 && file.reasons.length === 0;
    return (isUnexplained ? [`no reason given: ${file.path}`] : file.reasons).map((reason) => {
      const [kind, detail] = reason.split(/: (.*)/s);
      return { file, kind, detail };
    });
  });
  return [...Map.groupBy(reasons, ({ kind }) => kind)].map(([kind, group]) => {
    const details = [...new Set(group.flatMap(({ detail }) => detail ?? []))].sort().join(", ");
    const extent = extentOf([...new Set(group.map(({ file }) => file))]);
    return `${kind} (${extent})${details && `: ${details}`}`;
  });
}

function extentOf(files: readonly FileResult[]): string {
  const tests = sumOf(files, ({ skipped }) => skipped.length);
  const partial = files.filter(({ skipped }) => skipped.length === 0).length;
  return [
    ...tests > 0 ? [counted(tests, "test")] : [],
    ...partial > 0 ? [`parts of ${counted(partial, "file")}`] : [],
  ].join(" and ");
}

/** The last line has the form `12 passed, 0 failed, 1 skipped in 5 s`, which .ci/run reads. */
export function summaryOf(results: readonly FileResult[], seconds: number): string {
  const failures = results.flatMap(({ path, failed }) => failed.map((name) => `${path}: ${name}`));
  const errors = [...new Set(results.map((result) => result.errors))]
    .flatMap((text) => text.split("\n")).filter((line) => line !== "");
  const passed = sumOf(results, (result) => result.passed);
  const skipped = sumOf(results, (result) => result.skipped.length);
  return [
    ...section("The slowest files, with wall time and processor time:", slowest(results)),
    ...section("Skipped:", skippedByKind(results)),
    ...section("The errors begin with:", errors.slice(0, MAX_ERROR_LINES)),
    ...section("Failed:", failures),
    "",
    `${passed} passed, ${failures.length} failed, ${skipped} skipped in ${Math.round(seconds)} s`,
  ].join("\n");
}
