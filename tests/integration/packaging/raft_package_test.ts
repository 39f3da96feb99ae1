/** These tests run `trilog/raft` from both npm packages, in both formats and both runtimes. */

import { assertEquals } from "@std/assert";
import { copySync } from "@std/fs";
import { join } from "@std/path";
import { issueCertificate, openAuthority } from "../../../lib/cli/tls/certificate_authority.ts";
import { type Harness, processes, skippedIf } from "../../../tools/harness/harness.ts";
import { builtPackage } from "../../../tools/harness/npm_project.ts";
import { freePort } from "../../../tools/harness/ports.ts";
import { execute, findProgram } from "../../../tools/harness/programs.ts";

const node = findProgram("node");
const DENO = [Deno.execPath(), "run", "--quiet", "--no-prompt"];
const FOLDERS = { "trilog": "package", "trilog-client": "client/package" };

const read = (path: string) => Deno.readTextFileSync(join(import.meta.dirname!, path));

/** Runs a command in a project with the package `name` and `program` as main.mjs. */
async function runWith(harness: Harness, name: string, program: string, words: string[]) {
  const cwd = harness.temporaryDirectory();
  copySync(join(await builtPackage(harness), FOLDERS[name]), join(cwd, "node_modules", name));
  Deno.writeTextFileSync(join(cwd, "package.json"), `{"dependencies":{"${name}":"*"}}`);
  Deno.writeTextFileSync(join(cwd, "main.mjs"), program);
  const { printed, code } = await execute(words, { cwd, timeoutMs: 60_000 });
  assertEquals([printed, code], ["done\n", 0]);
}

const CASES = [
  ["Node.js", [node], "trilog", "import"],
  ["Node.js", [node], "trilog-client", "require"],
  ["Deno", [...DENO, "-RWN"], "trilog-client", "import"],
] as const;

for (const [runtime, command, name, how] of CASES) {
  const { test } = skippedIf(command[0] === null);
  test(`nodes leave their host as it was: ${how} ${name}/raft in ${runtime}`, async (harness) => {
    const ports = [0, 1, 2].map(() => String(freePort()));
    await runWith(harness, name, read("raft_program.js"), [
      ...command,
      "main.mjs",
      name,
      how,
      ...ports,
    ]);
  });
}

skippedIf(node === null).test(
  "a node with TLS in Node.js tells a member without TLS why it fails",
  async (harness) => {
    const folder = harness.temporaryPath("tls");
    await issueCertificate(folder, await openAuthority(folder), "127.0.0.1", 2);
    const words = [node, "main.mjs", folder, String(freePort()), String(freePort())];
    await runWith(harness, "trilog", read("raft_tls_program.js"), words);
  },
);

processes.test("make needs no permissions in the package", async (harness) => {
  const [, example] = /```ts\n(.*?)```/s.exec(read("../../../lib/consensus/embedded/README.md"))!;
  const program = `${example.replaceAll(": number", "")}console.log("done");`;
  await runWith(harness, "trilog", program, [...DENO, "main.mjs"]);
});
