/** The npm package in empty projects, installed from an archive and from a git URL. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { copySync } from "@std/fs";
import { join } from "@std/path";
import { type Harness, portBlock, type Running, skippedIf } from "../e2e/harness.ts";
import { findProgram } from "../programs.ts";

const ROOT = join(import.meta.dirname!, "..", "..");
/** npm may have to fetch packages, and makes the package from the sources. */
const INSTALL_MS = 500_000;

const [npm, node, git] = ["npm", "node", "git"].map((name) => findProgram(name));

const PROGRAM = `
import { Client } from "trilog";
const client = await Client.connect({ bootstrap: process.argv[2].split(",") });
const producer = client.producer({ compression: "gzip" });
const { offset } = await producer.send("orders", { key: "alice", value: "one apple" });
await producer.stop();
const consumer = client.consumer("billing", ["orders"]);
for await (const message of consumer) {
  console.log(message.offset === offset, new TextDecoder().decode(message.value));
  break;
}
await consumer.stop();
client.close();
`;

/** Runs a program in a directory to its end; gives what it printed. */
async function done(harness: Harness, directory: string, ...words: string[]): Promise<string> {
  const process = startIn(harness, directory, ...words);
  const code = await process.status(INSTALL_MS);
  assertEquals(code, 0, process.text("stderr"));
  return process.text("stdout");
}

function startIn(harness: Harness, directory: string, ...words: string[]): Running {
  return harness.startCommand("sh", "-c", 'cd "$0" && exec "$@"', directory, ...words);
}

/** A repository with the sources as they are now, committed or not. */
async function repository(harness: Harness): Promise<string> {
  const directory = harness.temporaryDirectory();
  const own = JSON.parse(Deno.readTextFileSync(join(ROOT, "deno.json")));
  assertEquals(own.version, JSON.parse(Deno.readTextFileSync(join(ROOT, "package.json"))).version);
  const files = ["deno.json", "deno.lock", "package.json", "main.ts", "compile.sh", "LICENSE"];
  const folders = ["lib", "cmd", "tests", "docs"];
  for (const name of [...files, ...folders, "package_client.ts", "README.md", ".gitignore"]) {
    copySync(join(ROOT, name), join(directory, name));
  }
  const author = ["-c", "user.name=test", "-c", "user.email=test@example.org"];
  for (const words of [["init", "-q"], ["add", "."], ["commit", "-q", "-m", "all"]]) {
    await done(harness, directory, git!, ...author, ...words);
  }
  return `git+file://${directory}`;
}

async function archive(harness: Harness): Promise<string> {
  const made = await done(harness, ROOT, Deno.execPath(), "run", "-A", "package_client.ts");
  return made.split("\n")[0];
}

for (const [how, source] of [["an archive", archive], ["a git URL", repository]] as const) {
  const { test } = skippedIf(!npm || !node || (source === repository && !git));
  test(`npm installs the library and the command from ${how}`, async (harness) => {
    const project = harness.temporaryDirectory();
    Deno.writeTextFileSync(join(project, "package.json"), '{"private":true,"type":"module"}');
    Deno.writeTextFileSync(join(project, "main.js"), PROGRAM);
    const quiet = ["--no-audit", "--no-fund", "--prefer-offline"];
    await done(harness, project, npm!, "install", ...quiet, await source(harness));
    const version = await done(harness, project, npm!, "exec", "trilog", "--", "--version");
    assertMatch(version, /^trilog /);

    // As npx starts it, but for npm's own processes, which do not pass SIGTERM on.
    const command = join(project, "node_modules", ".bin", "trilog");
    const flags = ["--data", join(project, "data"), "--base-port", String(portBlock())];
    const up = startIn(harness, project, command, "up", "--json", ...flags);
    const { text } = await up.line("stdout", /^\{/);
    const { bootstrap } = JSON.parse(text);
    const create = ["topic", "create", "orders", "--bootstrap", bootstrap];
    assertStringIncludes(await done(harness, project, command, ...create), "created topic");
    assertEquals(await done(harness, project, node!, "main.js", bootstrap), "true one apple\n");
    assertEquals(await up.terminate(), 0);
  });
}
