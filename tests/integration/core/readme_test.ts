/**
 * This test runs the commands that build and install trilog, in a clean copy of the project. They
 * are those of README.md, docs/operations/install.md and docs/recipes.md. The runner in docs/
 * runs the rest of these pages with the result of one build.
 */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { type Harness, type RunningProcess, skippedIf } from "../../../tools/harness/harness.ts";
import { isFree } from "../../../tools/harness/ports.ts";
import { copyAsClone } from "../../support/clean_copy.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { partsOf, readPage } from "../../../tools/harness/manual_page.ts";
import { skipIf } from "../../../tools/harness/skipping.ts";

const git = findProgram("git");
const npx = findProgram("npx");

/** The builds take a minute on an idle machine. */
const TIMEOUT_MS = 600_000;
const DEFAULT_PORT = 9001;

/** Returns the code blocks that a page leaves to this test. */
function blocksOf(page: string): string[] {
  return partsOf(readPage(page))
    .filter((part) => part.kind === "block" && part.annotations["tested by"] !== undefined)
    .map(({ text }) => text);
}

async function cleanCopy(harness: Harness): Promise<string> {
  // The commands create projects beside the clone.
  const copy = join(harness.temporaryDirectory(), "trilog");
  await copyAsClone(copy);
  return copy;
}

function start(harness: Harness, directory: string, script: string): RunningProcess {
  const prefix = 'cd "$0"; unset TRILOG_BOOTSTRAP\n';
  return harness.startCommand("bash", "-e", "-o", "pipefail", "-c", prefix + script, directory);
}

/** Runs commands until they end, and returns their standard output. */
async function run(harness: Harness, directory: string, script: string): Promise<string> {
  const process = start(harness, directory, script);
  await process.endInput();
  assertEquals(await process.status(TIMEOUT_MS), 0, `${script}\n${process.text("stderr")}`);
  return process.text("stdout");
}

/** Runs a command that starts a server at the default address, and stops it as Ctrl-C does. */
async function serveOnce(harness: Harness, directory: string, command: string): Promise<void> {
  const script = `set -m
    (${command}
    ) 2> server.log &
    trap 'kill -INT -- -$!; wait' EXIT
    until grep -s 'listening on' server.log; do kill -0 $!; sleep 0.2; done`;
  assertMatch(await run(harness, directory, script), /^listening on 127\.0\.0\.1:9001$/m);
}

const isPortTaken = skipIf(!isFree(DEFAULT_PORT), `port ${DEFAULT_PORT} is in use`);
const { test } = skippedIf(git === null || npx === null || isPortTaken);

test("the README's commands build trilog and install its library in a clean copy", async (harness) => {
  const [first, install, underFaults] = blocksOf("README.md");
  const [serve, runTests] = first.split("\n");
  // .ci/run runs this command, whose tests run the demo.
  assertMatch(runTests, /^npx -y deno@[\d.]+ task test$/);
  // tests/runner/basics_slow_test.ts and docs/chaos.md run short forms of the first two.
  assertEquals(
    [...underFaults.matchAll(/^npx -y deno@[\d.]+ (.*)$/gm)].map(([, words]) => words),
    ["test -A", "test -A -- --chaos kill,partition", "task demo"],
  );
  assertEquals(blocksOf("docs/operations/install.md")[0], install);

  const copy = await cleanCopy(harness);
  await serveOnce(harness, copy, serve);
  const library = `node -e 'import("trilog").then(({ Client }) => console.log(Client.name))'`;
  const installed = await run(harness, copy, `${install}${library}\ntrilog --version`);
  assertMatch(installed, /^\w*Client\ntrilog \d/m);
  const [example] = blocksOf("docs/recipes.md");
  // The package has just been built with the same command.
  const [build, ...steps] = example.split("\n");
  assertStringIncludes(install, `\n${build}\n`);
  const packaged = await run(
    harness,
    copy,
    `${steps.join("\n")}test -f web.ts\nnpx --no trilog -- --version`,
  );
  assertMatch(packaged, /^trilog \d/m);
});

Deno.test("deno.lock, which every task downloads, has none of the tests' packages", () => {
  const packagesOf = (path: string) => Object.keys(JSON.parse(readPage(path)).npm);
  const ofTests = packagesOf("tests/support/packages.lock");
  const shared = packagesOf("deno.lock").filter((name) => ofTests.includes(name));
  assertEquals(shared, [], "restore deno.lock, and load these with tests/support/packages.ts");
});
