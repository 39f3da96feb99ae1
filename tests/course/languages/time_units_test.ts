/** These tests check which durations in Go sources are reported as lacking a unit. */

import { assertEquals } from "@std/assert";
import { durationsWithoutUnit } from "../../../lib/course/languages/go/time_units.ts";
import { solution } from "./mistakes.ts";

/** In each program, the last line uses the duration. */
const WITHOUT_UNIT = [
  "time.Sleep(300)",
  "case <-time.After(time.Duration(150 + rand.Intn(150))):",
  "rf.deadline = time.Now().Add(time.Duration(150+rf.random.Int63()%150))",
  "rf.timer.Reset(150 + time.Duration(rand.Intn(150))*time.Millisecond)",
  "const least = 400 * time.Millisecond\ntime.Sleep(least + time.Duration(rand.Intn(150)))",
  "const (\n\tleast = 150 // ms\n)\nif time.Since(rf.heard) > time.Duration(least+rand.Intn(least)) {",
  "var timeout time.Duration = 150\nif rf.role != leader && now.Sub(rf.heard) >= timeout {",
  "rf := &Raft{timeout: 300, me: me}\nelapsed := time.Since(rf.heard)\nif elapsed > rf.timeout {",
  "func draw() time.Duration {\n\tms := 150 + rand.Intn(150)\n\treturn time.Duration(ms)\n}\n" +
  "rf.timeout = draw()\nrf.deadline = now.Add(rf.timeout)",
];

const CORRECT = [
  solution("go"),
  "time.Sleep(time.Duration(150+rand.Intn(150)) * time.Millisecond)",
  "time.Sleep(time.Millisecond * 300)",
  "time.Sleep(time.Duration(150+rand.Intn(150)) *\r\n\ttime.Millisecond)",
  "ms := time.Duration(150 + rand.Intn(150))\ntime.Sleep(ms * time.Millisecond)",
  "timeout := time.Duration(150)\ntimeout *= time.Millisecond\ntime.Sleep(timeout)",
  "const least = 150 * time.Millisecond\ntime.Sleep(time.Duration(rand.Int63n(int64(least))))",
  "time.Sleep(150000000)\ntime.Sleep(150 * 1e6)\ntime.Sleep(150 * 1000 * 1000)",
  "if time.Since(rf.heard).Milliseconds() > 300 || len(rf.log) > 100 {",
  "func pause(duration time.Duration) { time.Sleep(duration) }",
  'wg.Add(1)\n// time.Sleep(300)\nlog.Print("time.Sleep(300)")',
  "const workers = 16\n\twg.Add(workers)\n\trf.sent.Add(64)",
  "timeout := 150\nfunc (rf *Raft) reset(timeout time.Duration) { rf.timer.Reset(timeout) }",
  "wait := 150\nrf.wait, rf.heard = time.Duration(wait)*time.Millisecond, now\ntime.Sleep(rf.wait)",
  "elapsed := time.Since(rf.heard)\nelapsed /= time.Millisecond\nif elapsed > 300 {",
  "a = b\nb = a\ntime.Sleep(a)\ntime.Sleep(2 * a)\ntime.Sleep(",
];

Deno.test("a plain number that is used as a duration is found, also behind names", () => {
  for (const text of WITHOUT_UNIT) {
    const line = `raft.go:${text.split("\n").length}`;
    assertEquals(durationsWithoutUnit({ "raft.go": text }), [line], text);
  }
  const files = { "config.go": "const timeout = 150", "raft.go": "time.Sleep(timeout)" };
  assertEquals(durationsWithoutUnit(files), ["raft.go:1"]);
});

Deno.test("a duration that has a unit, or may have one, is not reported", () => {
  for (const text of CORRECT) assertEquals(durationsWithoutUnit({ "raft.go": text }), [], text);
});
