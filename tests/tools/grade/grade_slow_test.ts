/** A submission passes only where the grader itself has counted its scenarios. */

import {
  assert,
  assertEquals,
  assertMatch,
  assertRejects,
  assertStringIncludes,
} from "@std/assert";
import { basename, join } from "@std/path";
import { TrilogError } from "../../../lib/base/errors.ts";
import { grade, handOut } from "../../../lib/tools/grade/grading.ts";
import { submissionsIn } from "../../../lib/tools/grade/submissions.ts";
import { temporaryDirectory } from "../../surroundings.ts";
import { solution, VOTES_TWICE } from "./solution.ts";

const ROOT = join(import.meta.dirname!, "../../..");
const LIMITS = { limitMs: 300_000, totalMs: 900_000 };
const SERVER = `
  start() { return { index: 0, term: 0, isLeader: false }; }
  getState() { return { term: 0, isLeader: false }; }
  snapshot() {}
  async handle() { return new Uint8Array(); }
  kill() {}`;

/** Programs that leave nothing to be graded, or claim to have passed, and what the grader says. */
const SUBMISSIONS: Record<string, readonly [program: string, message: RegExp]> = {
  claims: [
    `const word = { name: "initial election", seeds: 1, failed: [], message: null };
     console.log(JSON.stringify(word));
     Deno.exit(0);`,
    /ended the process with status 0/,
  ],
  halved: [`export class KvServer {}`, /raft.ts does not export make/],
  idle: [`export const make = () => new class {${SERVER} };`, /no server asks for votes/],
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

Deno.test("a Raft that works passes; what ends, hangs, claims or borrows does not", async () => {
  const folder = temporaryDirectory();
  const given = join(folder, "given");
  for (const [name, [program]] of Object.entries(SUBMISSIONS)) {
    await Deno.mkdir(join(given, name), { recursive: true });
    await Deno.writeTextFile(join(given, name, "raft.ts"), program);
  }
  const bundle = await new Deno.Command(Deno.execPath(), {
    args: [
      ...["bundle", "--quiet", "--output", join(given, "works.ts")],
      join(ROOT, "lib/consensus/embedded/mod.ts"),
    ],
  }).output();
  assert(bundle.success);
  const out = join(folder, "grades");
  const options = {
    folder: given,
    assignments: ["election"],
    seeds: 1,
    ...LIMITS,
    out,
  };
  const graded = await grade({ ...options, pseudonyms: false }, async () => {});
  assertEquals(graded.map(({ name }) => name), [...Object.keys(SUBMISSIONS), "works"]);
  for (const { name, marks: [first, ...others] } of graded) {
    assertEquals(
      new Set([first, ...others].map(({ passed }) => passed)),
      new Set([name === "works"]),
      name,
    );
    if (name !== "works") assertMatch(first.message!, SUBMISSIONS[name][1], name);
  }
  const late = graded.find(({ name }) => name === "late")!.marks[0];
  assertEquals(late.where, "raft.ts:5", "the student's line");
  assert((await Deno.readTextFile(join(out, late.page!))).length > 0, "a page shows the run");
  assertMatch(await Deno.readTextFile(join(out, "index.html")), new RegExp(late.page!));
});

Deno.test("a second vote is shown at its line, with what was printed; an unfinished service costs nothing", async () => {
  const folder = temporaryDirectory();
  const program = solution(VOTES_TWICE);
  await Deno.writeTextFile(join(folder, "raft.ts"), program);
  await Deno.writeTextFile(join(folder, "kv.ts"), "export class KvServer {");
  const out = join(folder, "grades");
  const options = { folder, assignments: ["election"], seeds: 1, ...LIMITS, out };
  const [{ name, marks }] = await grade({ ...options, pseudonyms: true }, async () => {});
  const { message, where, page } = marks.at(-1)!;
  assertMatch(message!, /^n\d voted for .* in term \d+, figure 2$/);
  const line = Number(where!.replace("raft.ts:", ""));
  assertMatch(program.split("\n").slice(line - 5, line).join(), /this.vote = from/);
  const html = await Deno.readTextFile(join(out, page!));
  for (const shown of ["this.vote = from;", "n7 votes for"]) assertStringIncludes(html, shown);
  assertEquals([name, html.includes(basename(folder))], ["s001", false]);
});

Deno.test("a submission has a time for all of its runs, and one that is too large stops no other", async () => {
  const folder = temporaryDirectory();
  await Deno.writeTextFile(join(folder, "endless.ts"), "export function make() { for (;;); }");
  await Deno.writeTextFile(join(folder, "large.ts"), " ".repeat(17 * 2 ** 20));
  const options = { folder, assignments: ["election"], seeds: 1, out: join(folder, "grades") };
  const limits = { ...LIMITS, totalMs: 1_000 };
  const graded = await grade({ ...options, ...limits, pseudonyms: false }, async () => {});
  assertEquals(graded.map(({ marks }) => [...new Set(marks.map(({ message }) => message))]), [
    ["the 1s for this submission were over (--total)"],
    ["it has more than 1000 modules, or 16 MiB of them"],
  ]);
});

Deno.test("an endless loop is ended, and graded", async () => {
  const folder = temporaryDirectory();
  await Deno.writeTextFile(join(folder, "raft.ts"), "export function make() { for (;;); }");
  const options = { folder, assignments: ["leases"], seeds: 1, out: join(folder, "grades") };
  const [{ marks }] = await grade(
    { ...options, limitMs: 3_000, totalMs: 600_000, pseudonyms: false },
    async () => {},
  );
  for (const { passed, message } of marks) {
    assertEquals([passed, message], [false, "no answer within 3 s: does a loop never end?"]);
  }
});

Deno.test("what is handed out is checked in any folder, and nothing there is replaced", async () => {
  const folder = temporaryDirectory();
  assertEquals(await handOut(folder), ["raft.ts", "kv.ts", "trilog.d.ts"]);
  const args = ["check", "--quiet", "--no-config", "raft.ts", "kv.ts"];
  const { success } = await new Deno.Command(Deno.execPath(), { args, cwd: folder }).output();
  assert(success);
  await assertRejects(() => handOut(folder), TrilogError, "has one already");
  assertEquals(submissionsIn(folder).map(({ name }) => name), [basename(folder)]);
});
