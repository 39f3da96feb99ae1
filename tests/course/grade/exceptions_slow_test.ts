/** These tests check that the grader reports an exception wherever a submission throws it. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import { grade } from "../../../lib/course/grade/grading.ts";
import type { ScenarioGrade } from "../../../lib/course/grade/results.ts";
import { assignments } from "../../../lib/course/scenarios/assignments.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { solution } from "./solution.ts";

const THROW = `throw new RangeError("oops")`;
const CALL = "peers[(me + 1) % peers.length].call(new Uint8Array(1))";

/** Returns a Raft that never elects a leader. Its constructor is line 2, and its handler line 3. */
function server(constructor: string, handler = "handle(request) { return request; }"): string {
  return `export const make = (peers, me, persister, apply, { clock }) => new class {
    constructor() { ${constructor}; }
    ${handler}
    start() { return { index: 0, term: 0, isLeader: false }; }
    getState() { return { term: 0, isLeader: false }; }
    kill() {}
  };`;
}

/** Grades submissions that are given by the paths of their files, and returns the first marks. */
async function firstMarks(assignment: string, files: Readonly<Record<string, string>>) {
  const folder = temporaryDirectory();
  for (const [path, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(folder, path)), { recursive: true });
    Deno.writeTextFileSync(join(folder, path), text);
  }
  const out = join(folder, "grades");
  const options = { seeds: 1, limit: 300_000, total: 900_000, out, pseudonyms: false };
  const graded = await grade(folder, {
    ...options,
    only: [assignments[assignment][0].name],
    assignment: [assignment],
  }, async () => {});
  const marks = Object.fromEntries(graded.map(({ name, marks }) => [name, marks[0]]));
  return { marks, out };
}

function rowsOf(marks: Readonly<Record<string, ScenarioGrade>>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(marks).map(([name, { exception }]) => [
      name,
      exception && [`${exception.name}: ${exception.message}`, exception.stack[0], exception.seed],
    ]),
  );
}

Deno.test("an exception of a Raft server is reported with its line, wherever it is thrown", async () => {
  const callAndIgnore = `clock.after(5, () => ${CALL}.catch(() => null))`;
  const { marks: { syntax, ...marks }, out } = await firstMarks("leases", {
    "syntax.ts": "\nexport const make = ( => 1;",
    "imported/raft.ts": `export { make } from "./parts/server.ts";`,
    "imported/parts/server.ts": `export function make() {}\n${THROW};`,
    "constructed.ts": server(THROW),
    "timer.ts": server(`clock.after(5, () => { ${THROW}; })`),
    "microtask.ts": server(`queueMicrotask(() => { ${THROW}; })`),
    "rejection.ts": server(`(async () => { await null; ${THROW}; })()`),
    "handler.ts": server(`clock.after(5, () => ${CALL})`, `handle() { ${THROW}; }`),
    "ignored.ts": server(callAndIgnore, `handle() { ${THROW}; }`),
    "ignoredAsync.ts": server(callAndIgnore, `async handle() { await null; ${THROW}; }`),
    "object.ts": server("throw { code: 7 }"),
    "idle.ts": server(""),
  });
  const oops = "RangeError: oops";
  assertEquals(rowsOf(marks), {
    imported: [oops, "parts/server.ts:2", null],
    constructed: [oops, "raft.ts:2", 1],
    timer: [oops, "raft.ts:2", 1],
    microtask: [oops, "raft.ts:2", 1],
    rejection: [oops, "raft.ts:2", 1],
    handler: [oops, "raft.ts:3", 1],
    ignored: [oops, "raft.ts:3", 1],
    ignoredAsync: [oops, "raft.ts:3", 1],
    object: ["Error: { code: 7 } was thrown", undefined, 1],
    idle: null,
  });
  assertMatch(syntax.exception!.message, /^(?![^]*trilog-grade-)[^]*Expression expected/);
  assertEquals(syntax.exception!.stack, ["raft.ts:2"]);
  assertEquals([syntax.exception!.name, syntax.message, syntax.where], [
    "SyntaxError",
    "SyntaxError: Expression expected",
    "raft.ts:2",
  ]);
  assertMatch(marks.ignored.message!, /^no agreement/, "the message is still the consequence");
  for (const file of ["gradescope/ignored.json", "index.html"]) {
    assertStringIncludes(Deno.readTextFileSync(join(out, file)), oops);
  }
});

Deno.test("an import without its extension is reported without a flag of Deno", async () => {
  const { marks } = await firstMarks("leases", {
    "ann/raft.ts": `export { make } from "./server";`,
    "ann/server.ts": "",
  });
  assertMatch(marks.ann.message!, /Maybe add a '.ts' extension$/);
  assertMatch(marks.ann.exception!.message, /extension$/);
});

Deno.test("an exception of a key-value service is reported with its line", async () => {
  const { marks } = await firstMarks("key-value", {
    "apply/kv.ts": `export class KvServer {
      apply() { ${THROW}; }
      serve(raft) { this.raft = raft; }
      async handle(bytes) { this.raft.start(bytes); return new TextEncoder().encode("{}"); }
    }`,
  });
  assertEquals(rowsOf(marks), { apply: ["RangeError: oops", "kv.ts:2", 1] });
});

Deno.test("a response that is not a Uint8Array is attributed to handle, and not to its caller", async () => {
  const call = `clock.after(5, async () => { await ${CALL}; })`;
  const { marks } = await firstMarks("leases", {
    "nothing.ts": server(call, "handle() {}"),
    "object.ts": server(call, "async handle() { return { ok: true }; }"),
  });
  assertEquals(
    Object.values(marks).map((mark) => [mark.message, mark.where, mark.exception?.stack]),
    [
      ["handle returned undefined, but must return a Uint8Array", "raft.ts:3", []],
      ["handle returned { ok: true }, but must return a Uint8Array", "raft.ts:3", []],
    ],
  );
});

Deno.test("a run that fails only through a rejected promise has a replay with its output", async () => {
  const vote = "this.vote = from;";
  const mistake = `console.log("printed", 6 * 7); Promise.reject(new Error("oops"));`;
  const { marks: { ann }, out } = await firstMarks("election", {
    "ann.ts": solution([[vote, vote + mistake]]),
  });
  assertEquals(ann.message, "a promise was rejected: oops");
  assertStringIncludes(Deno.readTextFileSync(join(out, ann.page!)), "printed 42");
});

Deno.test("a vote request counts even if its handler throws and the caller ignores that", async () => {
  const call = CALL.replace(
    "new Uint8Array(1)",
    `new TextEncoder().encode('{"kind":"vote","term":1}')`,
  );
  const { marks: { ann } } = await firstMarks("leases", {
    "ann.ts": server(`clock.after(5, () => ${call}.catch(() => null))`, `handle() { ${THROW}; }`),
  });
  assertStringIncludes(ann.message!, "; a term had candidates, and none got a majority. Rule:");
});
