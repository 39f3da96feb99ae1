import { assert, assertEquals } from "@std/assert";
import { type CommandTable, runProgram } from "../../../lib/tools/cli/program.ts";
import { FakeTerminal } from "./fake_terminal.ts";

const commands: CommandTable = { cluster: () => import("../../../cmd/cluster.ts") };

/** A port at which no server listens. */
function unusedAddress(): string {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr as Deno.NetAddr;
  listener.close();
  return `127.0.0.1:${port}`;
}

/** Watches a cluster that is not there until the screen holds `text`; gives all that was shown. */
async function watchUntil(text: string, terminal: FakeTerminal): Promise<string> {
  const interrupt = new AbortController();
  const words = ["cluster", "status", "--watch", "--bootstrap", unusedAddress()];
  const startMs = performance.now();
  const ended = runProgram(words, {
    version: "1",
    commands,
    terminal,
    onStart: () => interrupt.signal,
  });
  while (!terminal.screen.includes(text)) {
    assert(performance.now() - startMs < 20_000, terminal.screen);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  interrupt.abort();
  assertEquals(await ended, 130);
  return terminal.screen;
}

Deno.test("status --watch says within two seconds that no manager answers, and goes on until Ctrl-C", async () => {
  await watchUntil(
    "TROUBLE: no manager has answered for 1",
    new FakeTerminal({ isTerminal: true }),
  );
});

Deno.test("status --watch fits a small window, and counts the lines that do not", async () => {
  const terminal = new FakeTerminal({ isTerminal: true, rows: 4, columns: 60 });
  const shown = await watchUntil("more lines", terminal);
  for (const screen of shown.split("\x1b[H")) {
    const rows = screen.split("\n");
    assert(rows.length <= 4 && rows.every((row) => row.length <= 60), screen);
  }
});
