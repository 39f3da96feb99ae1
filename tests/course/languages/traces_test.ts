/** These tests check that the output of Go's tools is understood with the paths of each system. */

import { assertEquals } from "@std/assert";
import { compileErrorsIn, crashIn } from "../../../lib/course/languages/go/traces.ts";

Deno.test("a compile error names the submitted file on Unix and on Windows", () => {
  for (const path of ["/submission/my raft/log.go", "student\\p0\\submission\\my raft\\log.go"]) {
    const output = `# course/student/p0\n${path}:7:6: x redeclared\n\t${path}:3:6: other x\n`;
    assertEquals(compileErrorsIn(output), [
      { message: "x redeclared", locations: ["my raft/log.go:7"] },
      { message: "other x", locations: ["my raft/log.go:3"] },
    ]);
  }
});

Deno.test("a compile error keeps its indented lines", () => {
  const output = "/submission/raft.go:7:6: too many return values\n\thave (int)\n\twant ()\n";
  assertEquals(compileErrorsIn(output)[0].message, "too many return values; have (int); want ()");
});

Deno.test("a failure of the machine is no compile error", () => {
  assertEquals(compileErrorsIn("go: write /cache/00: no space left on device\n"), []);
});

Deno.test("a panic is found after other output, with the lines of its own goroutine", () => {
  const output = [
    "panic: only printed",
    "votes: 2panic: no luck",
    "",
    "goroutine 7 [running]:",
    "course/student/p0.(*Raft).vote(0x1)",
    "\tcourse/student/p0/submission/raft.go:12 +0x3",
    "",
    "goroutine 8 [sleep]:",
    "course/student/p0.(*Raft).tick(0x1)",
    "\t/submission/raft.go:40 +0x3",
  ].join("\n");
  const frames = [{ file: "raft.go", line: 12 }];
  assertEquals(crashIn(output), { name: "panic", message: "no luck", frames });
});
