/** This module runs one batch of test files in a workspace of its own, and reads its results. */

import { existsSync } from "@std/fs";
import { getPriority, setPriority } from "node:os";
import { join } from "@std/path";
import { type Duration } from "./durations.ts";
import { ROOT } from "../../tools/harness/repository.ts";
import { END_OF_FILE, type FileRecord } from "./recorder.ts";
import { Workspace } from "../../tools/harness/workspace.ts";
import { urlOfTest } from "./manual_pages.ts";

export interface FileResult {
  readonly path: string;
  readonly passed: number;
  /** The names of the tests that failed. */
  readonly failed: readonly string[];
  /** If a test failed, this is what Deno printed about the errors of the whole batch. */
  readonly errors: string;
  /** The names of the tests that were skipped. */
  readonly skipped: readonly string[];
  readonly reasons: readonly string[];
  /** This is null if the process ended before the file did. */
  readonly duration: Duration | null;
}

export interface BatchResult {
  readonly files: readonly FileResult[];
  readonly output: string;
}

/** A file that the process of its batch did not reach counts as failed. */
export function passedCompletely({ failed, skipped, reasons }: FileResult): boolean {
  return failed.length + skipped.length + reasons.length === 0;
}

/**
 * Tests allocate much and keep little. A larger heap saves them a fifth of their processor time, and
 * the collector's helper threads only cost time on busy cores. Child processes do not inherit this.
 */
export const V8_FLAGS =
  "--v8-flags=--min-semi-space-size=16,--initial-old-space-size=256,--single-threaded-gc";

/** Background batches are long, and reach a gibibyte anyway. Starting there saves another tenth. */
const BACKGROUND_V8_FLAGS = "--v8-flags=--min-semi-space-size=64,--max-semi-space-size=64," +
  "--initial-old-space-size=1024,--single-threaded-gc";

/** A thread at this niceness gets a thirtieth of the usual share, so it hardly delays a server. */
const BACKGROUND_NICENESS = 15;

const END_LINE = new RegExp(`^${END_OF_FILE}.* \\.\\.\\. ok .*\\n`, "gm");

const ERRORS = /^ ERRORS $(.*)^ FAILURES $/ms;

/** Deno prints this between the name of a long test and its outcome. */
export const SLOW_NOTICE = /(?<=^| \.\.\.)'.*' has been running for over \(\w+\)\n/gm;

function moduleOf(paths: readonly string[], recordsPath: string): string {
  const url = (path: string) => JSON.stringify(urlOfTest(path));
  const loaders = paths.map((path) => `${JSON.stringify(path)}: () => import(${url(path)})`);
  return `import { declareFiles } from ${url("tests/runner/recorder.ts")};\n` +
    `await declareFiles({ ${loaders.join(",\n")} }, ${JSON.stringify(recordsPath)});\n`;
}

/** Finds lines such as `a log is replayed ... ok (2ms)`. Those of steps are indented. */
function testsWith(outcome: string, output: string): string[] {
  const line = new RegExp(`^(\\S.*) \\.\\.\\. ${outcome} (?:\\(.*\\) )?\\(\\w*[\\dµm]s\\)$`, "gm");
  return [...output.matchAll(line)].map(([, name]) => name);
}

function resultsOf(
  paths: readonly string[],
  output: string,
  records: readonly FileRecord[],
  success: boolean,
): FileResult[] {
  const parts = output.split(END_LINE);
  const errors = success ? "" : ERRORS.exec(parts.at(-1)!)?.[1] ?? "";
  const results = paths.map((path, at): FileResult => {
    const [part, record] = [parts[at] ?? "", records.find((record) => record.path === path)];
    const unfinished = record === undefined ? ["the process ended before this file did"] : [];
    return {
      path,
      passed: testsWith("ok", part).length,
      failed: [...testsWith("FAILED", part), ...unfinished],
      errors,
      skipped: testsWith("ignored", part),
      reasons: record?.reasons ?? [],
      duration: record ?? null,
    };
  });
  // A test may print the lines of another run of tests, which are not its own failures.
  if (success && records.length === paths.length) {
    return results.map((result) => ({ ...result, failed: [] }));
  }
  if (results.some(({ failed }) => failed.length > 0)) return results;
  return results.with(-1, { ...results.at(-1)!, failed: ["the process failed after its tests"] });
}

export async function runBatch(
  paths: readonly string[],
  isBackground = false,
): Promise<BatchResult> {
  const workspace = new Workspace();
  const [module, recordsPath] = ["batch_test.js", "records"].map((name) =>
    join(workspace.path, name)
  );
  Deno.writeTextFileSync(module, moduleOf(paths, recordsPath));
  const v8Flags = isBackground ? BACKGROUND_V8_FLAGS : V8_FLAGS;
  const child = new Deno.Command(Deno.execPath(), {
    args: ["test", "-A", "--no-check", v8Flags, "--config", join(ROOT, "deno.json"), module],
    cwd: ROOT,
    env: { NO_COLOR: "1", ...workspace.env },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  if (isBackground) setPriority(child.pid, Math.max(getPriority(), BACKGROUND_NICENESS));
  const streams = Promise.all([child.stdout.text(), child.stderr.text()]);
  const { success } = await child.status;
  const lines = existsSync(recordsPath) ? Deno.readTextFileSync(recordsPath).split("\n") : [];
  // A process that a test has left behind would keep the streams open.
  workspace[Symbol.dispose]();
  const [printed, stderr] = await streams;
  const stdout = printed.replace(SLOW_NOTICE, "");
  const records = lines.filter((line) => line !== "").map((line) => JSON.parse(line));
  // Deno's own first and last lines name the generated module and count the empty tests.
  const output = stdout.replace(/^running \d+ tests? from .*batch_test\.js\n/m, "")
    .replace(/\n(ok|FAILED) \| \d+ passed.*\n+$/, "");
  let at = 0;
  const heading = () => at < paths.length ? `== ${paths[at++]}\n` : "";
  return {
    files: resultsOf(paths, stdout, records, success),
    output: heading() + output.replace(END_LINE, heading) + stderr,
  };
}
