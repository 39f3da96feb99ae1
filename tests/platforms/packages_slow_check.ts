/** These checks lay out the packages' commands as npm and pip do on Windows, and run them. */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { spawnServer } from "../../lib/client/testing/system_process.ts";
import { buildModules } from "../../tools/build/modules.ts";
import { makeNpmWindowsCommand, pipBatchFile } from "../../tools/package/windows_commands.ts";
import { eventually, skippedIf } from "../../tools/harness/harness.ts";
import { isFree } from "../../tools/harness/ports.ts";
import { skipIf } from "../../tools/harness/skipping.ts";

const onWindows = skippedIf(skipIf(Deno.build.os !== "windows", "this system is not Windows"));

async function startAndStop(command: string | undefined): Promise<void> {
  const server = spawnServer(command, []);
  const port = Number((await server.address).split(":")[1]);
  assertEquals(isFree(port), false);
  await server.stop();
  await eventually("the end of the server", () => isFree(port));
}

onWindows.test("the commands of both packages run, also as a test server", async (harness) => {
  const project = harness.temporaryPath("my project");
  const [npm, deno, scripts, share] = [
    "node_modules/trilog",
    "node_modules/deno",
    "Scripts",
    "share/trilog",
  ]
    .map((folder) => join(project, folder));
  for (const folder of [npm, deno, scripts, share]) Deno.mkdirSync(folder, { recursive: true });
  await Promise.all([buildModules(join(npm, "program")), makeNpmWindowsCommand(npm)]);
  Deno.copyFileSync(Deno.execPath(), join(deno, "deno.exe"));
  const launcher = ["run", "-A", "--no-config", join(npm, "trilog.js")];
  const version = await harness.runWith(Deno.execPath(), [...launcher, "--version"]);
  assertMatch(version.stdout, /^trilog \d/, version.stderr);
  assertEquals((await harness.runWith(Deno.execPath(), [...launcher, "unknown"])).code, 2);
  const before = Deno.cwd();
  Deno.chdir(project);
  await startAndStop(undefined).finally(() => Deno.chdir(before));

  Deno.renameSync(join(npm, "program"), join(share, "program"));
  Deno.renameSync(join(deno, "deno.exe"), join(scripts, "deno.exe"));
  Deno.writeTextFileSync(join(scripts, "trilog.cmd"), pipBatchFile());
  assertEquals((await harness.runWith(join(scripts, "trilog.cmd"), ["unknown"])).code, 2);
  await startAndStop(join(scripts, "trilog"));
});
