/** These tests install the npm package into empty projects, from an archive and from a git URL. */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { type Harness, portBlock, ROOT, skippedIf } from "../../../tools/harness/harness.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import {
  archive,
  copySources,
  INSTALL_MS,
  runOk,
  startIn,
} from "../../../tools/harness/npm_project.ts";
import { sweepCases } from "../../runner/sweeps.ts";
import { allPages, readPage } from "../../../tools/harness/manual_page.ts";
import { compile, compileManual, TYPE_CHECK_PACKAGES } from "./manual_programs.ts";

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

/** Creates a repository with the current sources, including uncommitted changes. */
async function repository(harness: Harness): Promise<string> {
  const directory = harness.temporaryDirectory();
  const configuration = JSON.parse(Deno.readTextFileSync(join(ROOT, "deno.json")));
  assertEquals(
    configuration.version,
    JSON.parse(Deno.readTextFileSync(join(ROOT, "package.json"))).version,
  );
  copySources(directory);
  const author = ["-c", "user.name=test", "-c", "user.email=test@example.org"];
  for (const words of [["init", "-q"], ["add", "."], ["commit", "-q", "-m", "all"]]) {
    await runOk(harness, directory, git!, ...author, ...words);
  }
  return `git+file://${directory}`;
}

const OLDEST_TYPESCRIPT = "5.2";
const OLDEST_COMPILER = `typescript-oldest@npm:typescript@${OLDEST_TYPESCRIPT}`;

/** It uses every module of the package, and passes methods to `map`, as programs of 0.6.0 did. */
const OLD_PROGRAM = `
import { Client } from "trilog";
export * as testing from "trilog/testing";
import { type Prng, startNode } from "trilog/raft";
import { simulate, type SimulationReport } from "trilog/raft/testing";
const machine = () => ({ apply: (n: number) => "a" + n, snapshot: () => [], restore() {} });
const member = await startNode({ name: "a", peers: {}, directory: "a", token: "t", machine });
export const result: string = await member.propose(1);
// @ts-expect-error: the machine decides the type of a command.
member.propose("text");
export const report: SimulationReport = await simulate(machine, { command: (r: Prng) => r.next() });
const client = await Client.connect({ bootstrap: [] });
const queue = client.queue<number, number>("q");
export const added = [[{ data: 1 }]].map(queue.addMany, queue);
export const ran = ["a"].map(queue.schedules.runNow, queue.schedules);
// @ts-expect-error: the queue decides the type of the value, and not the other way round.
queue.process((job) => (job.send(queue, "text"), 1));
`;

/** Checks the package's declarations with the oldest compiler that the manual promises. */
async function compileWithOldest(harness: Harness, project: string) {
  assertMatch(
    readPage("docs/client-library.md"),
    new RegExp(`TypeScript\\s${OLDEST_TYPESCRIPT}\\sor`),
  );
  Deno.writeTextFileSync(join(project, "old.mts"), OLD_PROGRAM);
  const compilerOptions = {
    noEmit: true,
    strict: true,
    module: "nodenext",
    target: "es2022",
    lib: ["es2022", "dom", "esnext.disposable"],
    types: [],
    skipDefaultLibCheck: true,
  };
  Deno.writeTextFileSync(
    join(project, "old.json"),
    JSON.stringify({ compilerOptions, files: ["old.mts"] }),
  );
  const tsc = startIn(
    harness,
    project,
    node!,
    "node_modules/typescript-oldest/bin/tsc",
    "-p",
    "old.json",
  );
  assertEquals(await tsc.status(INSTALL_MS), 0, tsc.text("stdout"));
}

/** Writes a program of tests/e2e, with a last line that prints the result of `call`. */
function writeProgram(path: string, source: string, call: string): void {
  Deno.writeTextFileSync(
    path,
    `${readPage(`tests/e2e/packaging/${source}`)}console.log(await ${call});`,
  );
}

/** Compiles a program with TypeScript's strictest settings, which also check the package's types. */
async function runStrictProgram(harness: Harness, project: string, bootstrap: string) {
  writeProgram(join(project, "jobs.ts"), "package_jobs_program.ts", `runJobs("${bootstrap}")`);
  Deno.writeTextFileSync(
    join(project, "required.cts"),
    'import { TrilogError } from "trilog"; console.log(new TrilogError("usage", "text").code);',
  );
  await compile(harness, project, "--noUncheckedIndexedAccess", "jobs.ts", "required.cts");
  const output = await runOk(harness, project, node!, "jobs.js");
  assertEquals(output, "ann | no recipient | nightly | true | false\n");
  assertEquals(await runOk(harness, project, node!, "required.cjs"), "usage\n");
}

/** Checks the types of queues with real validators, and those of the manual's programs. */
async function runValidatedProgram(harness: Harness, project: string, bootstrap: string) {
  writeProgram(join(project, "types.ts"), "package_types_program.ts", `runQueues("${bootstrap}")`);
  await compileManual(harness, project, { root: ROOT, pages: allPages() }, "types.ts");
  const lineOf = (name: string) => `${name} | 5 | true | dead after 1 | 1 | 1\n`;
  const output = await runOk(harness, project, node!, "types.js");
  assertEquals(output, ["zod", "valibot", "arktype"].map(lineOf).join(""));
}

const SOURCES = [["an archive", archive], ["a git URL", repository]] as const;

// From a git URL, npm builds the whole package once more.
for (const [how, source] of sweepCases(SOURCES, ([, source]) => source === archive)) {
  const { test } = skippedIf(!npm || !node || (source === repository && !git));
  test(`npm installs the library and the command from ${how}`, async (harness) => {
    const project = harness.temporaryDirectory();
    Deno.writeTextFileSync(join(project, "package.json"), '{"private":true,"type":"module"}');
    Deno.writeTextFileSync(join(project, "main.js"), PROGRAM);
    const quiet = ["--no-audit", "--no-fund", "--prefer-offline"];
    const tools = source === archive
      ? [...TYPE_CHECK_PACKAGES, OLDEST_COMPILER]
      : ["--allow-git=root"];
    await runOk(harness, project, npm!, "install", ...quiet, await source(harness), ...tools);
    const version = await runOk(harness, project, npm!, "exec", "trilog", "--", "--version");
    assertMatch(version, /^trilog /);
    await runOk(
      harness,
      project,
      node!,
      "--eval",
      'require("trilog/raft"), import("trilog/raft/testing")',
    );

    // Start the command as npx does, but without npm's processes, which do not forward SIGTERM.
    const command = join(project, "node_modules", ".bin", "trilog");
    const flags = ["--data", join(project, "data"), "--base-port", String(portBlock())];
    const up = startIn(harness, project, command, "up", "--json", "--managers=1", ...flags);
    const { text } = await up.line("stdout", /^\{/);
    const { bootstrap } = JSON.parse(text);
    const create = ["topic", "create", "orders", "--bootstrap", bootstrap];
    assertStringIncludes(await runOk(harness, project, command, ...create), "created topic");
    assertEquals(await runOk(harness, project, node!, "main.js", bootstrap), "true one apple\n");
    if (source === archive) {
      await compileWithOldest(harness, project);
      await runStrictProgram(harness, project, bootstrap);
      await runValidatedProgram(harness, project, bootstrap);
    }
    assertEquals(await up.terminate(), 0);
  });
}
