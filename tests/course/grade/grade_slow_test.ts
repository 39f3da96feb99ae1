/**
 * These tests check that a submission passes only if the grader itself has run its scenarios
 * successfully.
 */

import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { existsSync } from "@std/fs";
import { basename, join } from "@std/path";
import { TrilogError } from "../../../lib/base/errors.ts";
import { grade, type GradeOptions, handOut } from "../../../lib/course/grade/grading.ts";
import { submissionsIn } from "../../../lib/course/grade/submissions.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { meterThatWaitsFor, PATIENT_METER } from "./meters.ts";
import { solution, VOTES_TWICE } from "./solution.ts";

const ROOT = join(import.meta.dirname!, "../../..");
const SERVER = `
  start() { return { index: 0, term: 0, isLeader: false }; }
  getState() { return { term: 0, isLeader: false }; }
  snapshot() {}
  async handle() { return new Uint8Array(); }
  kill() {}`;

/**
 * Programs that cannot be graded or that falsely claim to pass, with the message that the grader
 * reports for each.
 */
const SUBMISSIONS: Record<string, readonly [program: string, message: RegExp]> = {
  claims: [
    `const word = { name: "initial election", seeds: 1, failed: [], message: null };
     console.log(JSON.stringify(word));
     Deno.exit(0);`,
    /ended the process with status 0/,
  ],
  halved: [`export class KvServer {}`, /raft.ts does not export make/],
  idle: [
    `export const make = () => new class {${SERVER} };`,
    /no server asks for votes.*options.clock.after/,
  ],
  late: [
    `export const make = (peers, me, persister, apply, { clock }) => new class {
      constructor() { clock.after(1, () => void this.begin()); }
      async begin() {
        await null;
        this.peers.ask();
      }${SERVER}
    };`,
    /promise was rejected: .*reading 'ask'/,
  ],
  nosy: [`Deno.readTextFileSync("player.js");`, /read access/],
  nothing: [`export function make() { throw null; }`, /null was thrown/],
  ours: [`export { make } from "trilog/raft";`, /"trilog\/raft" not a dependency/],
  rewords: [
    `Object.prototype.toJSON = function () { return { ...this, failed: [], message: null }; };`,
    /not extensible/,
  ],
};

const FIRST_SCENARIOS = ["initial election", "re-election", "many elections"];

/** Grades one seed of the first scenarios, with time limits that no run reaches. */
function gradeIn(
  folder: string,
  out: string,
  overrides: Partial<GradeOptions> = {},
  warn?: (line: string) => void,
  meter = PATIENT_METER,
) {
  const defaults = {
    assignment: ["election"],
    only: FIRST_SCENARIOS,
    seeds: 1,
    limit: 300_000,
    total: 900_000,
  };
  return grade(
    folder,
    { ...defaults, out, pseudonyms: false, ...overrides },
    async () => {},
    warn,
    meter,
  );
}

Deno.test("a correct Raft passes, and submissions that exit, hang, fake results or borrow code fail", async () => {
  const folder = temporaryDirectory();
  const given = join(folder, "given");
  for (const [name, [program]] of Object.entries(SUBMISSIONS)) {
    await Deno.mkdir(join(given, name), { recursive: true });
    await Deno.writeTextFile(join(given, name, "raft.ts"), program);
  }
  const module = join(ROOT, "lib/consensus/embedded/mod.ts");
  const args = ["bundle", "--quiet", "--output", join(given, "works.ts"), module];
  assert((await new Deno.Command(Deno.execPath(), { args }).output()).success);
  const out = join(folder, "grades");
  const graded = await gradeIn(given, out);
  assertEquals(graded.map(({ name }) => name), [...Object.keys(SUBMISSIONS), "works"]);
  for (const { name, marks: [first, ...others] } of graded) {
    for (const { passed } of [first, ...others]) assertEquals(passed, name === "works", name);
    if (name !== "works") assertMatch(first.message!, SUBMISSIONS[name][1], name);
  }
  const late = graded.find(({ name }) => name === "late")!.marks[0];
  assertEquals(late.where, "raft.ts:5", "the student's line");
  assert((await Deno.readTextFile(join(out, late.page!))).length > 0, "a page shows the run");
  assertMatch(await Deno.readTextFile(join(out, "index.html")), new RegExp(late.page!));
});

Deno.test("a double vote is shown with its source line and output, and an unfinished service does not fail the Raft scenarios", async () => {
  const folder = temporaryDirectory();
  const program = solution(VOTES_TWICE);
  await Deno.writeTextFile(join(folder, "raft.ts"), program);
  await Deno.writeTextFile(join(folder, "kv.ts"), "export class KvServer {");
  const out = join(folder, "grades");
  const [{ name, marks }] = await gradeIn(folder, out, { pseudonyms: true });
  const { message, where, page, calledFrom } = marks[2];
  assertMatch(
    message!,
    /^term \d+ has two leaders; n\d voted for .* at most once per term \(figure 2\)/,
  );
  const line = Number(where!.replace("raft.ts:", ""));
  assertMatch(program.split("\n").slice(line - 5, line).join(), /this.vote = from/);
  assertMatch(calledFrom[0], /^raft.ts:\d+$/);
  const html = await Deno.readTextFile(join(out, page!));
  for (const shown of ["this.vote = from;", "n7 votes for"]) assertStringIncludes(html, shown);
  assertEquals([name, html.includes(basename(folder))], ["s001", false]);
});

Deno.test("a submission has a total time limit, and one that is too large does not affect the others", async () => {
  const folder = temporaryDirectory();
  await Deno.writeTextFile(join(folder, "endless.ts"), "export function make() { for (;;); }");
  await Deno.writeTextFile(join(folder, "large.ts"), " ".repeat(17 * 2 ** 20));
  const graded = await gradeIn(folder, join(folder, "grades"), { total: 1_000 });
  assertEquals(graded.map(({ marks }) => [...new Set(marks.map(({ message }) => message))]), [
    ["the submission exceeded its time limit of 1s (--total)"],
    ["the submission has more than 1000 modules, or more than 16 MiB of modules"],
  ]);
});

Deno.test("typed arrays count towards a submission's memory", {
  ignore: Deno.build.os === "windows",
}, async () => {
  const folder = temporaryDirectory();
  const program =
    "const kept = Array.from({ length: 17 }, () => new Uint8Array(2 ** 27).fill(1));" +
    "export function make() { while (kept.length > 0); }";
  await Deno.writeTextFile(join(folder, "greedy.ts"), program);
  const [{ marks }] = await gradeIn(folder, join(folder, "grades"), { only: ["initial election"] });
  assertEquals(marks[0].message, "out of memory: the submission used more than 2048 MiB");
});

Deno.test("a new grading leaves nothing of the last one, but deletes nothing in another folder", async () => {
  const folder = temporaryDirectory();
  await Deno.writeTextFile(join(folder, "ann.ts"), SUBMISSIONS.nothing[0]);
  const out = temporaryDirectory();
  const old = ["runs/s002.html", "gradescope/s002.json", "names.csv"].map((name) =>
    join(out, name)
  );
  for (const name of ["runs", "gradescope"]) Deno.mkdirSync(join(out, name));
  for (const path of old) Deno.writeTextFileSync(path, "");
  for (const isKept of [true, false]) {
    await gradeIn(folder, out, { only: ["initial election"] });
    assertEquals(old.map((path) => existsSync(path)), [isKept, isKept, isKept]);
  }
});

Deno.test("a submission with an infinite loop is killed and graded", async () => {
  const folder = temporaryDirectory();
  await Deno.writeTextFile(join(folder, "raft.ts"), "export function make() { for (;;); }");
  const options = { assignment: [], only: ["a leader reads", "no read is"], limit: 1_000 };
  const warnings: string[] = [];
  const warn = (line: string) => warnings.push(line);
  const [{ name, marks }] = await gradeIn(folder, join(folder, "grades"), options, warn);
  assertEquals(warnings[0], `${name}: stopped "${marks[0].name}": ${marks[0].message}`);
  for (const { passed, message } of marks) {
    assertEquals([passed, message], [false, "no progress within 1 s: check for an infinite loop"]);
  }
});

Deno.test("the starter files type-check in any folder when every option is used, and existing files are not overwritten", async () => {
  const folder = temporaryDirectory();
  assertEquals(await handOut(folder), ["raft.ts", "kv.ts", "trilog.d.ts"]);
  await Deno.writeTextFile(
    join(folder, "raft.ts"),
    // The timing options are the only optional ones, since no scenario sets them.
    `type Timing = "electionTimeoutMs" | "heartbeatMs" | "clockErrorRatio";
    export const timing = (options: ServerOptions): Pick<ServerOptions, Timing> => options;
    export const use = (options: ServerOptions): Required<Omit<ServerOptions, Timing>> => options;\n`,
    { append: true },
  );
  const args = ["check", "--quiet", "--no-config", "raft.ts", "kv.ts"];
  const { success } = await new Deno.Command(Deno.execPath(), { args, cwd: folder }).output();
  assert(success);
  await assertRejects(() => handOut(folder), TrilogError, "it already exists in");
  assertEquals(submissionsIn(folder).map(({ name }) => name), [basename(folder)]);
});

Deno.test("one run can be repeated with its output, also if it passes or never ends", async () => {
  const folder = temporaryDirectory();
  const lead = 'this.role = "leader";';
  const printing = solution([[lead, `${lead} console.log("leads", Math.random());`]]);
  await Deno.writeTextFile(join(folder, "ann.ts"), printing);
  const endless = `export function make() { console.log("looping"); for (;;); }`;
  await Deno.writeTextFile(join(folder, "bob.ts"), endless);
  const outputOf = async (overrides: Partial<GradeOptions>) => {
    const lines: string[] = [];
    const options = { only: ["initial election"], showOutput: true, ...overrides };
    const meter = meterThatWaitsFor(() => lines.some((line) => line.endsWith("looping")));
    const warn = (line: string) => lines.push(line);
    const [{ marks }] = await gradeIn(folder, join(folder, "out"), options, warn, meter);
    return { lines, marks };
  };
  const several = await outputOf({ submission: ["ann"], seed: 136, seeds: 2 });
  const one = await outputOf({ submission: ["ann"], seed: 137 });
  assertEquals(one.marks.map(({ passed }) => passed), [true]);
  assertMatch(
    one.lines.join("\n"),
    /^ann: "initial election" with seed 137:\nann: +0\.\d+ s {2}leads/,
  );
  assertEquals(several.lines.slice(-one.lines.length), one.lines);
  const stopped = await outputOf({ submission: ["bob"], seed: 9, limit: 2_000 });
  assertEquals([stopped.marks[0].seed, stopped.lines[1]], [9, "bob:     0.000 s  looping"]);
});

Deno.test("a real timer is named, and a loose service has no zeros for Raft", async () => {
  const folder = temporaryDirectory();
  const timed = solution(VOTES_TWICE) + "clearInterval(setInterval(() => {}, 100));";
  Deno.writeTextFileSync(join(folder, "ann_1_10_raft.ts"), timed);
  Deno.writeTextFileSync(join(folder, "bob_2_11_kv.ts"), "export class KvServer {}");
  const [ann, bob] = await gradeIn(folder, join(folder, "out"), { only: ["many elections"] });
  assertMatch(ann.marks[0].message!, /calls setInterval, which does not follow the simulated/);
  assertEquals([bob.marks[0].notGraded, bob.marks[0].message], [true, "there is no raft.ts"]);
});

Deno.test("grading one student again leaves the results of the class alone", async () => {
  const cwd = temporaryDirectory();
  for (const name of ["class", "grades"]) Deno.mkdirSync(join(cwd, name));
  Deno.writeTextFileSync(join(cwd, "class/ann.ts"), solution());
  Deno.writeTextFileSync(join(cwd, "grades/grades.csv"), "the class");
  const args = [
    ...["run", "-A", "--no-check", "--config", join(ROOT, "deno.json"), join(ROOT, "main.ts")],
    ...["grade", "class", "--submission", "ann", "--only", "initial election"],
  ];
  assert((await new Deno.Command(Deno.execPath(), { args, cwd }).output()).success);
  assertEquals(Deno.readTextFileSync(join(cwd, "grades/grades.csv")), "the class");
  assertStringIncludes(Deno.readTextFileSync(join(cwd, "grades/repeat/ann/grades.csv")), "ann,1,1");
});
