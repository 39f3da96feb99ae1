/**
 * These tests check that `trilog lab` serves its page over HTTP and exports the same page as a
 * file.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { type CommandTable, runProgram } from "../../../lib/terminal/program.ts";
import { stubMethods, temporaryFile } from "../../support/surroundings.ts";
import { FakeTerminal } from "../../terminal/fake_terminal.ts";

const commands: CommandTable = { lab: () => import("../../../cmd/lab.ts") };

function run(terminal: FakeTerminal, signal: AbortSignal, ...words: string[]): Promise<number> {
  const onStart = () => signal;
  return runProgram(["lab", ...words], { version: "1", commands, terminal, onStart });
}

Deno.test("the lab serves its page on localhost, and exports the same page", async () => {
  const path = temporaryFile("lab.html");
  const end = new AbortController();
  try {
    assertEquals(await run(new FakeTerminal(), end.signal, "--export", path), 0);
    const terminal = new FakeTerminal();
    const serving = run(terminal, end.signal, "--port", "0", "--json");
    while (terminal.stdout === "") await new Promise((resolve) => setTimeout(resolve, 10));
    const { url } = JSON.parse(terminal.stdout);
    assertMatch(url, /^http:\/\/127\.0\.0\.1:\d+\/$/);
    const answer = await fetch(url);
    assertEquals([answer.status, await answer.text()], [200, await Deno.readTextFile(path)]);
    const other = await fetch(`${url}other`);
    assertEquals([other.status, await other.text()], [404, "not found\n"]);
    end.abort();
    assertEquals(await serving, 0);
  } finally {
    end.abort();
  }
});

Deno.test("a privileged port is reported without a stack trace", async () => {
  const refuse = () => {
    throw new Deno.errors.PermissionDenied("Permission denied (os error 13)");
  };
  using _ = stubMethods(Deno, { serve: refuse });
  const terminal = new FakeTerminal();
  assertEquals(await run(terminal, new AbortController().signal, "--port", "80"), 1);
  const state = "permission denied; choose another port with --port (invalid_argument)";
  assertEquals(terminal.stderr, `trilog: Cannot listen on 127.0.0.1:80: ${state}\n`);
});
