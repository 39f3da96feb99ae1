/**
 * This module runs the Python tests of the release, apart from those in `frameworks`, which need
 * PostgreSQL. They run like a page, in a network of their own, because some connect to a fixed port
 * if their mocks do not fit the library.
 */

import { unescape } from "@std/html/entities";
import { join } from "@std/path";
import { canRun, runScript } from "../../integration/docs/run.ts";
import { scriptOf } from "../../integration/docs/script.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { PREVIOUS_COMMIT, sourcesOf } from "../builds.ts";
import type { Check, Outcome } from "./check.ts";
import { PYTHON_DIFFERENCES } from "./python_differences.ts";
import { type Age, librariesOf } from "./release.ts";

/** These files mostly wait for leases and timeouts, so they run beside the others. */
const WAITING_FILES = ["test_applications.py", "test_command.py", "test_pool.py"];
/** These files cannot be loaded with the new library, because they import its private names. */
const PRIVATE_FILES = ["test_silence.py", "test_terms.py"];
const TIMEOUT_MS = 3_600_000;
const TEST_CASE =
  /<testcase classname="(?:[^"]*\.)?([^"]*)" name="([^"]*)"[^>]*?(?:\/>|>([^]*?)<\/testcase>)/g;

interface Result {
  /** The file, `::`, and the function with its parameters. */
  readonly test: string;
  readonly isSkipped: boolean;
  /** The messages of its failure and of the errors of its fixtures. */
  readonly failures: readonly string[];
}

function resultsOf(junitXml: string): Result[] {
  return [...junitXml.matchAll(TEST_CASE)].map(([, module, name, body = ""]) => ({
    test: `${module}.py::${unescape(name)}`,
    isSkipped: body.includes("<skipped"),
    failures: [...body.matchAll(/<(?:failure|error) message="([^"]*)"/g)]
      .map(([, message]) => unescape(message)),
  }));
}

function judge(results: readonly Result[], files: readonly string[], age: Age): Outcome {
  const unexplained = new Set(results.filter(({ failures }) => failures.length > 0));
  const skipped = results.filter(({ isSkipped }) => isSkipped).length;
  const passed = results.length - unexplained.size - skipped;
  const notes = [`${passed} tests passed, ${unexplained.size} failed, ${skipped} skipped`];
  const problems: string[] = [];
  for (const { file, tests, symptom, reason, library = "new" } of PYTHON_DIFFERENCES) {
    if (library !== age || !files.includes(file)) continue;
    const listed = tests === "all"
      ? results.map(({ test }) => test).filter((test) => test.startsWith(`${file}::`))
      : tests.map((name) => `${file}::${name}`);
    const explained = [...unexplained].filter(({ test, failures }) =>
      listed.includes(test) && failures.every((message) => symptom.test(message))
    );
    for (const result of explained) unexplained.delete(result);
    notes.push(`expected, ${explained.length} in ${file}: ${reason}`);
    for (const name of listed) {
      if (explained.some(({ test }) => test === name)) continue;
      problems.push(`${name} no longer fails with ${symptom}`);
    }
  }
  for (const { test, failures } of unexplained) problems.push(`${test}: ${failures.join("\n")}`);
  const isPassed = problems.length === 0 && results.length > 0;
  return { state: isPassed ? "passed" : "failed", details: [...notes, ...problems] };
}

async function runSession(files: readonly string[], age: Age): Promise<Outcome> {
  const report = join(temporaryDirectory(), "report.xml");
  const flags = `-q --tb=short -p no:cacheprovider -o pythonpath=tests --junitxml='${report}'`;
  const script = scriptOf([
    "```sh",
    `cd '${await sourcesOf(PREVIOUS_COMMIT)}/python'`,
    'export TRILOG_BINARY="$(command -v trilog)"',
    "export TRILOG_TEST_ADDRESSES=127.0.0.1:9101,127.0.0.1:9102,127.0.0.1:9103",
    // Status 1 means that tests have failed, and any other that the session is incomplete.
    `python3 -m pytest ${flags} ${files.map((file) => `tests/${file}`).join(" ")} || [ $? = 1 ]`,
    "```",
  ].join("\n"));
  if (!canRun(script)) return { state: "skipped", details: [] };
  const libraries = await librariesOf(age);
  const failure = await runScript(script, { timeoutMs: TIMEOUT_MS, libraries });
  if (failure !== null) return { state: "failed", details: [failure] };
  return judge(resultsOf(Deno.readTextFileSync(report)), files, age);
}

export const python = {
  async files(age: Age): Promise<string[]> {
    const entries = [...Deno.readDirSync(join(await sourcesOf(PREVIOUS_COMMIT), "python/tests"))];
    return entries.map(({ name }) => name).filter((name) => /^test_\w+\.py$/.test(name))
      .filter((name) => age === "old" || !PRIVATE_FILES.includes(name)).sort();
  },

  checks(files: readonly string[], age: Age): Check[] {
    return [...Map.groupBy(files, (file) => WAITING_FILES.includes(file)).values()].map((group) => {
      const others = group.length > 1 ? ` and ${group.length - 1} other files` : "";
      return { name: `${group[0]}${others}, ${age} library`, run: () => runSession(group, age) };
    });
  },
};
