/** This test restores streams with the real program, through pipes of the shell. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { assertFails, onUnix } from "../../../tools/harness/harness.ts";
import { startServer } from "../../../tools/harness/one_server.ts";
import { asText, numberedLines } from "../../../tools/harness/queue_cluster.ts";

onUnix.test("a damaged stream is resumed or abandoned, and an earlier one is restored", async (harness) => {
  const [earlier, latest] = ["earlier", "latest"].map((name) => harness.temporaryPath(name));
  const source = ["--bootstrap", await startServer(harness)];
  await harness.runOk(["topic", "create", "logs", ...source]);
  const lines = numberedLines(0, 6_000).map((line) => line.padEnd(500, "x"));
  for (const [file, part] of [[earlier, lines.slice(0, 10)], [latest, lines.slice(10)]]) {
    await harness.runOk(["produce", "logs", "--compression", "none", ...source], asText(part));
    await harness.runOk(["cluster", "backup", file, ...source]);
  }
  const restore = (producer: string, flags: string, target: string) => {
    const line = `${producer} | "$0" cluster restore - ${flags} --bootstrap ${target}`;
    return harness.runWith("sh", ["-c", line, harness.binary, earlier, latest]);
  };
  const consumed = (target: string) => harness.runOk(["consume", "logs", "--bootstrap", target]);
  const truncated = 'head -c 2500000 "$2"';

  const resumed = await startServer(harness, "--start-closed");
  assertFails(await restore(truncated, "--check", resumed), 1, "it is truncated");
  assertStringIncludes((await restore('cat "$2"', "--check", resumed)).stdout, "6,000 messages");
  assertFails(await restore('cat "$2"', "--direct --only logs", resumed), 2, "--only or --direct");
  assertFails(await restore(truncated, "--direct", resumed), 1, "the same command resumes");
  const { stdout } = await restore('cat "$2"', "--direct --json", resumed);
  assertEquals(JSON.parse(stdout), { file: "-", topics: 1, messages: 6_000 });
  assertEquals(await consumed(resumed), asText(lines));

  const abandoned = await startServer(harness, "--start-closed");
  assertFails(await restore(truncated, "--direct", abandoned), 1, "--abandon");
  assertFails(await restore('cat "$1"', "--direct", abandoned), 1, "unfinished restore");
  // This stream never ends, so the command must stop reading it.
  const endless = await restore('(head -c 1000 "$2"; yes)', "--abandon", abandoned);
  assertStringIncludes(endless.stdout, "the restore is abandoned: 1 topic deleted");
  assertEquals((await restore('cat "$1"', "--direct", abandoned)).code, 0);
  assertEquals(await consumed(abandoned), asText(lines.slice(0, 10)));
});
