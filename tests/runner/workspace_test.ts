/** These tests check that runs can share a machine, and that an interrupted one leaves nothing. */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { eventually, RunningProcess } from "../../tools/harness/harness.ts";
import { skipOnWindows } from "../../tools/harness/skipping.ts";
import { stubEnv, temporaryDirectory } from "../support/surroundings.ts";
import { markedProcesses } from "../../tools/harness/workspace_processes.ts";
import { Workspace } from "../../tools/harness/workspace.ts";
import { listWithPs } from "../../tools/harness/process_table.ts";
import { findProgram } from "../../tools/harness/programs.ts";

function startScript(temporary: string, script: string) {
  using _ = stubEnv(Deno.build.os === "windows" ? "TEMP" : "TMPDIR", temporary);
  const waiting = `${script}; await Deno.stdin.read(new Uint8Array(1));`;
  const process = new RunningProcess(Deno.execPath(), ["eval", waiting]);
  return Object.assign(process, { [Symbol.asyncDispose]: () => process.dispose() });
}

/** Starts a run that has a temporary file, and a process in another session. */
function startRun(temporary: string) {
  return startScript(
    temporary,
    `(await import("${import.meta.resolve("../../tools/harness/workspace.ts")}")).enterWorkspace();
     Deno.makeTempFileSync();
     new Deno.Command("sh", { args: ["-c", "exec sleep 600"], detached: true, stdout: "null", stderr: "null" }).spawn();
     console.log("started")`,
  );
}

const ignore = skipOnWindows("signals and sessions");
const countEntries = (folder: string) => [...Deno.readDirSync(folder)].length;

for (const signal of ["SIGINT", "SIGTERM"] as const) {
  Deno.test(
    `a run that receives ${signal} leaves no folder and no process`,
    { ignore },
    async () => {
      const temporary = temporaryDirectory();
      await using run = startRun(temporary);
      await run.line("stdout", /started/);
      assertEquals([countEntries(temporary), markedProcesses(temporary).length], [1, 1]);
      run.signal(signal);
      assertNotEquals(await run.status(), 0);
      assertEquals([countEntries(temporary), markedProcesses(temporary)], [0, []]);
    },
  );
}

Deno.test(
  "the next run cleans up after a killed run, but not a running one",
  { ignore },
  async () => {
    const temporary = temporaryDirectory();
    await using run = startRun(temporary);
    await run.line("stdout", /started/);
    new Workspace(temporary)[Symbol.dispose]();
    assertEquals([countEntries(temporary), markedProcesses(temporary).length], [1, 1]);
    await run.kill();
    new Workspace(temporary)[Symbol.dispose]();
    assertEquals(countEntries(temporary), 0);
    await eventually("the end of the process", () => markedProcesses(temporary).length === 0);
  },
);

Deno.test("ps finds the processes of a run, as it must on macOS", {
  ignore: ignore || findProgram("ps", ["ps"], ["ax"]) === null,
}, async () => {
  const temporary = temporaryDirectory();
  await using run = startRun(temporary);
  await run.line("stdout", /started/);
  const found = markedProcesses(temporary, listWithPs());
  assertEquals([found.length, found], [1, markedProcesses(temporary)]);
  assertEquals(markedProcesses(temporary.slice(0, -1), listWithPs()), []);
  await run.interrupt();
});

Deno.test("runs that share no folder get different ports, and create no file for them", async () => {
  const script = `console.log(String((await import("${
    import.meta.resolve("../../tools/harness/ports.ts")
  }")).portBlock()))`;
  const folders = [temporaryDirectory(), temporaryDirectory()];
  await using first = startScript(folders[0], script);
  await using second = startScript(folders[1], script);
  const [one, other] = await Promise.all([first, second].map((run) => run.line("stdout", /^\d+$/)));
  assertNotEquals(one.text, other.text);
  assert(folders.every((folder) => countEntries(folder) === 0));
});
