/** These tests check the progress line and its summary. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { Progress, waitUntilDone } from "../../lib/terminal/progress.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { FakeTerminal } from "./fake_terminal.ts";

Deno.test("on a terminal, the line is redrawn five times per second and followed by the summary", async () => {
  const terminal = new FakeTerminal({ isTerminal: true });
  const clock = new VirtualClock();
  const progress = new Progress({ terminal, clock, verb: "sent" });
  progress.add(1_000, 102_400);
  assertEquals(terminal.stderr, "");
  await clock.run(200);
  assertEquals(terminal.stderr, "\r\x1b[K1,000 messages sent, 5,000/s, 100KiB");
  terminal.stderr = "";
  progress.add(1_000, 102_400);
  await clock.run(800);
  terminal.stderr = "";
  progress.setSummarySuffix("3 retried");
  progress.finish();
  assertEquals(terminal.stderr, "\r\x1b[K2,000 messages sent (200KiB) in 1s, 2,000/s, 3 retried\n");
  assertEquals(clock.pendingTimers, 0);
});

Deno.test("a pipe gets only the summary, and --json gets nothing", async () => {
  const clock = new VirtualClock();
  const pipe = new FakeTerminal();
  const progress = new Progress({ terminal: pipe, clock, verb: "read" });
  progress.add(1, 5);
  await clock.run(500);
  progress.finish();
  assertEquals(pipe.stderr, "1 message read (5B) in 500ms, 2/s\n");
  const silent = new FakeTerminal({ isTerminal: true });
  const quiet = new Progress({ terminal: silent, clock, verb: "y", silent: true });
  await clock.run(500);
  quiet.finish();
  assertEquals([silent.stderr, clock.pendingTimers], ["", 0]);
});

Deno.test("failed work has a summary only if something was counted", async () => {
  const terminal = new FakeTerminal();
  const clock = new VirtualClock();
  const fail = () => Promise.reject(new Error("no such topic"));
  const progress = new Progress({ terminal, clock, verb: "read" });
  await assertRejects(() => progress.during(fail), Error, "no such topic");
  assertEquals([terminal.stderr, clock.pendingTimers], ["", 0]);
  progress.add(1, 5);
  await assertRejects(() => progress.during(fail));
  assertEquals(terminal.stderr, "1 message read (5B) in 0ms, 0/s\n");
});

Deno.test("the line never wraps", async () => {
  const terminal = new FakeTerminal({ isTerminal: true, columns: 20 });
  const clock = new VirtualClock();
  const progress = new Progress({ terminal, clock, verb: "sent" });
  await clock.run(200);
  assertEquals(terminal.stderr.replace("\r\x1b[K", "").length <= 19, true);
  progress.finish();
});

Deno.test("each intermittent stall is reported once", async () => {
  const terminal = new FakeTerminal();
  const clock = new VirtualClock();
  let trouble: string | null = null;
  const texts = { verb: "read", idle: "nothing comes" };
  const progress = new Progress({ terminal, clock, ...texts, stallReason: () => trouble });
  for (let at = 0; at < 5; at += 1) {
    for (trouble of ["b1 is silent", null]) await clock.run(3_000);
  }
  trouble = "b2 is silent";
  await clock.run(3_000);
  assertEquals(terminal.stderr.split("\n"), [
    "waiting: b1 is silent",
    "waiting: nothing comes",
    "waiting: b2 is silent",
    "",
  ]);
  progress.finish();
});

Deno.test("no line is drawn if the reader of a pipe may write to the same terminal", async () => {
  const terminal = new FakeTerminal({ isTerminal: true, isPiped: true });
  const clock = new VirtualClock();
  const progress = new Progress({ terminal, clock, verb: "read" });
  await clock.run(1_000);
  assertEquals(terminal.stderr, "");
  progress.finish();
});

/** Waits with polls that fail with `code` from `fromMs` to `toMs`, and are done after 100 s. */
async function waitThroughFailures(code, fromMs: number, toMs: number) {
  const [terminal, clock] = [new FakeTerminal(), new VirtualClock()];
  const startMs = clock.monotonicMs();
  const poll = () => {
    const nowMs = clock.monotonicMs() - startMs;
    return nowMs >= fromMs && nowMs < toMs
      ? Promise.reject(new TrilogError(code, "Cannot poll: no quorum"))
      : Promise.resolve({ text: "moving", done: nowMs >= 100_000 });
  };
  const output = { terminal, signal: new AbortController().signal };
  const outcome = waitUntilDone(output, poll, clock).catch((error) => error.code);
  await clock.run(101_000);
  return [await outcome, terminal.stderr];
}

Deno.test("a wait continues through a short outage, and says why it waits", async () => {
  const printed = "moving\nwaiting: no quorum\n";
  assertEquals(await waitThroughFailures("unavailable", 1_000, 50_000), [
    true,
    `${printed}moving\n`,
  ]);
  assertEquals(await waitThroughFailures("unavailable", 1_000, 70_000), ["unavailable", printed]);
});

Deno.test("a wait ends at once if its first poll fails, or if a poll is refused", async () => {
  assertEquals(await waitThroughFailures("unavailable", 0, 1_000), ["unavailable", ""]);
  assertEquals(await waitThroughFailures("no_such_topic", 1_000, 2_000), [
    "no_such_topic",
    "moving\n",
  ]);
});
