/** These tests check how server child processes are started and logged. */

import { assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { Child } from "../../lib/terminal/children.ts";
import { stubEnv } from "../support/surroundings.ts";
import { skipUnlessLinux } from "../../tools/harness/skipping.ts";

const ignore = skipUnlessLinux();

/** Starts a shell script as a server. */
function serverOf(script: string, logFile: string): Child {
  using _ = stubEnv("TRILOG_EXECUTABLE", "/bin/sh");
  return new Child({ id: "b1", words: ["-c", script], logFile });
}

for (const logFile of ["/dev/full", "/no/such/directory/b1.log"]) {
  Deno.test(
    `a server keeps running if its log ${logFile} cannot be written`,
    { ignore },
    async () => {
      const script =
        "echo first >&2; echo listening on h:1 >&2; sleep 0.1; echo more >&2 && exit 7";
      const child = serverOf(script, logFile);
      assertEquals(await child.listening(), "h:1");
      assertEquals((await child.ended).code, 7);
    },
  );
}

Deno.test(
  "a server is detected as listening after many lines of log output",
  { ignore },
  async () => {
    const script = "seq 1 9999 >&2; sleep 0.1; echo listening on h:1 >&2";
    assertEquals(await serverOf(script, "/dev/null").listening(), "h:1");
  },
);

Deno.test("a program that cannot be run is reported with its reason", { ignore }, () => {
  using _ = stubEnv("TRILOG_EXECUTABLE", "/etc/passwd");
  const start = () => new Child({ id: "b1", words: [], logFile: null });
  assertThrows(start, TrilogError, "Cannot start b1 with /etc/passwd: ");
});
