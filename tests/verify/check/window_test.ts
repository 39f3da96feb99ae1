/**
 * These tests check the window, which is the set of contradicting operations that is shown if a
 * history has no valid order.
 */

import { assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { explain } from "../../../lib/verify/check/explain.ts";
import { operationsOf } from "../../../lib/verify/check/history.ts";
import { checkHistory } from "../../../lib/verify/check/linearizability.ts";
import { describeOperation } from "../../../lib/verify/check/models/model.ts";
import type { ModelName } from "../../../lib/verify/check/models/models.ts";
import { append, balance, type Bar, deposit, historyOf, read, readAt, write } from "./bars.ts";
import { simulatedHistory } from "./simulated.ts";

/** Defines a test that expects the operations in `window` to be shown for these bars. */
function testWindow(
  sentence: string,
  model: ModelName,
  bars: readonly Bar[],
  window: string[],
): void {
  Deno.test(`the window shows ${sentence}`, () => {
    const { violation } = checkHistory(historyOf(bars), model);
    assertEquals(violation?.window.map((operation) => describeOperation(operation)), window);
    assertEquals(violation?.isSmallest, true);
  });
}

testWindow("a stale read and the write that it missed", "register", [
  write(1, [1, 2]),
  read(1, [3, 4]),
  write(2, [5, 6]),
  read(1, [7, 8]),
  read(2, [9, 10]),
  write(3, [11, 12]),
], ["write 2 -> ok", "read -> 1"]);

testWindow("only the read of a value that was never written", "register", [
  write(1, [1, 2]),
  read(9, [3, 4]),
  read(1, [5, 6]),
], ["read -> 9"]);

testWindow("two reads that go back, without the write that both overlap", "register", [
  write(1, [1, 2]),
  write(2, [3, 8]),
  read(2, [4, 5]),
  read(1, [6, 7]),
], ["read -> 2", "read -> 1"]);

testWindow("a lost update with both updates", "bank", [
  deposit("a", 1, [1, 4]),
  deposit("b", 5, [2, 3]),
  deposit("a", 1, [5, 6]),
  balance("b", 5, [7, 8]),
  balance("a", 1, [9, 10]),
], ['deposit "a" 1 -> ok', 'deposit "a" 1 -> ok', 'balance "a" -> 1']);

testWindow("a message that was acknowledged and is gone", "queue", [
  append("a", 0, [1, 2]),
  append("b", 1, [3, 4]),
  readAt(0, "a", [5, 6]),
  readAt(1, null, [7, 8]),
], ['append "b" -> 1', "read 1 -> null"]);

testWindow("no irrelevant write of unknown outcome", "register", [
  write(5, [1]),
  write(2, [3, 4]),
  read(2, [5, 6]),
  read(null, [7, 8]),
], ["read -> 2", "read -> null"]);

testWindow("no independent later violation", "register", [
  write(1, [1, 2]),
  write(2, [3, 4]),
  read(1, [5, 8]),
  read(77, [6, 10]),
], ["write 2 -> ok", "read -> 1"]);

testWindow("a later response that caused the contradiction", "queue", [
  append("m", null, [1]),
  append("y", 1, [2, 3]),
  readAt(1, "y", [4, 5]),
  readAt(0, "q", [6, 7]),
], ['read 0 -> "q"']);

testWindow("a message that is further back than there are others", "queue", [
  append("m", null, [1]),
  append("y", 1, [2, 3]),
  append("z", 3, [4, 5]),
  readAt(2, "m", [6, 7]),
], ['read 2 -> "m"']);

Deno.test("the window of a long history is as small as that of a short one", () => {
  const options = { clients: 6, operations: 2_000, keys: 1, unknown: 0.002 };
  const events = simulatedHistory("register", new Prng(11), options);
  const reads = events.filter(({ type, f }) => type === "ok" && f === "read");
  const wrong = reads[Math.floor(reads.length * 0.9)];
  const changed = events.map((event) => event === wrong ? { ...event, value: 77 } : event);
  const { violation } = checkHistory(operationsOf(changed), "register");
  assertEquals(violation?.window.map((operation) => operation.output), [77]);
});

Deno.test("only the beginning of a long window is listed", () => {
  const bars = Array.from({ length: 50 }, (_, n) => append(n, n, [n * 2, n * 2 + 1]));
  bars.push({ f: "end", output: 0, at: [200, 201] });
  let asked = 0;
  const isOutOfTime = () => (asked += 1) > 1;
  const lines = explain(checkHistory(historyOf(bars), "queue", { isOutOfTime }));
  assertEquals(lines.length, 45);
  assertEquals(lines.at(-3), "  and 11 more");
});

Deno.test("if the budget runs out, the window contains all operations that were examined", () => {
  const bars = [write(1, [1, 2]), write(2, [3, 4]), read(1, [5, 6])];
  let asked = 0;
  const isOutOfTime = () => (asked += 1) > 1;
  const { violation } = checkHistory(historyOf(bars), "register", { isOutOfTime });
  assertEquals(violation?.window.length, 3);
  assertEquals(violation?.isSmallest, false);
});

Deno.test("a violation is explained in words", () => {
  const bars: Bar[] = [
    { process: "a", f: "set", key: "k", input: "1", at: [1, 2.5] },
    { process: "b", f: "set", key: "k", input: "2", at: [3, 4] },
    { process: "a", f: "get", key: "k", output: "1", at: [5, 6] },
    { process: "a", f: "get", key: "other", output: null, at: [7, 8] },
  ];
  assertEquals(explain(checkHistory(historyOf(bars), "kv")), [
    'not linearizable: key "k"',
    "These 2 operations cannot be ordered, regardless of the effects and the order of the others:",
    '  process b  set "k" "2" -> ok  3..4 ms',
    '  process a  get "k" -> "1"     5..6 ms',
    'The longest order: key "k", 2 of 3 operations, leading to "2".',
    'No order can explain the response to: process a, get "k" -> "1".',
  ]);
});

Deno.test("a linearizable history is reported in one line, and an undecided one with the exhausted budget", () => {
  const bars: Bar[] = [write(1, [1, 2])];
  assertEquals(explain(checkHistory(historyOf(bars), "register")), [
    "linearizable: 1 operation on 1 object",
  ]);
  assertEquals(explain(checkHistory(historyOf(bars), "register", { maxSteps: 0 })), [
    "unknown: the steps budget ran out before one object was decided (1 operation on 1 object)",
    "  0 of 1 operation, leading to null",
  ]);
});
