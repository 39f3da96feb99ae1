/** These tests check the reading of edited lines from a terminal. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { LineReader } from "../../lib/terminal/line_reader.ts";
import { FakeTerminal } from "./fake_terminal.ts";
import { rejectsWith } from "../support/refusals.ts";

// On a dumb terminal, readline has neither history nor completion.
Deno.env.delete("TERM");

function readerOf(terminal: FakeTerminal, options = {}): LineReader {
  const { signal } = new AbortController();
  return new LineReader(terminal, { complete: () => [], history: [], signal, ...options });
}

Deno.test("lines come one by one, in raw mode only while they are typed", async () => {
  const terminal = new FakeTerminal({ isTerminal: true, input: ["hel", "lo\rwor", "ld\r"] });
  const reader = readerOf(terminal);
  assertEquals(await reader.next("> "), "hello");
  assertEquals(terminal.rawModes, [true, false]);
  assertEquals(await reader.next("> "), "world");
  assertEquals(await reader.next("> "), null);
  assertEquals(terminal.rawModes, [true, false, true, false, true, false]);
  assertEquals(terminal.stdout, "");
});

Deno.test("a paste of several lines gives them all", async () => {
  const terminal = new FakeTerminal({ input: ["one\r\ntwo\rthr", "ee\n"] });
  const reader = readerOf(terminal);
  for (const line of ["one", "two", "three"]) assertEquals(await reader.next(""), line);
});

Deno.test("the Up key recalls the lines of this session, and then the stored ones", async () => {
  const terminal = new FakeTerminal({ input: ["new\r", "\x1b[A\r", "\x1b[A\x1b[A\r"] });
  const reader = readerOf(terminal, { history: ["oldest", "stored"] });
  for (const line of ["new", "new", "stored"]) assertEquals(await reader.next("> "), line);
});

Deno.test("Ctrl-D ends the input, and Ctrl-C discards a line and then cancels", async () => {
  const terminal = new FakeTerminal({ input: ["abc\x03def\r", "\x04", "\x03"] });
  const reader = readerOf(terminal);
  assertEquals(await reader.next("> "), "def");
  assertStringIncludes(terminal.stderr, "abc^C\r\n");
  assertEquals(await reader.next("> "), null);
  await rejectsWith("cancelled", () => reader.next("> "));
  assertEquals(terminal.rawModes.at(-1), false);
});

Deno.test("Tab completes a word, and a second Tab lists the candidates", async () => {
  const terminal = new FakeTerminal({ input: [..."a\t\tl\t\r"] });
  const reader = readerOf(terminal, { complete: () => ["alice", "adam"] });
  assertEquals(await reader.next("> "), "alice ");
  assertMatch(terminal.stderr, /adam +alice[^]*> a/);
});

Deno.test("text printed while a line is being typed appears above it", async () => {
  const terminal = new FakeTerminal({ input: ["ab", "\t", "\r"] });
  const reader: LineReader = readerOf(terminal, {
    complete: () => {
      reader.printAbove("leader lost\nleader found");
      return [];
    },
  });
  assertEquals(await reader.next("> "), "ab");
  assertStringIncludes(terminal.stderr, "\r\x1b[Jleader lost\r\nleader found\r\n");
  assertMatch(terminal.stderr, /found[^]*> ab/);
  terminal.stderr = "";
  reader.printAbove("later");
  assertEquals(terminal.stderr, "later\n");
});

Deno.test("a signal ends the line being typed and leaves raw mode", async () => {
  const controller = new AbortController();
  const terminal = new FakeTerminal({ input: ["ab", "\t"], staysOpen: true });
  const complete = () => {
    controller.abort();
    return [];
  };
  const reader = readerOf(terminal, { complete, signal: controller.signal });
  assertEquals(await reader.next("> "), null);
  assertEquals(await reader.next("> "), null);
  assertEquals(terminal.rawModes.at(-1), false);
});
