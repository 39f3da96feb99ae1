/** These tests check how `trilog work` explains a command that the operating system cannot start. */

import { assertStringIncludes, assertThrows } from "@std/assert";
import { startFailureReason } from "../../lib/cli/work/deno_start_failure.ts";
import { skipOnWindows } from "../../tools/harness/skipping.ts";

function reasonOf(program: string): string {
  return startFailureReason(program, assertThrows(() => new Deno.Command(program).spawn()));
}

Deno.test("a script that exists but cannot be started is not called missing", {
  ignore: skipOnWindows("a Unix shell"),
}, () => {
  const directory = Deno.makeTempDirSync();
  const scripts = [
    ["#!/bin/sh\r\necho\r\n", 0o755, "its lines end with CRLF"],
    ["#!/no/such/python -u\n", 0o755, "/no/such/python"],
    ["#!/bin/sh\n", 0o644, "chmod +x"],
  ] as const;
  try {
    for (const [index, [text, mode, expected]] of scripts.entries()) {
      const path = `${directory}/${index}.sh`;
      Deno.writeTextFileSync(path, text, { mode });
      assertStringIncludes(reasonOf(path), expected);
    }
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a missing program gets a hint if it is a quoted command or a local file", () => {
  assertStringIncludes(reasonOf("./no-such-program"), "there is no such program");
  assertStringIncludes(reasonOf("echo hello"), "as separate words");
  const advice = Deno.build.os === "windows" ? "name its interpreter" : "Write ./compile.sh";
  assertStringIncludes(reasonOf("compile.sh"), advice);
});
