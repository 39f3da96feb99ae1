/** These tests check that runs can share a machine, and that an interrupted one leaves nothing. */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { eventually, RunningProcess } from "../e2e/harness.ts";
import { skipUnlessLinux } from "./skipping.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { markedProcesses } from "./processes.ts";
import { Workspace } from "./workspace.ts";

function startScript(temporary: string, script: string) {
  const process = new RunningProcess("env", [
    `TMPDIR=${temporary}`,
    Deno.execPath(),
    "eval",
    `${script}; await Deno.stdin.read(new Uint8Array(1));`,
  ]);
  return Object.assign(process, { [Symbol.asyncDispose]: () => process.dispose() });
}

/** Starts a run that has a temporary file, and a process in another session. */
function startRun(temporary: string) {
  return startScript(
    temporary,
    `(await import("${import.meta.resolve("./workspace.ts")}")).enterWorkspace();
     Deno.makeTempFileSync();
     new Deno.Command("sh", { args: ["-c", "exec sleep 600"], detached: true, stdout: "null", stderr: "null" }).spawn();
     console.log("started")`,
  );
}

const ignore = skipUnlessLinux();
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

Deno.test("runs that share no folder get different ports, and create no file for them", async () => {
  const script = `console.log(String((await import("${
    import.meta.resolve("../e2e/ports.ts")
  }")).portBlock()))`;
  const folders = [temporaryDirectory(), temporaryDirectory()];
  await using first = startScript(folders[0], script);
  await using second = startScript(folders[1], script);
  const [one, other] = await Promise.all([first, second].map((run) => run.line("stdout", /^\d+$/)));
  assertNotEquals(one.text, other.text);
  assert(folders.every((folder) => countEntries(folder) === 0));
});
