/** These tests check that the `atm` and `kv` prompts leave the user's terminal intact. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { TerminalSession } from "../../lib/cli/apps/terminal_session.ts";
import { REPORT_MS } from "../../lib/terminal/interruption.ts";
import type { Repl, Reply } from "../../lib/terminal/repl.ts";
import { type FakeOptions, FakeTerminal } from "../terminal/fake_terminal.ts";

/** An escape sequence that sets the title of a terminal's window. */
const ESCAPE = "\x1b]0;name\x07";

/** Returns a REPL that refuses every command with the given message. */
function refusing(words: string): Repl {
  const reply: Reply = { code: "unavailable", quit: false, show: () => words };
  const response = () => Promise.resolve(reply);
  return { line: response, words: response, unreadable: () => reply };
}

function prompt(options: FakeOptions, signal = new AbortController().signal) {
  const environment = { TRILOG_HISTORY: "" };
  const terminal = new FakeTerminal({ isTerminal: true, environment, ...options });
  const session = new TerminalSession({ terminal, words: [], json: false, signal }, {
    prompt: "a1",
    language: "atm",
    interruptedStatus: 130,
    complete: () => {
      session.printLogLine(`not in a cluster: ${ESCAPE}`);
      return [];
    },
  });
  return { terminal, session };
}

Deno.test("attack: control characters from a server do not reach the client's terminal", async () => {
  const { terminal, session } = prompt({ input: ["status\r", "\t", "\x04"] });
  assertEquals(await session.serve(refusing(`error unavailable: ${ESCAPE}`)), 0);
  assertEquals(terminal.stdout, "error unavailable: \\u{1b}]0;name\\u{7}\n");
  assertStringIncludes(terminal.stderr, "not in a cluster: \\u{1b}]0;name\\u{7}\r\n");
  assertEquals(terminal.screen.includes(ESCAPE), false);
});

Deno.test("a signal at the prompt restores the terminal's settings", async () => {
  const controller = new AbortController();
  const { terminal, session } = prompt({ staysOpen: true }, controller.signal);
  const served = session.serve(refusing("no"));
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(terminal.rawModes, [true]);
  controller.abort();
  await served;
  assertEquals(terminal.rawModes, [true, false]);
});

Deno.test("after a signal, the command in flight is printed and no other starts", async () => {
  for (const isTerminal of [true, false]) {
    const controller = new AbortController();
    const input = [isTerminal ? "one\rtwo\r" : "one\ntwo\n"];
    const { terminal, session } = prompt({ isTerminal, input, staysOpen: true }, controller.signal);
    const line = (text: string) => (controller.abort(), refusing(text).line(text));
    assertEquals(await session.serve({ ...refusing("no"), line }), 130);
    assertEquals(terminal.stdout, "one\n");
  }
});

Deno.test("an interrupted script names its last line and that line's failure, even without a reader", async () => {
  for (const closesAfterBytes of [Infinity, "one\n".length]) {
    const controller = new AbortController();
    const options = { isTerminal: false, input: ["one\ntwo\nthree\n"], closesAfterBytes };
    const { terminal, session } = prompt(options, controller.signal);
    const line = (text: string) => {
      if (text === "two") controller.abort();
      return refusing(text).line(text);
    };
    await Promise.allSettled([session.serve({ ...refusing("no"), line })]);
    assertEquals(terminal.stderr, "two\ntrilog: stopped after running line 2 of the input\n");
  }
});

Deno.test("a script names its last line if its output fails, or is blocked at a signal", async () => {
  for (const isBlocked of [false, true]) {
    const controller = new AbortController();
    const { terminal, session } = prompt(
      { isTerminal: false, input: ["one\n"] },
      controller.signal,
    );
    const printed = Promise.withResolvers();
    terminal.print = () => {
      if (isBlocked) controller.abort();
      else printed.reject(new Error("EIO"));
      return printed.promise;
    };
    const served = Promise.allSettled([session.serve(refusing("no"))]);
    // Timers fire in order, so this one stands for the exit at a second Ctrl-C.
    await new Promise((resolve) => {
      controller.signal.addEventListener("abort", () => setTimeout(resolve, REPORT_MS));
      served.then(resolve);
    });
    assertEquals(terminal.stderr, "no\ntrilog: stopped after running line 1 of the input\n");
    printed.resolve();
    await served;
  }
});
