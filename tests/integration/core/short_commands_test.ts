/** These tests run commands that a script calls again and again, against a real server. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { onUnix, processes } from "../../../tools/harness/harness.ts";
import { startServer } from "../../../tools/harness/one_server.ts";

processes.test("short runs of a group take the oldest messages of any partition", async (harness) => {
  const bootstrap = ["--bootstrap", await startServer(harness)];
  const run = (words: string, input = "") =>
    harness.runOk([...words.split(" "), ...bootstrap], input);
  await run("topic create tasks --partitions 4");
  const order = [2, 1, 0, 2];
  for (const [at, partition] of order.entries()) {
    await run(`produce tasks --partition ${partition}`, `${at}a\n${at}b\n`);
  }
  // With --follow, the empty partition does not respond.
  for (const [at, flags] of ["", " --follow", "", ""].entries()) {
    assertEquals(await run(`consume tasks --group report --max 2${flags}`), `${at}a\n${at}b\n`);
  }
});

processes.test("kv stores the bytes of a file or of standard input", async (harness) => {
  const bootstrap = await startServer(harness);
  const kv = (words: string[], input = "") =>
    harness.run(["kv", "--bootstrap", bootstrap, ...words], input);
  const file = harness.temporaryPath("value");
  const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
  Deno.writeFileSync(file, bytes);
  await kv(["set", "all", "--value-file", file, "--ttl", "1h"]);
  const entry = JSON.parse((await kv(["get", "all", "--json"])).stdout);
  assertEquals([entry.valueBase64, "expiresAt" in entry], [bytes.toBase64(), true]);
  await kv(["set", "text", "-"]);
  await kv(["cas", "text", "-", "--value-file", "-"], "one\r\ntwo\n");
  assertEquals((await kv(["get", "text"])).stdout, "one\r\ntwo\n\n");
  for (const words of [["set", "text", "twice"], ["get", "text"], []]) {
    assertEquals((await kv([...words, "--value-file", file])).code, 2);
  }
  Deno.writeFileSync(file, new Uint8Array(limits.valueBytes + 1));
  assertStringIncludes(
    (await kv(["set", "text", "--value-file", file])).stderr,
    "at most 1MiB",
  );
});

onUnix.test("an argument that is not UTF-8 is refused", async (harness) => {
  const kv = [...harness.launcher, "kv", "--bootstrap", await startServer(harness)];
  const set = (escapes: string) =>
    harness.runWith("sh", ["-c", `"$@" set word "$(printf '${escapes}')"`, "-", ...kv]);
  assertEquals((await set("caf\\303\\251")).stderr, "");
  assertStringIncludes((await set("caf\\351")).stderr, "an argument is not UTF-8");
  assertEquals((await harness.runOk([...kv.slice(-3), "get", "word"])).trim(), "café");
});
