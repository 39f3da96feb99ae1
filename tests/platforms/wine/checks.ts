/** This module lists the checks that run under Wine. `../README.md` says how to add one. */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { eventually, freeAddress, type Harness } from "../../../tools/harness/harness.ts";
import { isFree } from "../../../tools/harness/ports.ts";
import type { WineMachine } from "./machine.ts";

export interface Check {
  readonly name: string;
  /** Whether CI runs it. Such a check is short, and does not depend on the speed of Wine. */
  readonly isQuick: boolean;
  /** Python comes with tar. */
  readonly needsPython?: boolean;
  /** Returns the line of the output that shows the result. */
  run(wine: WineMachine, harness: Harness): Promise<string>;
}

const START_MS = 180_000;

function lineOf(output: string, pattern: RegExp): string {
  // A process whose Wine server dies has the status 0, so the status alone proves nothing.
  assertMatch(output, pattern);
  return pattern.exec(output)![0];
}

/** Declares a check that runs deno.exe, which must print a line that matches `pattern`. */
function denoCheck(name: string, isQuick: boolean, words: string, pattern: RegExp): Check {
  const run = async (wine: WineMachine, harness: Harness) =>
    lineOf(await wine.deno(harness, ...words.split(" ")), pattern);
  return { name, isQuick, run };
}

/** Such checks come last, because the others need the build that they remove. */
function inCleanClone(check: Check): Check {
  return {
    ...check,
    run(wine, harness) {
      wine.removeBuild();
      return check.run(wine, harness);
    },
  };
}

const TESTS_PASSED = /^ok \| [1-9]\d* passed.* \| 0 failed.*/m;

/** Every file NAME_check.ts of the parent folder is a check, which runs inside deno.exe. */
function fileChecks(): Check[] {
  const files = [...Deno.readDirSync(join(import.meta.dirname!, ".."))].map(({ name }) => name);
  return files.filter((file) => file.endsWith("_check.ts")).sort().map((file) => {
    const name = file.replace(/(_slow)?_check\.ts$/, "");
    const needsPython = name.startsWith("python");
    const isQuick = !needsPython && !file.endsWith("_slow_check.ts");
    const words = `test -A --no-check tests/platforms/${file}`;
    return { ...denoCheck(name, isQuick, words, TESTS_PASSED), needsPython };
  });
}

/** Each server is killed, and the next one finds the messages of all before it. */
async function moveData(wine: WineMachine, harness: Harness): Promise<string> {
  const [data, address] = [harness.temporaryPath("data"), freeAddress()];
  const trilog = wine.trilog();
  const words = ["server", "--listen", address, "--data"];
  const client = (command: string, input = "") =>
    harness.runOk([...command.split(" "), "--bootstrap", address], input);
  let stored = "";
  for (const system of ["Linux", "Wine", "Linux"]) {
    const server = system === "Wine"
      ? wine.start(harness, ...trilog, ...words, wine.windowsPath(data))
      : harness.start(...words, data);
    await server.line("stderr", /registered/, { timeoutMs: START_MS });
    if (stored === "") await client("topic create t");
    await client("produce t", `${system} é\n`);
    stored += `${system} é\n`;
    assertEquals(await eventually("the messages", () => client("consume t")), stored);
    await server.kill();
    // Wine's server owns the socket, and closes it after it has released the locks of the process.
    await eventually("the end of the server", () => isFree(Number(address.split(":")[1])));
  }
  return `the last server has ${stored.trim().split("\n").length} messages`;
}

/** Follows "Managers and brokers" of the README, which sets no address and no timeout. */
async function killManagerAndBroker(wine: WineMachine, harness: Harness): Promise<string> {
  const data = wine.windowsPath(harness.temporaryDirectory());
  const start = (role: string, id: string) =>
    wine.start(harness, ...wine.trilog(), role, "--id", id, "--data", `${data}\\${id}`);
  const type = (line: string) => wine.run(harness, "cmd", "/c", line);
  const managers = ["m1", "m2", "m3"].map((id) => start("manager", id));
  const brokers = ["b1", "b2", "b3", "b4", "b5"].map((id) => start("broker", id));
  for (const broker of brokers) await broker.line("stderr", /registered/, { timeoutMs: START_MS });
  await type("dist\\trilog topic create logs");
  await type("echo before| dist\\trilog produce logs");
  await Promise.all([managers[0].kill(), brokers[0].kill()]);
  await type("echo after| dist\\trilog produce logs");
  assertEquals(await type("dist\\trilog consume logs"), "before\nafter\n");
  return "both messages are consumed after the kills";
}

async function runChaos(wine: WineMachine, harness: Harness): Promise<string> {
  return lineOf(await wine.run(harness, "cmd", "/c", "dist\\trilog", "chaos"), /^KEPT: .*/m);
}

export const CHECKS: readonly Check[] = [
  denoCheck("cross-build", true, "run -A --no-check tools/trial.ts dist/trilog.cmd", /^.* works/m),
  { name: "moved", isQuick: true, run: moveData },
  { name: "brokers", isQuick: false, run: killManagerAndBroker },
  ...fileChecks(),
  {
    ...denoCheck("package", false, "task package", /^.*trilog-client-.*\.tgz/m),
    needsPython: true,
  },
  { name: "chaos", isQuick: false, run: runChaos },
  denoCheck("chaos-flags", false, "test -A -- --chaos kill,partition", TESTS_PASSED),
  denoCheck("basics", false, "test -A", TESTS_PASSED),
  inCleanClone(denoCheck("compile", true, "task compile", /^Built .*a message passed.*/m)),
  inCleanClone(denoCheck("test", false, "task test", /^[1-9]\d* passed, 0 failed, .*/m)),
];
