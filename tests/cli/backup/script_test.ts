/** This test runs deploy/backup/trilog-backup with stand-ins for several versions of restic. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import { execute, findProgram } from "../../../tools/harness/programs.ts";
import { temporaryFile } from "../../support/surroundings.ts";
import { skipOnWindows } from "../../../tools/harness/skipping.ts";

const SCRIPT = join(import.meta.dirname!, "../../../deploy/backup/trilog-backup");

Deno.test("trilog-backup names the version of restic that it needs", {
  ignore: skipOnWindows("a Unix shell"),
}, async () => {
  const restic = temporaryFile("restic");
  const env = { PATH: `${dirname(restic)}:${Deno.env.get("PATH")}` };
  for (
    const [version, isTooOld] of [["0.9.6", true], ["0.14.0", true], ["0.17.0", false], [
      "1.0.0",
      false,
    ]]
  ) {
    const body = `case $1 in version) echo restic ${version} compiled with go;; *) exit 9;; esac`;
    Deno.writeTextFileSync(restic, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
    for (const task of ["store", "store-and-rest", "forget", "check"]) {
      const { printed } = await execute(["sh", SCRIPT, task], { env });
      if (isTooOld) {
        assertStringIncludes(printed, `0.17.0 or later, but the PATH has restic ${version}.`);
      } else assertEquals(printed, "");
    }
  }
});

/**
 * Runs a task with stand-ins whose clock is a file. restic waits `lockSeconds` for its lock, and the
 * backup takes `backupSeconds`. With `isStopped`, the script alone gets SIGTERM during an endless
 * rest. Returns the exit status and the seconds that the script slept.
 */
async function runWithStandIns(
  task: string,
  { lockSeconds = 0, backupSeconds = 0, backupStatus = 0, lockStatus = 0, isStopped = false },
) {
  const folder = dirname(temporaryFile("restic"));
  const programs = {
    pass: 'echo $(($(cat "$FOLDER/now") + $1)) > "$FOLDER/now"',
    date: 'cat "$FOLDER/now"',
    sleep: isStopped ? "kill $PPID; exec tail -f /dev/null" : 'echo "$1" > "$FOLDER/slept"',
    trilog: `[ "$2" = backup ] || exit 0; pass ${backupSeconds}; exit ${backupStatus}`,
    restic: `case "$*" in
      version) echo restic 0.18.0 compiled with go;;
      *" backup "*) pass ${lockSeconds}; [ ${lockStatus} = 0 ] || exit ${lockStatus}
        while [ "$1" != -- ]; do shift; done; shift; "$@";;
      esac`,
  };
  for (const [name, body] of Object.entries(programs)) {
    Deno.writeTextFileSync(join(folder, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  }
  Deno.writeTextFileSync(join(folder, "now"), "1000");
  Deno.writeTextFileSync(join(folder, "slept"), "0");
  const temporary = join(folder, `temporary-${crypto.randomUUID()}`);
  Deno.mkdirSync(temporary);
  const env = { PATH: `${folder}:${Deno.env.get("PATH")}`, FOLDER: folder, TMPDIR: temporary };
  const { success, printed } = await execute(["sh", SCRIPT, task], { env });
  assertEquals([...Deno.readDirSync(temporary)], []);
  return { success, printed, slept: Number(Deno.readTextFileSync(join(folder, "slept"))) };
}

Deno.test(
  "store-and-rest rests four times as long as the servers were burdened, but briefly after a failure",
  {
    ignore: skipOnWindows("a Unix shell"),
  },
  async () => {
    for (const backupSeconds of [0, 3, 100]) {
      for (const backupStatus of [0, 1]) {
        const times = { lockSeconds: 600, backupSeconds, backupStatus };
        const { success, printed, slept } = await runWithStandIns("store-and-rest", times);
        assertEquals(success, backupStatus === 0);
        const least = Math.min(4 * (backupSeconds + 1), success ? Infinity : 20);
        assert(slept >= least && slept < least + 10, `it slept ${slept} s`);
        assertEquals(printed.includes("the next one begins in"), backupSeconds === 100);
      }
    }
  },
);

Deno.test("a request to stop ends the rest, and keeps the status of the backup", {
  ignore: skipOnWindows("a Unix shell"),
}, async () => {
  for (const backupStatus of [0, 1]) {
    const { success } = await runWithStandIns("store-and-rest", { backupStatus, isStopped: true });
    assertEquals(success, backupStatus === 0);
  }
});

Deno.test("a request to stop waits until restic has removed its lock", {
  ignore: findProgram("setsid") === null,
}, async () => {
  const folder = dirname(temporaryFile("restic"));
  const programs = {
    trilog: "exit 0",
    // Like tini with -g, it signals the process group of the script, which setsid has created.
    restic: `case "$*" in
      version) echo restic 0.18.0 compiled with go;;
      *" $STOPPED "*) trap 'sleep 0.2; echo unlocked >> "$EVENTS"; exit 1' TERM; kill -TERM 0;;
      esac`,
  };
  for (const [name, body] of Object.entries(programs)) {
    Deno.writeTextFileSync(join(folder, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  }
  const cases = [["store", "backup"], ["check", "dump"], ["check", "check"], ["forget", "forget"]];
  for (const [task, STOPPED] of cases) {
    const EVENTS = join(folder, `${STOPPED}.events`);
    const env = { PATH: `${folder}:${Deno.env.get("PATH")}`, STOPPED, EVENTS };
    const line = 'setsid -w sh "$0" "$1"; echo ended >> "$EVENTS"';
    await execute(["sh", "-c", line, SCRIPT, task], { env });
    assertEquals(Deno.readTextFileSync(EVENTS), "unlocked\nended\n", STOPPED);
  }
});

Deno.test("neither store nor a run that never reached the servers rests", {
  ignore: skipOnWindows("a Unix shell"),
}, async () => {
  const unreached = await runWithStandIns("store-and-rest", { lockSeconds: 1_800, lockStatus: 11 });
  assertEquals([unreached.success, unreached.slept], [false, 0]);
  const released = await runWithStandIns("store", { backupSeconds: 100 });
  assertEquals([released.success, released.slept], [true, 0]);
});
