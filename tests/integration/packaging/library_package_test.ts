/** These tests check the package that has the library alone, its CommonJS build and its spans. */

import { assertEquals, assertLess, assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { copyPackages } from "../../../tools/release.ts";
import { processes, skippedIf } from "../../../tools/harness/harness.ts";
import {
  builtPackage,
  clientArchive,
  INSTALL_MS,
  OPEN_TELEMETRY,
  runOk,
  startIn,
} from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { addProgram, projectWith } from "../bridges/project.ts";
import { startServer } from "../../../tools/harness/one_server.ts";

const [npm, node] = ["npm", "node"].map((name) => findProgram(name));

processes.test("a release has both packages, and the small one has no dependency", async (harness) => {
  const [dist, folder] = [await builtPackage(harness), harness.temporaryDirectory()];
  copyPackages(dist, folder);
  const names = [...Deno.readDirSync(folder)].map(({ name }) => name.replace(/-\d.*/, ""));
  assertEquals(names.sort(), ["trilog", "trilog-client"]);
  const [full, small] = ["package", "client/package"]
    .map((path) => JSON.parse(Deno.readTextFileSync(join(dist, path, "package.json"))));
  assertEquals(small.exports, full.exports);
  assertEquals(full.scripts, undefined, "pnpm's strict installations refuse an unlisted script");
  const keys = Object.keys(small).filter((key) => /dependencies|^bin$|^scripts$/i.test(key));
  assertEquals(keys, ["peerDependencies", "peerDependenciesMeta"]);
  for (const name of Object.keys(small.peerDependencies)) {
    assertEquals(small.peerDependenciesMeta[name], { optional: true });
  }
  assertLess(Deno.statSync(await clientArchive(harness)).size, 2_350_000);
  for (const { name } of Deno.readDirSync(folder)) {
    const entries = (await runOk(harness, folder, "tar", "-tvzf", name)).trim().split("\n");
    assertEquals(entries.filter((entry) => !entry.startsWith("-")), [], "npm accepts only files");
  }
});

skippedIf(!npm || !node).test(
  "Jest loads the library in a CommonJS project, both builds know each other's errors, and jobs are traced",
  async (harness) => {
    const project = await projectWith(
      harness,
      npm!,
      "commonjs",
      await clientArchive(harness),
      "jest@30.5.2",
      ...OPEN_TELEMETRY,
    );
    assertEquals(existsSync(join(project, "node_modules/deno")), false);
    const tls = join(project, "tls");
    await harness.runOk(["tls", "init", tls, "127.0.0.1"]);
    const files = { ca: "ca.pem", cert: "127.0.0.1.pem", key: "127.0.0.1.key" };
    const flags = Object.entries(files).flatMap((
      [flag, name],
    ) => [`--tls-${flag}`, join(tls, name)]);
    const environment = ["env", "NO_COLOR=1", `BOOTSTRAP=${await startServer(harness, ...flags)}`];
    addProgram(project, "jest_program.js", "queue.test.js");
    const jest = startIn(
      harness,
      project,
      ...environment,
      "node_modules/.bin/jest",
      "--cacheDirectory=cache",
    );
    assertEquals(await jest.status(INSTALL_MS), 0, jest.text("stderr"));
    assertStringIncludes(jest.text("stderr"), "2 passed, 2 total");
    addProgram(project, "both_builds.js", "both_builds.mjs");
    await runOk(harness, project, ...environment, node!, "both_builds.mjs");
    addProgram(project, "traced_program.js", "traced.mjs");
    await runOk(harness, project, ...environment, node!, "traced.mjs");
  },
);
