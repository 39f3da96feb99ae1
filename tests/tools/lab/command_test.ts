/** `trilog lab` as people use it: the page over HTTP, and the same one as a file. */

import { assertEquals, assertMatch } from "@std/assert";
import { type CommandTable, runProgram } from "../../../lib/tools/cli/program.ts";
import { replaced, temporaryFile } from "../../surroundings.ts";
import { FakeTerminal } from "../cli/fake_terminal.ts";

const commands: CommandTable = { lab: () => import("../../../cmd/lab.ts") };

function run(terminal: FakeTerminal, signal: AbortSignal, ...words: string[]): Promise<number> {
  const onStart = () => signal;
  return runProgram(["lab", ...words], { version: "1", commands, terminal, onStart });
}

Deno.test("the lab serves one page to this machine, and exports the same", async () => {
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

Deno.test("a port that this user may not have is named, without a stack trace", async () => {
  const refuse = () => {
    throw new Deno.errors.PermissionDenied("Permission denied (os error 13)");
  };
  using _ = replaced(Deno, { serve: refuse });
  const terminal = new FakeTerminal();
  assertEquals(await run(terminal, new AbortController().signal, "--port", "80"), 1);
  const state = "permission denied; choose another port with --port (invalid_argument)";
  assertEquals(terminal.stderr, `trilog: Cannot listen on 127.0.0.1:80: ${state}\n`);
});
