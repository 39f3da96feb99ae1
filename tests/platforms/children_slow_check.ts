/** These checks stop and kill the commands that run servers as their children. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  eventually,
  type Harness,
  portBlock,
  processes,
  ROOT,
  skippedIf,
} from "../../tools/harness/harness.ts";
import { skipIf } from "../../tools/harness/skipping.ts";
import { isAlive } from "../../tools/harness/process_table.ts";
import { stubEnv } from "../support/surroundings.ts";

const START = { timeoutMs: 180_000 };
const onWindows = skippedIf(skipIf(Deno.build.os !== "windows", "this system is not Windows"));

/** Starts a manager and a broker. Closing the command's input has the effect of SIGTERM. */
async function startUp(harness: Harness) {
  using _ = stubEnv("TRILOG_STOPS_WITH_STDIN", "1");
  const flags = ["--data", harness.temporaryPath("data"), "--base-port", String(portBlock())];
  const up = harness.start("up", "--json", "--managers", "1", "--brokers", "1", ...flags);
  const { processes } = JSON.parse((await up.line("stdout", /./, START)).text);
  const pids = processes.map(({ pid }) => pid);
  assert(pids.every(isAlive));
  return { up, pids };
}

processes.test("up stops its servers before it exits", async (harness) => {
  const { up, pids } = await startUp(harness);
  await up.endInput();
  assertEquals([await up.status(), pids.filter(isAlive)], [0, []]);
});

onWindows.test("the servers of a killed up end with it", async (harness) => {
  const { up, pids } = await startUp(harness);
  await up.kill();
  await eventually("the servers to end", () => !pids.some(isAlive));
});

processes.test("a server stops the brokers of its other cores", async (harness) => {
  using _ = stubEnv("TRILOG_STOPS_WITH_STDIN", "1");
  const flags = ["--listen", "127.0.0.1:0", "--data", harness.temporaryPath("data")];
  const server = harness.start("server", "--cores", "2", ...flags);
  const { lineIndex } = await server.line("stderr", /^listening on/, START);
  await server.line("stderr", /^listening on/, { ...START, from: lineIndex + 1 });
  await server.endInput();
  assertEquals(await server.status(), 0);
  assertEquals(server.lines("stderr").filter((line) => line.startsWith("trilog: ")), []);
});

processes.test("chaos pauses servers, and skips what this system cannot inject", async (harness) => {
  const isLinux = Deno.build.os === "linux";
  const chaos = harness.start(
    ...["chaos", "--chaos", isLinux ? "pause" : "pause,power,disk-full", "--duration", "8s"],
    ...["--base-port", String(portBlock()), "--html", harness.temporaryPath("report.html")],
  );
  const status = await chaos.status(300_000);
  const output = chaos.text("stderr") + chaos.text("stdout");
  assertEquals(status, 0, output);
  assertMatch(output, Deno.build.os === "windows" ? /suspension of a\d/ : /SIGSTOP of a\d/);
  if (!isLinux) assertMatch(output, /power is skipped: .* Linux\n.*disk-full is skipped: .* Linux/);
});

processes.test("chaos --app kills the user's program together with its shell", async (harness) => {
  const program = harness.temporaryPath("app.js");
  Deno.writeTextFileSync(
    program,
    `import { Client } from "${import.meta.resolve("../../lib/client/mod.ts")}";
    const client = await Client.connect({ bootstrap: Deno.env.get("TRILOG_BOOTSTRAP").split(",") });
    client.process("orders", { group: "app", leaseMs: 2000, concurrency: 1 }, async ({ value }) => {
      console.log("charged", new TextDecoder().decode(value));
      await new Promise((resolve) => setTimeout(resolve, 300));
    });`,
  );
  const app = `"${Deno.execPath()}" run -A --no-check --config "${ROOT}/deno.json" "${program}"`;
  const flags = ["--orders", "12", "--seed", "2", "--base-port", String(portBlock())];
  const chaos = harness.start("chaos", "--app", app, ...flags);
  await chaos.status(300_000);
  assertMatch(chaos.text("stdout"), /^BROKEN: it charged \d+ of 12/, chaos.text("stderr"));
});
