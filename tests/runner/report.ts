/** This module writes the summary of a run: the slowest files, the skipped tests and the failures. */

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

function skippedIn({ path, skipped, reasons }: FileResult): string[] {
  if (skipped.length === 0 && reasons.length === 0) return [];
  const reason = reasons.join("; ") || "the file gives no reason (see tests/runner/skipping.ts)";
  const names = skipped.length > 0 ? skipped : ["(the parts of its tests that need this)"];
  return [`${path}: ${reason}`, ...names.map((name) => `  ${name}`)];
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
    ...section("Skipped:", results.flatMap(skippedIn)),
    ...section("The errors begin with:", errors.slice(0, MAX_ERROR_LINES)),
    ...section("Failed:", failures),
    "",
    `${passed} passed, ${failures.length} failed, ${skipped} skipped in ${Math.round(seconds)} s`,
  ].join("\n");
}
