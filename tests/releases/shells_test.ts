/**
 * These tests run the shell code that users get with small shells. posh has little more than POSIX
 * requires, and it parses `$( )` as the /bin/sh of macOS does.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { watchdogScript } from "../../lib/base/platform/deno_watchdog.ts";
import { PROC_SEARCH } from "../../lib/base/platform/session_groups.ts";
import { findProgram } from "../../tools/harness/programs.ts";
import { isSelfExtracting } from "../../tools/harness/forms.ts";
import { binary, eventually, ROOT, skippedIf } from "../../tools/harness/harness.ts";
import { skipIf } from "../../tools/harness/skipping.ts";

const WATCHDOG_SCRIPT = watchdogScript(PROC_SEARCH);
const LAUNCHER_PARTS = [...Deno.readDirSync(join(ROOT, "lib/terminal"))]
  .filter(({ name }) => name.endsWith(".sh")).map(({ name }) => `lib/terminal/${name}`);
const SCRIPTS = [
  ...LAUNCHER_PARTS,
  "compile.sh",
  ".ci/newcomer",
  ".ci/with-programs",
  ".ci/without-root",
];

const hasNoLauncher = skipIf(
  !isSelfExtracting(await binary()),
  "the binary is not self-extracting",
);

for (const [name, ...first] of [["posh"], ["dash"], ["busybox", "sh"]]) {
  const path = findProgram(name, [name], [...first, "-c", ":"]);
  const withShell = skippedIf(path === null);

  withShell.test(`${name} parses every script`, async (harness) => {
    for (const script of SCRIPTS) {
      const { code, stderr } = await harness.runWith(path!, [...first, "-n", join(ROOT, script)]);
      assertEquals([code, stderr], [0, ""], script);
    }
  });

  skippedIf(path === null || hasNoLauncher).test(`${name} runs the launcher`, async (harness) => {
    const words = [...first, harness.binary, "server", "--help"];
    const { code, stdout, stderr } = await harness.runWith(path!, words);
    assertEquals([code, stderr], [0, ""]);
    assertMatch(stdout, /trilog server/);
    assertMatch((await harness.runWith(path!, [...first, harness.binary])).stderr, /^trilog \d/);
  });

  withShell.test(`the watchdog kills exactly the remaining groups under ${name}`, async (harness) => {
    const [removed, remaining] = [0, 1].map(() =>
      new Deno.Command("sh", { args: ["-c", "exec sleep 60"], detached: true }).spawn()
    );
    const input = `+ ${removed.pid}\n+ ${remaining.pid}\n- ${removed.pid}\n`;
    await harness.runWith(path!, [...first, "-c", WATCHDOG_SCRIPT], input);
    removed.kill("SIGTERM");
    const signals = [(await removed.status).signal, (await remaining.status).signal];
    assertEquals(signals, ["SIGTERM", "SIGKILL"]);
  });

  const withProc = skippedIf(path === null || Deno.build.os !== "linux");

  withProc.test(`the watchdog kills groups that start during its search under ${name}`, async (harness) => {
    const loop = "for n in $(seq 200); do timeout 300 sleep 300 & echo; sleep 0.002; done";
    const args = ["-c", 'timeout 300 sh -c "$0"; exit', loop];
    const leader = new Deno.Command("sh", { args, stdout: "piped", detached: true }).spawn();
    const output = leader.stdout.getReader();
    await output.read();
    // The first kill after a search is delayed, as on a machine with many processes.
    const slowKill = 'kill() { [ -z "$found" ] || [ -n "$late" ] || { late=1; sleep 0.1; }\n' +
      'command kill "$@"; }\n';
    const script = slowKill + WATCHDOG_SCRIPT;
    await harness.runWith(path!, [...first, "-c", script], `+ ${leader.pid}\n`);
    // The pipe closes when the last process of the session has ended.
    let isClosed = false;
    output.releaseLock();
    void leader.stdout.pipeTo(new WritableStream()).then(() => isClosed = true);
    await eventually("all processes to end", () => isClosed);
    await leader.status;
  });
}
