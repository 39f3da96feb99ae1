/** `compile.sh` where `deno compile` fails, on a system with a plain shell and no timeout(1). */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { copySync } from "@std/fs";
import { join } from "@std/path";
import { processes, ROOT } from "./harness.ts";

/** Longest time for a build, on a busy machine. */
const COMPILE_MS = 300_000;

/** Stands in for deno; only its compiler fails. */
const DENO = `#!/bin/sh
[ "$1" != compile ] || { echo "error: the compiler has no base" >&2; exit 1; }
exec "${Deno.execPath()}" "$@"
`;

processes.test("where deno's compiler fails a file is made that unpacks itself", async (harness) => {
  const copy = harness.temporaryDirectory();
  const files = ["main.ts", "deno.json", "deno.lock", "compile.sh", "LICENSE"];
  for (const name of [...files, "lib", "cmd", "tests", "docs"]) {
    copySync(join(ROOT, name), join(copy, name));
  }
  const deno = join(copy, "deno");
  Deno.writeTextFileSync(deno, DENO, { mode: 0o755 });
  const compile = async (...settings: string[]) => {
    const words = ["env", `DENO=${deno}`, ...settings, "sh", join(copy, "compile.sh")];
    const process = harness.startCommand("sh", join(ROOT, ".ci/newcomer"), ...words);
    const code = await process.status(COMPILE_MS);
    return { code, text: process.text("stdout") + process.text("stderr") };
  };
  const made = await compile();
  assertEquals(made.code, 0, made.text);
  assertMatch(made.text, /self-extracting .*the compiler has no base/);
  const words = [`XDG_CACHE_HOME=${copy}`, join(copy, "dist", "trilog"), "--version"];
  const started = await harness.runWith("env", words);
  assertEquals(started.code, 0, started.stderr);
  assertMatch(started.stdout, /^trilog \d/);

  const asked = await compile("DENORT_BIN=/nowhere");
  assertEquals(asked.code, 1);
  assertStringIncludes(asked.text, "Cannot compile trilog with DENORT_BIN=/nowhere: see above");
});
