/** This test runs deploy/backup/trilog-backup with stand-ins for several versions of restic. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import { execute } from "../../../tools/harness/programs.ts";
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
    for (const task of ["store", "check"]) {
      const { printed } = await execute(["sh", SCRIPT, task], { env });
      if (isTooOld) {
        assertStringIncludes(printed, `0.17.0 or later, but the PATH has restic ${version}.`);
      } else assertEquals(printed, "");
    }
  }
});
