/** These tests check which tests CI runs or repeats, and which results it remembers. */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { ROOT } from "../../tools/harness/repository.ts";
import { allTestFiles, sumOf } from "../runner/test_files.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { EXTENDED, PLAIN_BUDGET_SECONDS } from "./extended.ts";
import { hashOf, Inputs } from "./inputs.ts";
import { Memory } from "./memory.ts";
import { partOf, PARTS } from "./parts.ts";

const importing = (path: string) => `import ${JSON.stringify(path)};`;
const running = (command: string) => `\`\`\`sh\n${command}\n\`\`\`\n`;

const TESTS = {
  "tests/broker/plain_test.ts": importing("../../tools/harness/harness.ts"),
  "tests/broker/page_test.ts": 'read("../../docs/jobs/shell.md");',
  "tests/broker/folder_test.ts": "read(`docs/jobs/${page}`);",
  "tests/broker/python_test.ts": importing("./helper.ts"),
  "tests/broker/course_test.ts": importing("../../lib/course/grader.ts"),
  "tests/broker/program_test.ts": 'run("main.ts", "sim");',
  "tests/tidy/all_test.ts": "",
  "docs/jobs/shell.md": running("trilog topic list"),
  "docs/jobs/worker.md": running("python3 -m trilog worker"),
  "docs/grading.md": running("trilog grade raft.ts"),
};
const FILES = {
  ...TESTS,
  "main.ts": importing("./lib/course/grader.ts"),
  "tools/harness/harness.ts": 'walk("docs/course");',
  "tests/broker/helper.ts": 'join(ROOT, "python/src");',
  "lib/course/grader.ts": "",
  "docs/course/raft.go": "",
  "python/src/queue.py": "",
};

function inputsOf(files: Record<string, string>): Inputs {
  const hashes = new Map(Object.entries(files).map(([path, text]) => [path, hashOf(text)]));
  return new Inputs({ hashes, read: (path) => files[path] });
}

/** Returns the short names of the tests that run again after a file is edited or added. */
function repeatedAfter(path: string): string[] {
  const [before, after] = [FILES, { ...FILES, [path]: `${FILES[path] ?? ""}\n` }].map(inputsOf);
  return Object.keys(TESTS).filter((test) => before.hashOf(test) !== after.hashOf(test))
    .map((test) => test.replace(/.*\/|(_test\.ts|\.md)$/g, ""));
}

Deno.test("every test runs again after a change that no part lists as unrelated", () => {
  for (
    const path of ["lib/base/new.ts", "deno.lock", ".ci/run", "tools/harness/harness.ts", "new/a"]
  ) {
    assertEquals(repeatedAfter(path).length, Object.keys(TESTS).length, path);
  }
});

Deno.test("after an unrelated change, only the tests that use the file run again", () => {
  assertEquals(repeatedAfter("docs/jobs/shell.md"), ["page", "folder", "all", "shell"]);
  assertEquals(repeatedAfter("docs/new.md"), ["all"]);
  assertEquals(repeatedAfter("python/pyproject.toml"), ["python", "all", "worker"]);
  assertEquals(repeatedAfter("docs/course/raft.go"), ["course", "program", "all", "grading"]);
  assertEquals(repeatedAfter("tests/broker/plain_test.ts"), ["plain", "all"]);
});

Deno.test("two tests with the same inputs are remembered separately", () => {
  const inputs = inputsOf(FILES);
  assertNotEquals(inputs.hashOf("tests/tidy/all_test.ts"), inputs.hashOf("tests/tidy/b_test.ts"));
});

Deno.test("only a complete success is remembered, and a later failure erases it", () => {
  const folder = temporaryDirectory();
  const remembered = (...batch) => {
    const results = batch.map((result) => ({ failed: [], skipped: [], reasons: [], ...result }));
    new Memory(folder, hashOf).record(results);
    return ["a", "b"].filter((test) => new Memory(folder, hashOf).hasPassed(test));
  };
  assertEquals(remembered({ path: "a", reasons: ["not installed: kcat"] }, { path: "b" }), []);
  assertEquals(remembered({ path: "a", skipped: ["x"] }, { path: "b" }), ["b"]);
  assertEquals(remembered({ path: "a" }, { path: "b", failed: ["x"] }), ["a"]);
  Deno.utimeSync(`${folder}/${hashOf("a")}`, 1, 1);
  assertEquals(remembered(), []);
});

Deno.test("every part has tests, and each page of the manual is a test of its own", () => {
  const tests = [...allTestFiles().map(({ path }) => path), "tests/stand_in/run.ts"];
  const byPart = Map.groupBy(tests, (path) => partOf(path).name);
  assertEquals(new Set(byPart.keys()), new Set(PARTS.map(({ name }) => name)));
  assertEquals(byPart.get("manual-general")!.filter((path) => /^README|pages_test/.test(path)), [
    "README.md",
  ]);
});

Deno.test("the subject of each extended test has a test in the plain run", () => {
  const paths = new Set(allTestFiles().map(({ path }) => path));
  for (const [extended, plain] of EXTENDED) {
    assert(existsSync(join(ROOT, extended)), `${extended} does not exist`);
    assert(paths.has(plain) && !EXTENDED.has(plain), `${plain} is not in the plain run`);
  }
});

Deno.test("the plain run stays within its budget of CPU time", () => {
  const plain = allTestFiles().filter(({ path }) => !EXTENDED.has(path));
  const seconds = Math.round(sumOf(plain, (file) => file.processorSeconds));
  const advice = "Make tests cheaper, or add some to tests/ci/extended.ts";
  assert(seconds <= PLAIN_BUDGET_SECONDS, `The plain run takes ${seconds} s. ${advice}.`);
});
