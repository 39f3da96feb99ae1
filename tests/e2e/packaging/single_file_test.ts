/**
 * These tests check the binary `dist/trilog` with concurrent first starts, an interrupted first
 * start and a damaged copy. The tests of self-extraction are reported as skipped if the binary was
 * built by `deno compile`.
 */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { modulesOf } from "../../../tools/build/modules.ts";
import { isSelfExtracting } from "../../../tools/harness/forms.ts";
import {
  binary,
  freeAddress,
  processes,
  skippedIf,
  sleep,
} from "../../../tools/harness/harness.ts";
import { skipIf } from "../../../tools/harness/skipping.ts";
import { currentWorkspace } from "../../../tools/harness/workspace.ts";
import { findProgram } from "../../../tools/harness/programs.ts";

const FILE = await binary();
/** A first start costs seconds, so the tests that need no empty cache share this one. */
const SHARED_CACHE = Deno.makeTempDirSync({ dir: currentWorkspace() });

/** The id of an unprivileged user, for use when the test runs as root. */
const UNPRIVILEGED = 65_534;

const selfExtracting = isSelfExtracting(FILE);
const unpacking = skippedIf(skipIf(!selfExtracting, "dist/trilog is not self-extracting"));

function start(cache: string, words: readonly string[], file = FILE): Deno.ChildProcess {
  return new Deno.Command(file, {
    args: [...words],
    env: { XDG_CACHE_HOME: cache, NO_COLOR: "1" },
    stdout: "piped",
    stderr: "piped",
  }).spawn();
}

async function run(cache: string, words: readonly string[], file = FILE) {
  const { code, stdout, stderr } = await start(cache, words, file).output();
  const decoder = new TextDecoder();
  return { code, stdout: decoder.decode(stdout), stderr: decoder.decode(stderr) };
}

/** Returns the files in the cache, except for Deno's own files. */
function unpacked(cache: string): string[] {
  return [...Deno.readDirSync(join(cache, "trilog"))].map(({ name }) => name)
    .filter((name) => name !== "runtime").map((name) => name.replace(/[0-9a-f]{16}/, "HASH"))
    .sort();
}

processes.test("six concurrent first starts all work, and leave one copy of each file", async (harness) => {
  const cache = harness.temporaryDirectory();
  const runs = await Promise.all(Array.from({ length: 6 }, () => run(cache, ["--version"])));
  for (const { code, stdout, stderr } of runs) {
    assertMatch(stdout, /^trilog \d+\.\d+\.\d+ \(.*levels \d+ to \d+\)\n$/);
    assertEquals([code, stderr], [0, ""]);
  }
  if (selfExtracting) assertEquals(unpacked(cache), ["deno-HASH", "trilog-HASH"]);
});

processes.test("the single file keeps exit statuses, streams and arguments with spaces", async () => {
  const wrong = await run(SHARED_CACHE, ["comple tions", "*"]);
  assertEquals([wrong.code, wrong.stdout], [2, ""]);
  assertStringIncludes(wrong.stderr, "trilog comple tions: there is no such command");
  const script = await run(SHARED_CACHE, ["completions", "bash"]);
  assertEquals(script.code, 0);
  assertStringIncludes(script.stdout, "complete -F _trilog trilog");
});

processes.test("the single file contains the page of the lab", async (harness) => {
  const page = harness.temporaryPath("lab.html");
  assertEquals((await run(SHARED_CACHE, ["lab", "--export", page])).code, 0);
  assertStringIncludes(await Deno.readTextFile(page), "script-src 'sha256-");
});

processes.test("a user without privileges starts a server again in its data directory", async (harness) => {
  const home = harness.temporaryDirectory();
  const [file, data] = [join(home, "program"), join(home, "data")];
  Deno.copyFileSync(FILE, file);
  Deno.mkdirSync(data);
  const isRoot = Deno.uid() === 0;
  for (const path of isRoot ? [home, file, data] : []) {
    Deno.chownSync(path, UNPRIVILEGED, UNPRIVILEGED);
  }
  const address = "127.0.0.1:0";
  const server = new Deno.Command(file, {
    args: [
      "manager",
      "--id",
      "m1",
      "--listen",
      address,
      "--peers",
      `m1=${address}`,
      "--data",
      data,
    ],
    env: { HOME: home, XDG_CACHE_HOME: home, XDG_STATE_HOME: home, NO_COLOR: "1" },
    cwd: home,
    stdout: "null",
    stderr: "piped",
    ...(isRoot ? { uid: UNPRIVILEGED, gid: UNPRIVILEGED } : {}),
  }).spawn();
  let output = "";
  for await (const text of server.stderr.pipeThrough(new TextDecoderStream())) {
    const listened = output.includes("listening on");
    output += text;
    if (!listened && output.includes("listening on")) server.kill("SIGTERM");
  }
  assertStringIncludes(output, "listening on");
  assertEquals((await server.status).code, 0);
});

unpacking.test("a first start that is killed midway does not break a later start", async (harness) => {
  const cache = harness.temporaryDirectory();
  for (let round = 0; round < 3; round += 1) {
    const child = start(cache, ["--version"]);
    // Kill the process once the directory exists, which may be before, during or after the
    // extraction.
    while (!existsSync(join(cache, "trilog"))) await sleep(1);
    for (let wait = 0; wait < round * 10; wait += 1) await sleep(1);
    child.kill("SIGKILL");
    await child.output();
  }
  assertEquals((await run(cache, ["--version"])).code, 0);
  const whole = unpacked(cache).filter((name) => !name.endsWith(".tmp"));
  assertEquals(whole, ["deno-HASH", "trilog-HASH"]);
});

unpacking.test("a first start ignores the files of a container with the same process id", async () => {
  const cache = SHARED_CACHE;
  assertEquals((await run(cache, ["--version"])).code, 0);
  const script = 'for p in "$XDG_CACHE_HOME"/trilog/trilog-*; do mv "$p" "$p.$$.tmp"; done; ' +
    'exec "$0" --version';
  const { code, stderr } = await run(cache, ["-c", script, FILE], "sh");
  assertEquals([code, stderr], [0, ""]);
});

unpacking.test("a truncated copy reports the damage and leaves no partial files", async (harness) => {
  const cache = harness.temporaryDirectory();
  const damaged = join(cache, "damaged");
  await Deno.copyFile(FILE, damaged);
  await Deno.truncate(damaged, (await Deno.stat(damaged)).size - 1);
  const { code, stdout, stderr } = await run(cache, ["--version"], damaged);
  assertEquals([code, stdout], [1, ""]);
  assertStringIncludes(stderr, "the unpacked files have a wrong checksum");
  assertEquals(unpacked(cache), ["trilog-HASH"]);
});

unpacking.test("an unwritable cache directory is named in the error", async (harness) => {
  const cache = harness.temporaryDirectory();
  const occupied = join(cache, "file");
  await Deno.writeTextFile(occupied, "");
  const { code, stderr } = await run(occupied, ["--version"]);
  assertEquals(code, 1);
  assertStringIncludes(stderr, `Cannot unpack into ${occupied}/trilog: no permission`);
});

unpacking.test("without a home directory the binary unpacks into a temporary directory of this user", async (harness) => {
  const directory = harness.temporaryDirectory();
  const env = { PATH: Deno.env.get("PATH")!, TMPDIR: directory };
  const options = { args: ["--version"], env, clearEnv: true };
  assertEquals((await new Deno.Command(FILE, options).output()).code, 0);
  const names = [...Deno.readDirSync(directory)].map(({ name }) => name);
  assertEquals(names, [`trilog-${Deno.uid()}`]);
});

unpacking.test("attack: files that lie in the cache already are run", async (harness) => {
  const cache = harness.temporaryDirectory();
  assertEquals((await run(cache, ["--version"])).code, 0);
  const directory = join(cache, "trilog");
  assertEquals(Deno.statSync(directory).mode! & 0o777, 0o700);
  const names = [...Deno.readDirSync(directory)].map(({ name }) => name);
  const program = join(directory, names.find((name) => name.startsWith("trilog-"))!);
  const runtime = join(directory, names.find((name) => name.startsWith("deno-"))!);
  const main = join(program, "main.js");
  for (const file of [main, runtime]) {
    // If a truncated program were run, every command would exit with status 0 and print nothing.
    Deno.truncateSync(file);
    assertMatch((await run(cache, ["--version"])).stdout, /^trilog /);
  }
  for (const file of [main, program]) {
    const planted = join(cache, "planted");
    Deno.renameSync(file, planted);
    Deno.symlinkSync(planted, file);
    assertEquals((await run(cache, ["--version"])).code, 0);
    assertEquals(Deno.lstatSync(file).isSymlink, false);
    Deno.removeSync(planted, { recursive: true });
  }
});

unpacking.test("a short command repairs the modules that it loads, even if their size is right", async () => {
  const directory = join(SHARED_CACHE, "trilog");
  assertEquals((await run(SHARED_CACHE, ["--version"])).code, 0);
  const program = [...Deno.readDirSync(directory)].find(({ name }) => /^trilog-\w+$/.test(name))!;
  const modules = [...Deno.readDirSync(join(directory, program.name))]
    .map(({ name }) => join(directory, program.name, name));
  const shared = modulesOf(join(directory, program.name), "produce")
    .map((name) => join(directory, program.name, name))
    .find((path) => Deno.readTextFileSync(path).includes("function utf8("))!;
  const onDemand = modules.find((path) => path.includes("/kv_node-"))!;
  for (const [command, path] of [["produce", shared], ["kv", onDemand]]) {
    const text = Deno.readTextFileSync(path);
    Deno.writeFileSync(path, new Uint8Array(Deno.statSync(path).size));
    assertEquals((await run(SHARED_CACHE, [command, "--help"])).code, 0);
    assertEquals(Deno.readTextFileSync(path), text);
  }
});

unpacking.test("the short commands load none of the runtime's slow modules", async (harness) => {
  assertEquals((await run(SHARED_CACHE, ["--version"])).code, 0);
  // Each of those modules is reached through `process`, unless a file imports it.
  const spy = harness.temporaryPath("spy.js");
  Deno.writeTextFileSync(
    spy,
    'Object.defineProperty(globalThis, "process", { get() { console.trace(); Deno.exit(9); } });',
  );
  const directory = join(SHARED_CACHE, "trilog");
  const program = join(
    directory,
    [...Deno.readDirSync(directory)].find(({ name }) => /^trilog-\w+$/.test(name))!.name,
  );
  for (const name of modulesOf(program, "produce").filter((name) => name.startsWith("chunk-"))) {
    const head = /^\/\/ \S+\n(?:import .*\n)*import .* "node:(process|fs|crypto|zlib)";$/m;
    assertEquals(head.exec(Deno.readTextFileSync(join(program, name)))?.[0], undefined);
  }
  const address = freeAddress();
  const commands = [
    ["--version"],
    ["kv", "--connect", address, "--timeout", "750ms", "get", "a"],
    ["produce", "t", "--bootstrap", address, "--timeout", "750ms"],
  ];
  const deno = ["run", "-A", "--no-config", "--preload", spy, join(program, "main.js")];
  await Promise.all(commands.map(async (words) => {
    const { code, stderr } = await run(SHARED_CACHE, [...deno, ...words], Deno.execPath());
    assertEquals(code, words.length === 1 ? 0 : 3, stderr);
  }));
});

unpacking.test("a PATH without the system's programs is named as the cause", async (harness) => {
  const env = { XDG_CACHE_HOME: harness.temporaryDirectory(), PATH: harness.temporaryDirectory() };
  const { code, stderr } = await new Deno.Command(FILE, { args: ["--version"], env }).output();
  assertEquals(code, 1);
  assertMatch(new TextDecoder().decode(stderr), /^trilog: .* program id is not on the PATH.*\n$/);
});

const asRoot = skippedIf(!selfExtracting || skipIf(Deno.uid() !== 0, "this user is not root"));

asRoot.test("attack: another user's cache directory is taken", async (harness) => {
  const cache = harness.temporaryDirectory();
  Deno.mkdirSync(join(cache, "trilog"));
  Deno.chownSync(join(cache, "trilog"), UNPRIVILEGED, UNPRIVILEGED);
  const { code, stdout, stderr } = await run(cache, ["--version"]);
  assertEquals([code, stdout], [1, ""]);
  assertStringIncludes(stderr, "it belongs to another user");
});

const withSetpriv = skippedIf(
  skipIf(Deno.uid() !== 0, "this user is not root") || findProgram("setpriv") === null,
);

withSetpriv.test("a server and a command run in another user's home directory, as after sudo -u", async (harness) => {
  const [own, forbidden] = [harness.temporaryDirectory(), harness.temporaryDirectory()];
  const [file, address] = [join(own, "program"), freeAddress()];
  Deno.copyFileSync(FILE, file);
  Deno.chownSync(own, UNPRIVILEGED, UNPRIVILEGED);
  const user = ["setpriv", `--reuid=${UNPRIVILEGED}`, `--regid=${UNPRIVILEGED}`, "--clear-groups"];
  const variables = [`HOME=${forbidden}`, `TMPDIR=${own}`, "PATH=/usr/bin:/bin"];
  const words = ["-C", forbidden, ...user, "env", "-i", ...variables, file];
  await harness.startCommand(
    "env",
    ...words,
    "server",
    "--listen",
    address,
    "--data",
    `${own}/data`,
  ).line("stderr", /^listening on/);
  const lock = ["lock", "nightly", "--bootstrap", address, "--", "ls", "-a"];
  const { code, stdout, stderr } = await harness.runWith("env", [...words, ...lock]);
  assertEquals([code, stdout], [0, ".\n..\n"], stderr);
  assertEquals([...Deno.readDirSync(own)].filter(({ name }) => name.includes("empty")), []);
});
