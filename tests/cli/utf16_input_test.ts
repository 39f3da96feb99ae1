/** These tests give every reader of users' text a file as Windows PowerShell saves it. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { TerminalSession } from "../../lib/cli/apps/terminal_session.ts";
import { readSecret, readToken } from "../../lib/cli/credentials/secrets.ts";
import { readTextFile } from "../../lib/terminal/deno_text_file.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { utf16 } from "../support/utf16.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";

/** Returns the lines that reach the commands of a prompt, and the codes of unreadable ones. */
async function linesOf(input: Uint8Array): Promise<string[]> {
  const lines: string[] = [];
  const terminal = new FakeTerminal({ input: [input] });
  const context = { terminal, words: [], json: false, signal: new AbortController().signal };
  const session = new TerminalSession(context, { prompt: "a1", language: "atm" });
  await session.serve({
    line: (line) => void lines.push(line) ?? null,
    unreadable: ({ code }) => void lines.push(code) ?? null,
  });
  return lines;
}

Deno.test("a script in UTF-16 reaches the prompts of atm and kv line by line", async () => {
  for (const order of ["little", "big"]) {
    const script = utf16("set größe 1\r\nget größe", order);
    assertEquals(await linesOf(script), ["set größe 1", "get größe"]);
    const unmarked = await linesOf(script.subarray(2));
    assertEquals(unmarked, ["malformed", "malformed"]);
  }
});

Deno.test("a token, a password, a history and a plan may be files in UTF-16", () => {
  const path = join(temporaryDirectory(), "file");
  Deno.writeFileSync(path, utf16("sécret\r\n"), { mode: 0o600 });
  assertEquals(readToken({ tokenFile: path }), "sécret");
  assertEquals(readSecret(path, "password", {}), "sécret");
  assertEquals(readTextFile(path), "sécret\r\n");
});
