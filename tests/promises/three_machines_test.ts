/** This test runs the commands for three machines in docs/security.md exactly as written. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { partsOf, readPage } from "../clients/docs/page.ts";
import { onLinux } from "../e2e/harness.ts";
import { findProgram } from "../support/programs.ts";

const hasCurl = findProgram("curl") !== null;

/** A replacement for `ssh HOST COMMAND` in which each machine is a local directory. */
const SSH = `#!/bin/sh
cd "$MACHINES/$1" && exec sh -c "$2"
`;
/** A replacement for `scp -p FILE... HOST:DIRECTORY`. */
const SCP = `#!/bin/bash
target=\${!#}
exec cp -p "\${@:2:$#-2}" "$MACHINES/\${target%%:*}/\${target#*:}"
`;

/**
 * Returns the shell commands of that section, with the addresses replaced by local ones. The call of
 * curl is left out if that program is missing.
 */
function commandBlocks(network: string): string[] {
  return partsOf(readPage("docs/security.md"))
    .filter((part) => part.kind === "block" && "tested by" in part.annotations)
    .map(({ text }) => text.replaceAll("10.0.0.", network))
    .map((text) => hasCurl ? text : text.replace(/^ *curl .*\n/m, ""));
}

// Only Linux routes every address in 127.0.0.0/8 to the local machine.
onLinux.test("the commands for three machines make a cluster with TLS, as they are written", async (harness) => {
  const root = harness.temporaryDirectory();
  const network = `127.${1 + Deno.pid % 250}.7.`;
  const [secrets, copy, start, use] = commandBlocks(network);
  Deno.mkdirSync(join(root, "bin"));
  Deno.symlinkSync(harness.binary, join(root, "bin", "trilog"));
  for (const [name, text] of [["ssh", SSH], ["scp", SCP]]) {
    Deno.writeTextFileSync(join(root, "bin", name), text, { mode: 0o755 });
  }
  const shell = (directory: string, commands: string) => {
    const settings = `export MACHINES='${root}' PATH='${join(root, "bin")}':"$PATH"`;
    const script = `${settings}; cd '${join(root, directory)}' || exit; ${commands}`;
    return harness.startCommand("bash", "-c", script);
  };
  const hosts = [1, 2, 3].map((number) => `${network}${number}`);
  for (const directory of ["desk", ...hosts]) Deno.mkdirSync(join(root, directory));
  assertEquals(await shell("desk", `set -e\n${secrets}${copy}`).status(), 0);
  const machines = hosts.map((host, at) => {
    const own = start.replace(`N=1 H=${network}1\n`, `N=${at + 1} H=${host}\n`);
    return shell(host, own.replace("trilog server", "exec $&"));
  });
  try {
    const expected = [
      "created topic logs with 1 partition",
      "HEALTHY: 3 brokers alive",
      ...hasCurl ? ['{"status":"success","topics":["logs"]}'] : [],
    ];
    const client = shell(
      "desk",
      `set -e
${use}`,
    );
    assertEquals(await client.status(), 0, client.text("stderr"));
    for (const part of expected) assertStringIncludes(client.text("stdout"), part);
  } finally {
    await Promise.all(machines.map((machine) => machine.terminate()));
  }
});
