/** These tests grade Go submissions: other courses' interfaces, and the report of each failure. */

import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import { join } from "@std/path";
import { handOut } from "../../../lib/course/grade/grading.ts";
import { summaryOf } from "../../../lib/course/grade/summary.ts";
import { findGo, outputOf } from "../../../tools/harness/programs.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { failuresOf, gradeFiles, locationOf } from "./grading.ts";
import { type Change, solution } from "./mistakes.ts";

const go = findGo();
const ignore = go === null;
const ROOT = join(import.meta.dirname!, "../../..");
const VOTE_HANDLER = "\trf.observe(args.Term)\n\tlastTerm";
const inVoteHandler = (
  code: string,
): Change => [VOTE_HANDLER, `\t${code} // here\n${VOTE_HANDLER}`];

Deno.test("our Go passes gofmt, go vet and its tests", { ignore }, async () => {
  const module = join(ROOT, "lib/course/languages/go/module");
  const gofmt = join((await outputOf([go!, "env", "GOROOT"])).trim(), "bin", "gofmt");
  const folders = [module, join(ROOT, "docs/course"), import.meta.dirname!];
  assertEquals(await outputOf([gofmt, "-l", ...folders]), "");
  const env = { GOOS: "wasip1", GOARCH: "wasm", CGO_ENABLED: "0" };
  await outputOf([go!, "vet", "-trimpath", "./..."], { cwd: module, env });
  await outputOf([go!, "test", "./labrpc"], { cwd: module });
  const starter = temporaryDirectory();
  await handOut(starter, "go");
  await outputOf([go!, "vet", "./..."], { cwd: starter });
  Deno.writeTextFileSync(join(starter, "raft.go"), solution("go"));
  await outputOf([go!, "vet", "./..."], { cwd: starter });
});

const APPLY_MESSAGE = /type ApplyMsg struct \{[^}]*\}/;
const HARNESS = 'package raft\nimport "testing"\nvar _ = testing.Short\nvar _ = missing\n';

/** The layouts and interfaces of other courses, filled with our own solution. */
function otherCourses(): Record<string, string> {
  const importing = (prefix: string, ...changes: Change[]) =>
    solution("go", ...changes).replaceAll('"course/', `"${prefix}`);
  const old = importing(
    "../",
    ["{CommandValid: true, Command", "{Command"],
    ["CommandIndex: applied", "Index: applied"],
    ["rf.persister.Save(state.Bytes(), rf.snapshot)", "rf.persister.SaveRaftState(state.Bytes())"],
    ["rf.persister.ReadRaftState()", "rf.persister.raftstate"],
    ["func (rf *Raft) Snapshot(", "func (rf *Raft) Compact("],
    ["RequestVote(args *VoteArgs", "RequestVote(args VoteArgs"],
    ['"log"', '"log"\n"os"'],
    [
      "\trf.restore()",
      'rf.restore()\nif _, err := os.Create("raft.log"); err != nil { panic(err) }',
    ],
  ).replace("\tCommandValid bool\n", "").replace("CommandIndex int", "Index int");
  const conditional = importing("6.824/", [
    "rf.persister.Save(",
    "rf.persister.SaveStateAndSnapshot(",
  ]);
  const recent = importing(
    "6.5840/",
    [
      '"course/labrpc"',
      '"course/labrpc"\n"course/raftapi"\ntester "course/tester1"\n"course/my utils"',
    ],
    ["applyCh chan ApplyMsg) *Raft {", "applyCh chan ApplyMsg) raftapi.Raft {\nutils.Greet()"],
    [
      "func (rf *Raft) Kill() {",
      "func (rf *Raft) PersistBytes() int { return 0 }\nfunc (rf *Raft) stop() {",
    ],
  ).replace(APPLY_MESSAGE, "type ApplyMsg = raftapi.ApplyMsg").replaceAll(
    "*Persister",
    "*tester.Persister",
  );
  return {
    "old/src/raft/raft.go": `\uFEFF${old.replaceAll("\n", "\r\n")}`,
    "old/src/raft/persister.go": "package raft\ntype Persister struct{}\n",
    "old/src/raft/config.go": HARNESS,
    "old/src/raft/test_test.go": HARNESS,
    "old/src/labrpc/labrpc.go": "not Go",
    "conditional/raft.go": conditional,
    "conditional/config.go": "package raft\n" +
      "func (rf *Raft) CondInstallSnapshot(term, index int, _ []byte) bool { return true }\n",
    "recent/src/go.mod": "module 6.5840\ngo 1.99\nrequire example.invalid/missing v1.0.0\n",
    "recent/src/raft1/raft.go": recent,
    "recent/src/raft1/test.go": HARNESS,
    "recent/src/raft1/server.go": "package raft\ntype rfsrv struct{ test *Test }\n",
    "recent/src/my utils/utils.go": "package utils\nfunc Greet() {}\n",
  };
}

Deno.test("solutions for the interfaces of other courses need no edits", { ignore }, async () => {
  const { byName } = await gradeFiles(otherCourses(), { only: ["restart after snapshot"] });
  assertEquals([byName.conditional, byName.recent].flatMap(failuresOf), []);
  // The first snapshot follows ten agreements.
  assertMatch(failuresOf(byName.old).join(), /needs the method Snapshot\(index int/);
});

const FAILURES: Record<string, readonly [Change, name: string, message: RegExp]> = {
  misspelt: [inVoteHandler("rf.obsreve(1)"), "compile error", /^rf.obsreve undefined/],
  download: [['"log"', '"log"\n"example.invalid/x" // here'], "compile error", /downloads nothing/],
  panic: [inVoteHandler("_ = rf.log[args.Term+7]"), "panic", /index out of range \[8\]/],
  fatal: [inVoteHandler('log.Fatal("no luck")'), "exit", /status 1: .*no luck$/],
  twice: [
    inVoteHandler("rf.mu.Lock()"),
    "deadlock",
    /^GetState did not .* waiting for a lock.*every path releases the lock/,
  ],
  channel: [inVoteHandler("make(chan int) <- 1"), "deadlock", /is sending on a channel/],
  make: [
    ["go rf.watchDeadline()", "for rf != nil { time.Sleep(time.Second) } // here"],
    "deadlock",
    /^Make does not return: .* in a goroutine/,
  ],
  polls: [inVoteHandler("for time.Now().Before(rf.deadline) {}"), "busy loop", /never sleeps/],
  recursion: [
    inVoteHandler("var f func(int) int; f = func(n int) int { return f(n+1) + 1 }; f(0)"),
    "fatal error",
    /stack overflow/,
  ],
  memory: [inVoteHandler("rf.snapshot = make([]byte, 1<<30)"), "fatal error", /out of memory/],
  method: [
    ['"Raft.RequestVote", &args, &reply) {', '"Raft.Vote", &args, &reply) { // here'],
    "panic",
    /has no exported method Vote/,
  ],
  // GetState still works here, so only the failed election makes the blocked handlers a finding.
  handler: [
    ["reply *VoteReply) {", "reply *VoteReply) {\nmake(chan int) <- 1 // here"],
    "deadlock",
    /^a request was not answered/,
  ],
};

Deno.test("a failure of a Go program names the student's line", { ignore }, async () => {
  const sources = Object.entries(FAILURES).map((
    [name, [change]],
  ) => [`${name}.go`, solution("go", change)]);
  const files = Object.fromEntries(sources);
  const { byName } = await gradeFiles(files, { only: ["initial election"] });
  for (const [name, [, kind, message]] of Object.entries(FAILURES)) {
    const [{ passed, exception, message: reason }] = byName[name].marks;
    const line = locationOf("raft.go", files[`${name}.go`], "// here");
    assertEquals(
      [name, passed, exception?.name, exception?.stack[0]],
      [name, false, kind, line],
      reason!,
    );
    assertMatch(exception!.message, message);
  }
});

/** Its election timeout has always expired, but none of its timers is short. */
const POLLS_NANOSECONDS = solution(
  "go",
  ["= 400 * time.Millisecond", "= 400"],
  ["remaining := time.Until(rf.deadline)", "remaining := 500 * time.Millisecond"],
);

Deno.test("a failed run names the mistake, and not only its consequence", { ignore }, async () => {
  const { byName } = await gradeFiles({
    "invalid.go": solution("go", ["CommandValid: true, ", ""]),
    "entry.go": solution("go", ["rf.log[applied-rf.base].Command", "rf.log[applied-rf.base]"]),
    "lowercase.go": solution("go").replaceAll("Granted", "granted"),
    "errors.go": solution("go", inVoteHandler("rf.obsreve(1)"), ['"log"', '"log"\n"os"']),
    "unit/src/raft.go": POLLS_NANOSECONDS,
    "harmless.go": solution(
      "go",
      ["\tSuccess bool", "\tSuccess bool\nnote int"],
      [
        "\t\tapplyCh <- message",
        "applyCh <- message\nmessage.CommandValid = false\napplyCh <- message",
      ],
      ["\trf.restore()", "rf.restore()\ngo func() { for range 2000 { time.Sleep(1) } }()"],
    ),
  }, { only: ["basic agreement"] });
  assertMatch(failuresOf(byName.invalid)[0], /lacks CommandValid: true; then no agreement[^.]*$/);
  assertMatch(failuresOf(byName.entry)[0], /a whole raft.Entry.* its field Command; then no/);
  assertEquals(failuresOf(byName.lowercase)[0].match(/VoteReply.granted is not sent/g)?.length, 1);
  assertMatch(
    summaryOf(byName.errors).join("\n"),
    /"os" imported and not used\n +at raft.go:\d+\n +compile error: rf.obsreve .*\n +at raft.go/,
  );
  const line = locationOf("src/raft.go", POLLS_NANOSECONDS, "rf.deadline = ");
  assertMatch(failuresOf(byName.unit)[0], new RegExp(`no unit at ${line}: .* counts nanoseconds`));
  assertEquals(failuresOf(byName.harmless), []);
});

Deno.test("a sleep without a unit fails with the waiting line", { ignore }, async () => {
  const source = solution("go", ["time.After(heartbeatInterval):", "time.After(100):"], [
    "select {\n\t\tcase <-wake:",
    "select { // here\n\t\tcase <-wake:",
  ]);
  const { byName } = await gradeFiles({ "ann.go": source }, { only: ["initial election"] });
  const line = locationOf("raft.go", source, "// here");
  assertMatch(failuresOf(byName.ann)[0], new RegExp(`a timer at ${line}.* counts nanoseconds`));
});

Deno.test("an unknown interface gets a message that names the known one", { ignore }, async () => {
  const { byName } = await gradeFiles({
    "none/raft.go": "package raft\nfunc New() {}\n",
    "other.go": "package raft\nfunc Make(addresses []string) int { return 0 }\n",
  }, { only: ["initial election"] });
  assertMatch(failuresOf(byName.none)[0], /no function Make\(peers, me, persister, applyCh\)/);
  assertMatch(failuresOf(byName.other)[0], /not supported: expected Make\(peers/);
});

Deno.test("a server may hold its lock while it sleeps or calls", { ignore }, async () => {
  const { byName } = await gradeFiles({
    "sleeps.go": solution("go", [
      "\tnext := rf",
      "\ttime.Sleep(3 * time.Millisecond)\n\tnext := rf",
    ]),
    "calls.go": solution("go", [
      '\trf.mu.Unlock()\n\tok := rf.peers[peer].Call("Raft.AppendEntries", &args, &reply)\n\trf.mu.Lock()',
      '\tok := rf.peers[peer].Call("Raft.AppendEntries", &args, &reply)',
    ]),
  }, { only: ["basic agreement", "concurrent starts"] });
  assertEquals(Object.values(byName).flatMap(failuresOf), []);
});

Deno.test("a seed repeats what a Go program prints, also in its replay", { ignore }, async () => {
  const noisy = inVoteHandler(
    "for key := range map[int]int{1: 0, 2: 0, 3: 0} { " +
      'log.Println("noise", key, rand.Int(), time.Now().UnixNano()) }; ' +
      'if args.Term > 2 { panic("enough") }',
  );
  const files = { "ann.go": solution("go", noisy) };
  const options = { only: ["many elections"], showOutput: true };
  const both = await gradeFiles(files, { ...options, seeds: 2 });
  const second = await gradeFiles(files, { ...options, seed: 2 });
  const { length } = second.warnings;
  assert(length > 10);
  assertEquals(both.warnings.slice(-length), second.warnings);
  assertNotEquals(both.warnings[1], second.warnings[1]);
  const printed = /noise \d \d+ \d+/.exec(second.warnings.at(1)!)![0];
  assert(Object.values(second.pages)[0].includes(printed));
});
