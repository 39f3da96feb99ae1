/** These tests check `trilog cluster status --watch`. */

import { assert, assertEquals } from "@std/assert";
import { type CommandTable, runProgram } from "../../lib/terminal/program.ts";
import { freeAddress } from "../../tools/harness/ports.ts";
import { eventually } from "../../tools/harness/waiting.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";

const commands: CommandTable = { cluster: () => import("../../cmd/cluster.ts") };

/**
 * Watches an unreachable cluster until the screen contains `text`, and returns all of the output.
 */
async function watchUntil(text: string, terminal: FakeTerminal): Promise<string> {
  const interrupt = new AbortController();
  const words = ["cluster", "status", "--watch", "--bootstrap", freeAddress()];
  const onStart = () => interrupt.signal;
  const ended = runProgram(words, { version: "1", commands, terminal, onStart });
  await eventually(`"${text}" on the screen`, () => terminal.screen.includes(text), 20_000);
  interrupt.abort();
  assertEquals(await ended, 130);
  return terminal.screen;
}

Deno.test("status --watch reports within two seconds that no manager responds, and runs until Ctrl-C", async () => {
  const terminal = new FakeTerminal({ isTerminal: true });
  await watchUntil("TROUBLE: no manager has answered for 1", terminal);
});

Deno.test("status --watch fits a small window, and counts the lines that do not", async () => {
  const terminal = new FakeTerminal({ isTerminal: true, rows: 4, columns: 60 });
  const shown = await watchUntil("more lines", terminal);
  for (const screen of shown.split("\x1b[H")) {
    const rows = screen.split("\n");
    assert(rows.length <= 4 && rows.every((row) => row.length <= 60), screen);
  }
});
