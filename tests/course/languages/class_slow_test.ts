/**
 * These tests grade a class in three languages, and a sample of the mistakes. `suite.ts` runs all
 * scenarios and all mistakes.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { execute, findGo } from "../../../tools/harness/programs.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { solution as typeScriptSolution } from "../grade/solution.ts";
import { checkMistake, failuresOf, findPython, gradeFiles } from "./grading.ts";
import { MISTAKES, solution } from "./mistakes.ts";

const ignore = findGo() === null || findPython() === null;

Deno.test("a class in three languages gets one table", { ignore }, async () => {
  const { byName, csv } = await gradeFiles({
    "ann.go": solution("go"),
    "bob/raft.py": solution("python"),
    "eve.ts": typeScriptSolution(),
  }, { only: ["re-election", "a conflicting suffix", "persistence 1"] });
  assertEquals(Object.values(byName).map(({ language }) => language), [
    "go",
    "python",
    "typescript",
  ]);
  assertEquals(csv.trim().split("\r\n").slice(1), [
    "ann,1,1,3,1,,3",
    "bob,1,1,3,1,,3",
    "eve,1,1,3,1,,3",
  ]);
});

Deno.test("both languages install snapshots, and only Python has leases", { ignore }, async () => {
  const files = { "ann.go": solution("go"), "bob.py": solution("python") };
  const only = ["a vote after a snapshot", "snapshots: crash", "leases: a leader reads alone"];
  const { byName } = await gradeFiles(files, { only });
  assertEquals(Object.values(byName).map(failuresOf), [
    ["leases: a leader reads alone: the assignment leases cannot be solved in Go"],
    [],
  ]);
});

Deno.test("every mistake changes the solutions, and each language has ten", () => {
  for (const language of ["go", "python"] as const) {
    const changes = MISTAKES.map((mistake) => mistake[language]).filter((one) => one !== undefined);
    assert(new Set(changes.map((change) => solution(language, change))).size >= 10);
  }
});

for (const language of ["go", "python"] as const) {
  for (const name of ["counts_votes_of_old_terms", "vote_not_persisted"]) {
    Deno.test(`${name} in ${language} loses a point for its rule`, { ignore }, async () => {
      await checkMistake(language, name);
    });
  }
}

Deno.test("without a recent Go or Python, the grader says what to install", async () => {
  const [cwd, bin] = [temporaryDirectory(), temporaryDirectory()];
  Deno.mkdirSync(join(cwd, "class"));
  Deno.writeTextFileSync(join(cwd, "class/ann.go"), solution("go"));
  Deno.writeTextFileSync(join(cwd, "class/bob.py"), solution("python"));
  const main = join(import.meta.dirname!, "../../../main.ts");
  const command = [
    Deno.execPath(),
    "run",
    "-A",
    "--no-check",
    main,
    "grade",
    "class",
    "--unsandboxed",
  ];
  const missing = await execute(command, { cwd, env: { PATH: bin } });
  assertEquals(missing.code, 1);
  assertMatch(missing.stdout, /^ann: not graded: go is not on the PATH; install Go 1.27 or later/m);
  assertMatch(missing.stdout, /^bob: not graded: python3 is not on the PATH; install Python 3.15/m);
  for (const [name, output] of [["go", "go1.19.8"], ["python3", '[3, 9, "python3"]']]) {
    Deno.writeTextFileSync(join(bin, name), `#!/bin/sh\necho '${output}'\n`, { mode: 0o755 });
  }
  const old = await execute(command, { cwd, env: { PATH: bin } });
  assertMatch(old.stdout, /^ann: not graded: go1.19.8 is too old; install Go 1.27/m);
  assertMatch(old.stdout, /^bob: not graded: Python 3.9 is too old; install Python 3.15/m);
});
