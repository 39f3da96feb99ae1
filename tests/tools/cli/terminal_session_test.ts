import { assertEquals, assertStringIncludes } from "@std/assert";
import { TerminalSession } from "../../../lib/tools/applications/terminal_session.ts";
import type { Repl, Reply } from "../../../lib/tools/cli/repl.ts";
import { type FakeOptions, FakeTerminal } from "./fake_terminal.ts";

/** Renames a terminal's window. */
const ESCAPE = "\x1b]0;name\x07";

/** A server that answers everything with a refusal in these words. */
function refusing(words: string): Repl {
  const reply: Reply = { code: "unavailable", quit: false, show: () => words };
  const answer = () => Promise.resolve(reply);
  return { line: answer, words: answer, unreadable: () => reply };
}

function prompt(options: FakeOptions, signal = new AbortController().signal) {
  const environment = { TRILOG_HISTORY: "" };
  const terminal = new FakeTerminal({ isTerminal: true, environment, ...options });
  const session = new TerminalSession({ terminal, words: [], json: false, signal }, {
    prompt: "a1",
    language: "atm",
    interruptedStatus: 130,
    complete: () => {
      session.note(`not in a cluster: ${ESCAPE}`);
      return [];
    },
  });
  return { terminal, session };
}

Deno.test("attack: what a server says acts on the terminal of its client", async () => {
  const { terminal, session } = prompt({ input: ["status\r", "\t", "\x04"] });
  assertEquals(await session.serve(refusing(`error unavailable: ${ESCAPE}`)), 0);
  assertEquals(terminal.stdout, "error unavailable: \\u{1b}]0;name\\u{7}\n");
  assertStringIncludes(terminal.stderr, "not in a cluster: \\u{1b}]0;name\\u{7}\r\n");
  assertEquals(terminal.screen.includes(ESCAPE), false);
});

Deno.test("a signal at the prompt gives the terminal back as it was", async () => {
  const controller = new AbortController();
  const { terminal, session } = prompt({ staysOpen: true }, controller.signal);
  const served = session.serve(refusing("no"));
  await new Promise((resolve) => setTimeout(resolve, 0));
  assertEquals(terminal.rawModes, [true]);
  controller.abort();
  await served;
  assertEquals(terminal.rawModes, [true, false]);
  // The end of bracketed paste.
  assertStringIncludes(terminal.stderr, "\x1b[?2004l");
});
