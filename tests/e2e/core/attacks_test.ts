/**
 * This test checks the protections against other users of the machine and against malicious message
 * contents.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { walkSync } from "@std/fs";
import { join } from "@std/path";
import { assertFails, portBlock, processes } from "../../../tools/harness/harness.ts";

processes.test("attacks: open files, foreign libraries, another role's directory, forged rows", async (harness) => {
  const data = harness.temporaryPath("data");
  const flags = ["--data", data, "--base-port", String(portBlock()), "--json"];
  // This variable makes a program load foreign code, and the common umask makes files
  // world-readable.
  const script = `umask 022; export LD_LIBRARY_PATH=/nowhere; exec "$0" up "$@"`;
  const cluster = harness.startCommand("sh", "-c", script, harness.binary, ...flags);
  const { text } = await cluster.line("stdout", /^\{/, { timeoutMs: 60_000 });
  const { bootstrap } = JSON.parse(text);
  const run = (args: string[], input = "") =>
    harness.runOk([...args, "--bootstrap", bootstrap], input);
  await run(["topic", "create", "t"]);

  const forged = "key\t7\tvalue|another\n";
  await run(["produce", "t", "--key-separator", "|"], forged);
  const rows = (await run(["consume", "t", "--with-metadata"])).trimEnd().split("\n");
  assertEquals(rows.length, 1);
  assertMatch(rows[0], /^0\t0\t[^\t]+\tkey\\u\{9\}7\\u\{9\}value\tanother$/);

  assertEquals(await cluster.terminate(), 0);
  // Running servers rename and remove files, so a file found by the walk could be gone.
  const open = [...walkSync(data)].filter(({ path }) => (Deno.statSync(path).mode! & 0o077) !== 0);
  assertEquals(open.map(({ path }) => path), []);

  const broker = ["--id", "m1", "--listen", "127.0.0.1:0", "--data", join(data, "m1")];
  assertFails(await harness.run(["broker", ...broker, "--managers", bootstrap]), 1, "manager");
});
