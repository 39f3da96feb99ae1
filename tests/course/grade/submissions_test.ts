/** These tests check how the grader finds submissions. */

import { assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { dirname, join } from "@std/path";
import { zipSync } from "fflate";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { installedDeno } from "../../../lib/course/grade/deno_runtime.ts";
import { defaultOut } from "../../../lib/course/grade/grading.ts";
import { inspect, modulesAmong } from "../../../lib/course/grade/inspection.ts";
import { selectScenarios, selectSubmissions } from "../../../lib/course/grade/selection.ts";
import {
  ambiguityOf,
  copySubmission,
  submissionsIn,
} from "../../../lib/course/grade/submissions.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";

function folderWith(files: Record<string, string | Uint8Array>): string {
  const folder = temporaryDirectory();
  for (const [path, content] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(folder, path)), { recursive: true });
    Deno.writeFileSync(join(folder, path), typeof content === "string" ? utf8(content) : content);
  }
  return folder;
}

const zipOf = (...paths: string[]) =>
  zipSync(Object.fromEntries(paths.map((at) => [at, utf8(at)])));

Deno.test("a file in place of a folder is refused with the command that grades it", () => {
  assertThrows(() => submissionsIn(import.meta.filename!), TrilogError, "`trilog grade .`");
});

Deno.test("every student has a module to grade or a reason, and nothing else is a submission", () => {
  const folder = folderWith({
    ...{ "ann/raft.ts": "", "ann/old/raft.ts": "", "bob/src/raft.ts": "", "cyd/Raft.ts": "" },
    ...{ "dev/raft.js": "", "fay.ts": "", "fay.pdf": "", "gus.zip": "no archive" },
    "eve.zip": zipOf("hw/raft.ts", "__MACOSX/hw/._raft.ts", "hw/node_modules/a/raft.js"),
    "fox.zip": zipOf("hw/raft.ts", "hw/raft.js", "hw/old/raft.ts"),
    "hal/upload.zip": zipOf("hw\\raft.ts"),
    ...{ "ida/a/raft.ts": "", "ida/b/raft.ts": "", "jon/notes.txt": "" },
    ...{ ".git/raft.ts": "", "__MACOSX/ann/raft.ts": "", "README.md": "", "out/index.html": "" },
    ...{ "roster.csv": "", "grade.sh": "", "marks.json": "", "Makefile": "" },
    ...{ "earlier/gradescope/ann.json": "", "earlier/runs/a.html": "" },
  });
  const rows = submissionsIn(folder, join(folder, "out")).map((one) =>
    `${one.name}: ${one.problem ?? ambiguityOf(one, "raft") ?? one.entries.raft[0]}`
  );
  assertEquals(rows, [
    "ann: raft.ts",
    "bob: src/raft.ts",
    "cyd: Raft.ts",
    "dev: raft.js",
    "eve: hw/raft.ts",
    "fay.pdf: the submission is not a folder, a zip or tar archive, or a source file that the grader can run",
    "fay: raft.ts",
    "fox: hw/raft.ts",
    "gus: the zip file is damaged or encrypted: invalid zip data",
    "hal: hw/raft.ts",
    "ida: it is unclear which of a/raft.ts and b/raft.ts is the solution; keep only one",
    "jon: it contains no raft.ts, raft.go, raft.py or kv.ts, but only notes.txt",
  ]);
});

const RAFT = "export function make() {}\n";

function rowsOf(files: Record<string, string | Uint8Array>, starters: string[] = []): string[] {
  return submissionsIn(folderWith(files), null, starters).map((one) => {
    const copy = join(temporaryDirectory(), "copy");
    const outcome = copySubmission(one, copy) ?? ambiguityOf(one, "raft") ?? one.entries.raft;
    return [`${one.name}: ${outcome}`, ...one.ignored].join(", not ");
  });
}

Deno.test("a flat export has one submission for each student, with the original file names", () => {
  const folder = folderWith({
    "doe_11_901_raft.ts": "replaced",
    "doe_LATE_11_907_raft-1.ts": `import "./part-1.ts"; ${RAFT}`,
    ...{ "doe_11_902_codec-2.ts": "", "doe_11_903_part-1.ts": "", "doe_11_904_trilog.d.ts": "" },
    ...{ "roe_12_905_mine.ts": RAFT, "roe_12_906_report.pdf": "" },
    ...{ "lab_1_2027_ann.ts": RAFT, "lab_1_2027_bob.ts": RAFT },
  });
  const found = submissionsIn(folder);
  assertEquals(found.map(({ name, files }) => [name, ...files().map(({ path }) => path).sort()]), [
    ["doe_11", "codec.ts", "part-1.ts", "raft.ts", "trilog.d.ts"],
    ["lab_1_2027_ann", "raft.ts"],
    ["lab_1_2027_bob", "raft.ts"],
    ["roe_12_905_mine", "raft.ts", "report.pdf"],
  ]);
  const copy = join(temporaryDirectory(), "copy");
  assertEquals(copySubmission(selectSubmissions(found, ["doe_11_901_raft"])[0], copy), null);
  assertMatch(Deno.readTextFileSync(join(copy, "raft.ts")), /^import/);
});

Deno.test("a class whose file names only resemble an export keeps a row for each student", () => {
  const rows = rowsOf({
    ...{ "lab_2_1001_ann.ts": RAFT, "lab_2_1002_bob.ts": "export function mkae() {}" },
    ...{ "lab_3_1001_ann.zip": "", "lab_3_1002_bob.zip": "" },
    ...{ "roe_12_905_mine.ts": `import "./codec.ts"; ${RAFT}`, "roe_12_906_codec.ts": "" },
  });
  assertEquals(rows.map((row) => row.split(":")[0]), [
    ...["lab_2_1001_ann", "lab_2_1002_bob", "lab_3_1001_ann", "lab_3_1002_bob", "roe_12"],
  ]);
});

Deno.test("a Raft is recognised by its content where its name does not tell", () => {
  const files = { "ann/raft (1).ts": RAFT, "bob/a.ts": RAFT, "bob/b.ts": RAFT, "cyd.ts": RAFT };
  assertEquals(rowsOf({ ...files, "plot.js": "// make sure" }), [
    "ann: raft.ts",
    "bob: it is unclear which of a.ts and b.ts is the solution; keep only one",
    "cyd: raft.ts",
    "plot: the file is no Raft, because it does not define the function make",
  ]);
});

Deno.test("a loose .ts file without a Raft is graded, so that its cells hold zeros", () => {
  assertEquals(rowsOf({ "bob.ts": "// to do" }), ["bob: raft.ts"]);
});

Deno.test("an untouched starter yields to another solution, and an ignored one is named", () => {
  const starter = `// to do\n${RAFT}`;
  const rows = rowsOf({
    ...{ "ann/raft.ts": `\uFEFF${starter.replaceAll("\n", "\r\n")}`, "ann/raft.py": "" },
    ...{ "bob/raft.ts": starter, "bob/src/raft.ts": RAFT, "cyd/raft.ts": starter },
    ...{ "dev/raft.ts": RAFT, "dev/raft.py": "", "dev/raft (1).ts": RAFT },
  }, [starter]);
  assertEquals(rows, [
    "ann: raft.py",
    "bob: src/raft.ts",
    "cyd: raft.ts",
    "dev: raft.ts, not raft.py, not raft (1).ts",
  ]);
});

Deno.test("a copy of a solution is named, unlike a module that the solution needs", () => {
  const rows = rowsOf({
    ...{ "ann/raft.ts": RAFT, "ann/raft_final.ts": RAFT, "ann/raft2.ts": RAFT },
    ...{ "bob/raft.ts": 'export { make } from "./raft_core.ts";', "bob/raft_core.ts": RAFT },
    ...{ "cyd/raft.go": "", "cyd/raft_make.go": "func Make() {}" },
  });
  assertEquals(rows.map((row) => row.split(", not ").sort()), [
    ["ann: raft.ts", "raft2.ts", "raft_final.ts"],
    ["bob: raft.ts"],
    ["cyd: raft.go"],
  ]);
});

Deno.test("an archive among a student's files is graded or named, and replaces no work", () => {
  const [starter, lab] = ["// to do", zipOf("lab/raft.ts")];
  const rows = rowsOf({
    ...{ "ann/raft (1).ts": RAFT, "ann/backup.zip": lab },
    ...{ "bob/raft.ts": starter, "bob/lab.zip": lab },
    ...{ "cyd/lab.zip": lab, "cyd/logs.zip": zipOf("run.log") },
    ...{ "dev/raft.ts": RAFT, "dev/final.tgz": "damaged" },
    ...{ "eve/a.zip": lab, "eve/b.zip": lab },
    ...{ "fay/raft.ts": starter, "fay/logs.zip": zipOf("run.log") },
  }, [starter]);
  assertEquals(rows, [
    "ann: raft.ts, not backup.zip",
    "bob: lab/raft.ts",
    "cyd: lab/raft.ts",
    "dev: raft.ts, not final.tgz",
    "eve: it is unclear which of a.zip and b.zip is the solution; keep only one",
    "fay: raft.ts",
  ]);
});

Deno.test("the search reads each of a student's archives once, and the copy only the chosen one", () => {
  const reads: string[] = [];
  const files = Object.entries({ "lab.zip": zipOf("raft.ts"), "logs.zip": zipOf("run.log") })
    .map(([path, data]) => ({ path, bytes: data.length, read: () => (reads.push(path), data) }));
  const submission = inspect("ann", "ann", [], () => modulesAmong(files, []));
  assertEquals(reads.splice(0), ["lab.zip", "logs.zip"]);
  assertEquals(copySubmission(submission, join(temporaryDirectory(), "copy")), null);
  assertEquals(reads, ["lab.zip"]);
});

Deno.test("an archive that replaces the starter beside it causes no warning", () => {
  for (const archive of ["lab.zip", "upload/lab.zip"]) {
    const folder = folderWith({ "raft.ts": RAFT, [archive]: zipOf("lab/raft.ts") });
    const warnings: string[] = [];
    const [only] = submissionsIn(folder, null, [RAFT], (line) => warnings.push(line));
    assertEquals([only.entries.raft, warnings], [["lab/raft.ts"], []]);
  }
});

Deno.test("the zip file of a whole class is refused with the advice to unpack it", () => {
  const path = join(folderWith({ "class.zip": zipOf("ann/raft.ts") }), "class.zip");
  assertThrows(() => submissionsIn(path), TrilogError, "unpack it first");
});

Deno.test("regrades and repeated runs of different students have different folders", () => {
  const flags = [{}, { submission: ["a"] }, { submission: ["b"] }, {
    submission: ["a"],
    only: ["x"],
  }];
  assertEquals(flags.map(defaultOut), [
    "grades",
    "grades/regraded/a",
    "grades/regraded/b",
    "grades/repeat/a",
  ]);
});

Deno.test("a zip file is unpacked only inside its copy, and only within the size limit", () => {
  const folder = folderWith({
    "ann.zip": zipOf("raft.ts", "../outside.ts", "a/../../outside.ts"),
    "bob.zip": zipSync({ "raft.ts": new Uint8Array(17 * 2 ** 20) }, { level: 1 }),
  });
  const [ann, bob] = submissionsIn(folder);
  const target = temporaryDirectory();
  assertEquals(copySubmission(ann, join(target, "ann")), null);
  assertMatch(copySubmission(bob, join(target, "bob"))!, /more than 16 MiB/);
  assertEquals([...Deno.readDirSync(target)].map(({ name }) => name), ["ann"]);
  assertEquals(Deno.readTextFileSync(join(target, "ann/raft.ts")), "raft.ts");
});

/** Returns the names of the rows, and the warnings. */
function classOf(files: Record<string, string | Uint8Array>): [string[], string] {
  const warnings: string[] = [];
  const found = submissionsIn(folderWith(files), null, [], (line) => warnings.push(line));
  return [found.map(({ name }) => name), warnings.join("\n")];
}

Deno.test("a class that a loose raft.ts turns into one submission causes a warning, unlike one student", () => {
  const warningOf = (files: Record<string, string | Uint8Array>) => classOf(files)[1];
  const files = { "raft.ts": "", "ann/raft.ts": "", "parts/log.ts": "" };
  assertMatch(
    warningOf({ ...files, "bob.zip": zipOf("raft.py") }),
    /solutions in ann and bob.zip;/,
  );
  assertMatch(
    warningOf({ "export/raft.ts": RAFT, "export/ann.ts": RAFT, "export/bob.ts": RAFT }),
    /export is graded as one submission, without the solutions in ann.ts and bob.ts;/,
  );
  assertEquals(warningOf({ "raft.ts": 'export { make } from "./a.ts";', "a.ts": RAFT }), "");
  assertEquals(warningOf({ "raft.go": "", "raft.py": "", "old/raft.py": "" }), "");
});

Deno.test("a solution is named unless the Raft mentions its name as a whole word", () => {
  const raft = `import "./raft_old_log.ts"; // It cannot lead yet.\n${RAFT}`;
  assertEquals(rowsOf({ "bob/raft.ts": raft, "bob/raft_old.ts": RAFT }), [
    "bob: raft.ts, not raft_old.ts",
  ]);
  assertMatch(classOf({ "raft.ts": raft, "ann.ts": RAFT })[1], /solutions in ann.ts;/);
  const python = "class Raft(base.Raft): pass";
  assertEquals(
    classOf({ "raft.py": `import base\n${python}`, "base.py": "class Raft: pass" })[1],
    "",
  );
});

Deno.test("a damaged file in one archive of a wrapped export affects only its student", () => {
  const damaged = zipSync({ "log.ts": utf8("log ".repeat(50)), "raft.ts": utf8(RAFT) });
  // The first file's data follows its local header and name, and no deflate block starts with 0xff.
  damaged[30 + "log.ts".length] = 0xff;
  const rows = rowsOf({ "export/ann_1_10_lab.zip": damaged, "export/bob_2_11_raft.ts": RAFT });
  assertMatch(rows[0], /^ann_1_10_lab: the zip file is damaged/);
  assertEquals(rows.slice(1), ["bob_2_11_raft: raft.ts"]);
});

Deno.test("a class inside wrapping folders has a row for each student", () => {
  for (const wrapper of ["export", "export/lab 1"]) {
    const [names, warning] = classOf({
      ...{ [`${wrapper}/ann/raft.ts`]: "", [`${wrapper}/bob.ts`]: RAFT },
      ...{ [`${wrapper}/cyd/notes.txt`]: "", "__MACOSX/export/raft.ts": "", "roster.csv": "" },
      "export.zip": zipOf("ann/raft.ts", "bob.ts"),
    });
    assertEquals(names, ["ann", "bob", "cyd"]);
    assertMatch(warning, /^[^\n]*(export|lab 1) is graded as a class[^\n]*\n[^\n]*$/);
    assertMatch(warning, /ignored: export.zip, roster.csv;/);
  }
  const flat = { "export/ann_1_10_raft.ts": RAFT, "export/bob_2_11_raft.go": "func Make() {}" };
  assertEquals(classOf(flat)[0], ["ann_1_10_raft", "bob_2_11_raft"]);
  const zipped = { "export/ann.zip": zipOf("raft.ts"), "export/bob.zip": zipOf("raft.py") };
  assertEquals(classOf(zipped)[0], ["ann", "bob"]);
  const beside = { "export/ann.ts": RAFT, "export/bob.ts": RAFT, "ann.pdf": "", "fay.pdf": "" };
  assertEquals(classOf(beside)[0], ["ann.pdf beside export", "ann", "bob", "fay"]);
});

Deno.test("a lone student's folder stays one row", () => {
  const layouts = [
    { "ann/upload.zip": zipOf("raft.ts") },
    { "ann/mine.ts": RAFT, "ann/codec.ts": "" },
    { "ann/hw/src/raft.ts": RAFT, "ann/hw/test.ts": "", "ann/docs/notes.txt": "" },
    { "ann/src/go.mod": "", "ann/src/raft/raft.go": "", "ann/src/labrpc/labrpc.go": "" },
    { "ann/hw.zip": zipOf("raft.ts"), "ann/hw/raft.ts": RAFT },
    { "ann/src/raft.ts": RAFT, "ann/kv/kv.ts": "" },
    { "ann.ts": RAFT },
  ];
  for (const files of layouts) assertEquals(classOf(files), [["ann"], ""]);
});

Deno.test("an export of Blackboard has one submission for each attempt", () => {
  const [ann, bob] = ["ann", "bob"].map((name) => `Lab 1_${name}_attempt_2026-10-01-12-00-00`);
  const rows = rowsOf({
    ...{ [`${ann}.txt`]: "", [`${ann}_raft.ts`]: "", [`${ann}_raft-1.ts`]: RAFT },
    ...{ [`${ann}_log.ts`]: "", [`${bob}.txt`]: "", [`${bob}_raft.ts`]: RAFT },
  });
  assertEquals(rows, [`${ann}: raft.ts, not raft-1.ts`, `${bob}_raft: raft.ts`]);
});

Deno.test("an ignored copy of a Go solution is not compiled with it", () => {
  const make = "func Make() {}";
  const found = submissionsIn(folderWith({
    ...{ "ann/raft.go": make, "ann/raft (1).go": make, "ann/raft-log.go": "" },
    ...{ "bob/raft.go": "", "bob/raft-make.go": make },
  }));
  assertEquals(found.map(({ files }) => files().map(({ path }) => path).sort()), [
    ["raft-log.go", "raft.go"],
    ["raft-make.go", "raft.go"],
  ]);
});

Deno.test("another entry module makes a folder one student's, unless it holds a class", () => {
  const count = (...paths: string[]) =>
    submissionsIn(folderWith(Object.fromEntries(paths.map((path) => [path, ""])))).length;
  for (const loose of ["raft.py", "raft.go", "raft.js", "Raft.ts", "Raft.py"]) {
    assertEquals(count(loose, "log.js", "course.py", "trilog.d.ts", "notes.txt"), 1, loose);
    assertEquals([count(loose, "ann/raft.ts"), count(loose, "bob.ts")], [2, 2], loose);
  }
  assertEquals(count("go.mod", "raft/raft.go", "labrpc/labrpc.go"), 1);
  assertEquals(count("go.mod", "ann/raft.ts", "bob/kv.ts"), 2);
});

Deno.test("--only prefers a whole name, and the assignment rules runs only when it is named", () => {
  const all = { log: ["figure 8", "figure 8 unreliable"], rules: ["rules: figure 2"] };
  const submissions = submissionsIn(folderWith({ "raft.ts": "" }));
  const select = (names: string[], ...only: string[]) =>
    [...selectScenarios(all, names, only, submissions).values()].flat();
  assertEquals([select([]), select([], "figure")], [all.log, all.log]);
  assertEquals(select([], "figure 8"), ["figure 8"]);
  assertEquals([select(["rules"]), select([], "rules: figure 2")], [all.rules, all.rules]);
  assertThrows(() => select([], "figure 9"), TrilogError, "no scenario of log");
});

Deno.test("the compiled form finds an installed Deno, or says what to install", async () => {
  assertEquals(await installedDeno(Deno.execPath()), Deno.execPath());
  const missing = join(temporaryDirectory(), "deno");
  await assertRejects(() => installedDeno(missing), TrilogError, "npm install -g deno");
});

Deno.test("entry modules beyond the limits are refused without being read", () => {
  const files = ["a/raft.ts", "b/raft.ts"].map((path) => ({ path, bytes: 15 << 20, read: null }));
  assertMatch(inspect("zed", "zed", [], () => modulesAmong(files, [])).problem!, /16 MiB/);
});

Deno.test("neither a teacher's documents nor the folders of a project are students", () => {
  const documents = { "rubric.pdf": "", "Lab 2 handout.docx": "", "bob_assignment.pdf": "" };
  assertEquals(classOf({ "ann.ts": RAFT, ...documents })[0], ["ann", "bob_assignment"]);
  assertEquals(classOf({ "ann/lab2/raft.ts": RAFT, "ann/lab3/raft.ts": RAFT }), [["ann"], ""]);
  assertEquals(classOf({ "ann.ts": RAFT, "CS418_Rubric_Fall2026.pdf": "" })[0], ["ann"]);
  const variants = { "ann/starter/raft.ts": RAFT, "ann/solution/raft.ts": RAFT };
  assertEquals(classOf(variants), [["ann"], ""]);
  assertEquals(classOf({ "src/raft.ts": RAFT, "docs/a.md": "" }), [["src"], ""]);
  assertMatch(classOf({ "lab2/raft.ts": RAFT, "lab3/raft.ts": RAFT })[1], /name the subfolder/);
});

Deno.test("each file of a class that belongs to no row is listed as ignored", () => {
  const ignoredIn = (files: Record<string, string>) =>
    /these files are ignored: (.*);/.exec(classOf(files)[1])?.[1];
  const skipped = { "student7_rubric.pdf": "", "marks.csv": "", "README.md": "", ".DS_Store": "" };
  assertEquals(
    ignoredIn({ "ann.ts": RAFT, "bob/raft.ts": RAFT, "bob/rubric.pdf": "", ...skipped }),
    "README.md, marks.csv, student7_rubric.pdf",
  );
  const flat = { "ann_1_10_raft.ts": RAFT, "ann_1_11_rubric.pdf": "", "bob_2_12_trilog.d.ts": "" };
  assertEquals(ignoredIn(flat), "bob_2_12_trilog.d.ts");
  const wrapped = { "a/b/ann.ts": RAFT, "a/b/bob.ts": RAFT, "a/b/rubric.pdf": "", "a/x.csv": "" };
  assertEquals(ignoredIn(wrapped), `${join("a", "x.csv")}, ${join("a", "b", "rubric.pdf")}`);
  assertEquals(ignoredIn({ "raft.ts": RAFT, ...skipped }), undefined);
});

Deno.test("a zip file is not inflated beyond the size that it declares", () => {
  const zip = zipSync({ "raft.ts": new Uint8Array(2 ** 20) });
  const view = new DataView(zip.buffer);
  const index = view.getUint32(zip.length - 6, true);
  view.setUint32(index + 24, 10, true);
  assertMatch(rowsOf({ "ann.ts": RAFT, "zed.zip": zip })[1], /^zed: the zip file is damaged/);
});
