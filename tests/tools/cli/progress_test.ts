import { assertEquals, assertRejects } from "@std/assert";
import type { Clock } from "../../../lib/base/clock.ts";
import { Progress } from "../../../lib/tools/cli/progress.ts";
import { FakeTerminal } from "./fake_terminal.ts";

/** A clock that a test moves. */
function manualClock() {
  let nowMs = 0;
  let pending: { atMs: number; run: () => void }[] = [];
  const clock: Clock = {
    monotonicMs: () => nowMs,
    wallMs: () => nowMs,
    after(delayMs, run) {
      const timer = { atMs: nowMs + delayMs, run };
      pending.push(timer);
      return { cancel: () => pending = pending.filter((other) => other !== timer) };
    },
    nextTurn: (run) => run(),
  };
  const advance = (durationMs: number) => {
    nowMs += durationMs;
    const due = pending.filter(({ atMs }) => atMs <= nowMs);
    pending = pending.filter(({ atMs }) => atMs > nowMs);
    for (const { run } of due) run();
  };
  return { clock, advance, pendingTimers: () => pending.length };
}

Deno.test("a terminal sees the line redrawn five times a second, then the summary", () => {
  const terminal = new FakeTerminal({ isTerminal: true });
  const { clock, advance, pendingTimers } = manualClock();
  const progress = new Progress({ terminal, clock, verb: "sent" });
  progress.add(1_000, 102_400);
  assertEquals(terminal.stderr, "");
  advance(200);
  assertEquals(terminal.stderr, "\r\x1b[K1,000 messages sent, 5,000/s, 100KiB");
  terminal.stderr = "";
  progress.add(1_000, 102_400);
  advance(800);
  terminal.stderr = "";
  progress.remark("3 retried");
  progress.finish();
  assertEquals(
    terminal.stderr,
    "\r\x1b[K2,000 messages sent (200KiB) in 1s, 2,000/s, 3 retried\n",
  );
  assertEquals(pendingTimers(), 0);
});

Deno.test("a pipe sees the summary only, and --json nothing", () => {
  const { clock, advance, pendingTimers } = manualClock();
  const pipe = new FakeTerminal();
  const progress = new Progress({ terminal: pipe, clock, verb: "read" });
  progress.add(1, 5);
  advance(500);
  progress.finish();
  assertEquals(pipe.stderr, "1 message read (5B) in 500ms, 2/s\n");
  const silent = new FakeTerminal({ isTerminal: true });
  const quiet = new Progress({ terminal: silent, clock, verb: "y", silent: true });
  advance(500);
  quiet.finish();
  assertEquals([silent.stderr, pendingTimers()], ["", 0]);
});

Deno.test("work that fails has a summary only where something was counted", async () => {
  const terminal = new FakeTerminal();
  const { clock, pendingTimers } = manualClock();
  const fail = () => Promise.reject(new Error("no such topic"));
  const progress = new Progress({ terminal, clock, verb: "read" });
  await assertRejects(() => progress.during(fail), Error, "no such topic");
  assertEquals([terminal.stderr, pendingTimers()], ["", 0]);
  progress.add(1, 5);
  await assertRejects(() => progress.during(fail));
  assertEquals(terminal.stderr, "1 message read (5B) in 0ms, 0/s\n");
});

Deno.test("the line never wraps", () => {
  const terminal = new FakeTerminal({ isTerminal: true, columns: 20 });
  const { clock, advance } = manualClock();
  const progress = new Progress({ terminal, clock, verb: "sent" });
  advance(200);
  assertEquals(terminal.stderr.replace("\r\x1b[K", "").length <= 19, true);
  progress.finish();
});

Deno.test("a trouble that comes and goes is said once, another one as well", () => {
  const terminal = new FakeTerminal();
  const { clock, advance } = manualClock();
  let trouble: string | null = null;
  const texts = { verb: "read", idle: "nothing comes" };
  const progress = new Progress({ terminal, clock, ...texts, trouble: () => trouble });
  const pass = (seconds: number) => {
    for (let at = 0; at < 5 * seconds; at += 1) advance(200);
  };
  for (let at = 0; at < 5; at += 1) {
    for (trouble of ["b1 is silent", null]) pass(3);
  }
  trouble = "b2 is silent";
  pass(3);
  assertEquals(terminal.stderr.split("\n"), [
    "waiting: b1 is silent",
    "waiting: nothing comes",
    "waiting: b2 is silent",
    "",
  ]);
  progress.finish();
});

Deno.test("no line is drawn where the reader of a pipe may write to the same terminal", () => {
  const terminal = new FakeTerminal({ isTerminal: true, isPiped: true });
  const { clock, advance } = manualClock();
  const progress = new Progress({ terminal, clock, verb: "read" });
  advance(1_000);
  assertEquals(terminal.stderr, "");
  progress.finish();
});
