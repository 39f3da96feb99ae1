/**
 * This script (`deno task test:arm`) runs the self-extracting build for Arm under qemu-user. The
 * builds for x86-64 and Arm take turns on one data directory. Each reads what the other has written
 * before it was killed. It needs Linux on x86-64, and Debian's packages qemu-user and
 * libgcc-s1-arm64-cross.
 */

import { join } from "@std/path";
import { expect, withServer } from "../../tools/trial.ts";
import { binary, ROOT } from "../../tools/harness/harness.ts";
import { findProgram, outputOf } from "../../tools/harness/programs.ts";
import { currentWorkspace } from "../../tools/harness/workspace.ts";

const TARGET = "aarch64-unknown-linux-gnu";
const LIBRARIES = "/usr/aarch64-linux-gnu";
const MESSAGES_PER_TURN = 2_000;
const ATTEMPTS = 10;

/** Builds for Arm, with a runtime that starts Arm's `deno` in qemu, so that no binfmt_misc is needed. */
async function buildForArm(folder: string, qemu: string): Promise<string> {
  const name = `@deno/linux-arm64-glibc@${Deno.version.deno}`;
  await outputOf(["sh", "-c", 'tar -xzf "$(npm pack --silent "$0")"', name], { cwd: folder });
  const [runtime, output] = [join(folder, "runtime"), join(folder, "trilog-arm")];
  const script = `#!/bin/sh\nexec "${qemu}" -L ${LIBRARIES} "${folder}/package/deno" "$@"\n`;
  Deno.writeTextFileSync(runtime, script, { mode: 0o755 });
  const flags = ["--target", TARGET, "--form", "self-extracting", "--output", output];
  await outputOf(["sh", join(ROOT, "compile.sh"), ...flags], {
    env: { DENO: Deno.execPath(), DENO_BIN_TARGET: runtime },
  });
  return output;
}

/** Repeats a command that only reads, because an emulated process may miss a client's time limit. */
async function repeated(attempt: () => Promise<void>): Promise<void> {
  for (let remaining = ATTEMPTS - 1; remaining > 0; remaining -= 1) {
    try {
      return await attempt();
    } catch (thrown) {
      if (!/\((unavailable|timeout)\)/.test(String(thrown))) throw thrown;
      console.log(`${(thrown as Error).message}; trying again`);
    }
  }
  await attempt();
}

const qemu = findProgram("qemu-aarch64", ["qemu-aarch64"]);
if (qemu === null) Deno.exit(2);
const folder = currentWorkspace();
const builds = { "x86-64": await binary(), Arm: await buildForArm(folder, qemu) };
Deno.env.set("XDG_CACHE_HOME", join(folder, "cache"));
const data = join(folder, "data");
let stored = "";
for (const name of ["x86-64", "Arm", "x86-64"] as const) {
  const [own, native] = [builds[name], builds["x86-64"]];
  const added = Array.from({ length: MESSAGES_PER_TURN }, (_, at) => `${name} ${at} é\n`).join("");
  if (stored !== "") await expect(own, ["verify", join(data, "broker")], "");
  await withServer(own, data, async (flags) => {
    if (stored === "") await expect(own, ["topic", "create", "t", ...flags], "");
    // The native client comes first, because it waits for an emulated server at little cost.
    for (const client of new Set([native, own])) {
      await repeated(() => expect(client, ["consume", "t", ...flags], stored));
    }
    const produce = ["produce", "t", "--compression", "lz4", "--timeout", "2m", ...flags];
    await expect(own, produce, "", added);
  });
  console.log(`${name} read ${stored.split("\n").length - 1} messages, and added more`);
  stored += added;
}
