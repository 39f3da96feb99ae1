/**
 * These tests check `deno test` at the root. The runner runs the files of tests/basics.js itself,
 * and docs/chaos.md runs the command with flags, so it is enough here that all those files load.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { allPages, readPage, ROOT } from "../../tools/harness/manual_page.ts";
import { runDeno } from "../../tools/harness/programs.ts";

Deno.test("the command loads its files, and the course's filter finds the two basic tests", async () => {
  const { printed } = await runDeno(["test", "-A", "--filter", "election"], { cwd: ROOT });
  assertMatch(printed, /^initial election \.\.\. ok.*\nre-election \.\.\. ok/m);
  assertMatch(printed, /^ok \| 2 passed \| 0 failed \| \d{3,} filtered out/m);
});

Deno.test("without permissions, the command fails and names the missing flag", async () => {
  const { success, printed } = await runDeno(["test"], { cwd: ROOT });
  assertEquals(success, false);
  assertMatch(printed, /Cannot run the tests: .* Run `deno test -A`/);
});

Deno.test("a documented command that names a test file turns off the type check", () => {
  const commands = [...allPages(), "tests/README.md"]
    .flatMap((page) => readPage(page).match(/deno(@\S+)? test [^`\n]*tests\/\S+/g) ?? []);
  assertEquals(commands.filter((command) => !command.includes("--no-check")), []);
});
