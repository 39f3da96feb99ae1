/**
 * These tests check the steps of the release workflow that follow the compilation, and the commands
 * of docs/operations/install.md that install a released binary.
 */

import { assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import {
  binaryName,
  build,
  buildBinaries,
  dropUntried,
  recordTrial,
  TARGETS,
  tryBinary,
  writeChecksums,
} from "../../tools/release.ts";
import { partsOf, readPage } from "../../tools/harness/manual_page.ts";
import { type Harness, onLinux, processes, ROOT } from "../../tools/harness/harness.ts";
import { execute } from "../../tools/harness/programs.ts";

const IDENTITY = "ACTIONS_ID_TOKEN_REQUEST_URL";
const NAME = binaryName(Deno.build.target);

/** Returns a folder that holds this build as a download would, without the permission to run it. */
function downloaded(harness: Harness): string {
  const folder = harness.temporaryDirectory();
  Deno.writeFileSync(join(folder, NAME), Deno.readFileSync(harness.binary), { mode: 0o644 });
  Deno.writeTextFileSync(join(folder, "other"), "another file of the release");
  writeChecksums(folder);
  Deno.removeSync(join(folder, "other"));
  return folder;
}

processes.test("a released binary is tried, and refused if its checksum differs", async (harness) => {
  const folder = downloaded(harness);
  await tryBinary(folder);
  Deno.writeTextFileSync(join(folder, NAME), "#!/bin/sh\necho trilog 0.0.1\n");
  await assertRejects(() => tryBinary(folder), Error, "its checksum is not in SHA256SUMS");
  writeChecksums(folder);
  await assertRejects(() => tryBinary(folder), Error, "Cannot confirm that trilog --version works");
});

processes.test("a release keeps only the binaries that have passed their trial", (harness) => {
  const [folder, tried] = [harness.temporaryDirectory(), harness.temporaryPath("tried")];
  const [linux, arm, intelMac, mac, windows] = TARGETS;
  for (const target of TARGETS) Deno.writeTextFileSync(join(folder, binaryName(target)), target);
  Deno.writeTextFileSync(join(folder, "trilog.tgz"), "a package");
  assertThrows(() => dropUntried(folder, tried), Error, `the binary for ${linux} has not passed`);
  for (const target of [linux, arm, mac]) recordTrial(folder, tried, target);
  Deno.writeTextFileSync(join(folder, binaryName(arm)), "built again after its trial");
  assertEquals(dropUntried(folder, tried), [arm, intelMac, windows]);
  const kept = [binaryName(mac), binaryName(linux), "trilog.tgz"];
  assertEquals(Deno.readTextFileSync(join(folder, "SHA256SUMS")).match(/\S+$/gm), kept);
  assertEquals([...Deno.readDirSync(folder)].map(({ name }) => name).sort(), [
    "SHA256SUMS",
    ...kept,
  ]);
});

onLinux.test("the documented commands verify and install a released binary", async (harness) => {
  const folder = downloaded(harness);
  const [{ text }] = partsOf(readPage("docs/operations/install.md"))
    .filter((part) =>
      part.kind === "block" && part.annotations["tested by"]?.endsWith("release_test.ts")
    );
  const commands = text.replace("x86_64-unknown-linux-gnu", Deno.build.target)
    .replaceAll("~", folder);
  const shell = harness.startCommand("bash", "-ec", `cd '${folder}'\n${commands}`);
  assertEquals(await shell.status(), 0, shell.text("stderr"));
  assertStringIncludes(shell.text("stdout"), `${NAME}: OK`);
  assertStringIncludes(shell.text("stdout"), `levels ${SERVED_LEVEL} to ${HIGHEST_LEVEL}`);
});

processes.test("nothing is built for a tag of another version, or for an unknown target", async (harness) => {
  const folder = harness.temporaryDirectory();
  await assertRejects(() => build(folder, TARGETS, "v0.0.1"), Error, "Cannot release v0.0.1");
  await assertRejects(() => build(folder, ["vax"]), Error, "Cannot build for vax");
  assertEquals([...Deno.readDirSync(folder)], []);
});

processes.test("all binaries of a release get the form of this machine's, or the build fails", async (harness) => {
  const folder = harness.temporaryDirectory();
  const asked: string[] = [];
  /** Imitates compile.sh on a machine where only its own target falls back. */
  const compile = (...[, target, , output, , form]: string[]) => {
    asked.push(form);
    if (target.includes("windows")) return Promise.reject(new Error("it needs a Unix shell"));
    const stub = "# This script is the stub of the self-extracting executable";
    return Deno.writeTextFile(output, target === Deno.build.target ? stub : "compiled");
  };
  const unix = TARGETS.filter((target) => !target.includes("windows")).toReversed();
  assertEquals(await buildBinaries(folder, unix, undefined, compile), "self-extracting");
  assertEquals(asked, [undefined, ...Array(3).fill("self-extracting")]);
  const all = () => buildBinaries(folder, TARGETS, undefined, compile);
  await assertRejects(all, Error, "all binaries must have the self-extracting form");
});

onLinux.test("without an identity, a registry gets the released files only if its secret is set", async (harness) => {
  const [folder, programs] = [harness.temporaryDirectory(), harness.temporaryDirectory()];
  const fake = `#!/bin/sh\n[ "$1" = view ] || echo "\${0##*/} $*"\n[ "$1" != login ] || cat`;
  for (const name of ["pipx", "npm", "docker"]) {
    Deno.writeTextFileSync(join(programs, name), fake, { mode: 0o755 });
  }
  const binary = join(folder, "trilog-1.2.3-x86_64-unknown-linux-gnu");
  Deno.writeTextFileSync(binary, "a binary");
  writeChecksums(folder);
  const variables = { CONTAINER_IMAGE: "registry.invalid/a/trilog", CONTAINER_USER: "ann" };
  const publish = (target: string, SECRET: string) =>
    execute(["sh", join(ROOT, "tools/publish.sh"), target, folder, "1.2.3"], {
      env: { PATH: `${programs}:/usr/bin:/bin`, SECRET, [IDENTITY]: "", ...variables },
    });
  const uploads = {
    "pypi-client": "--skip-existing trilog_client-1.2.3-py3-none-any.whl\n",
    "pypi-server": "--skip-existing trilog_server-1.2.3-py3-none-any.whl\n",
    npm: " ./trilog-1.2.3.tgz",
    image: "registry.invalid\nsecretdocker push registry.invalid/a/trilog:1.2.3",
  };
  for (const [target, upload] of Object.entries(uploads)) {
    const skipped = `The target ${target} is not published, because its secret is not set\n`;
    assertEquals((await publish(target, "")).printed, skipped);
    assertStringIncludes((await publish(target, "secret")).stdout, upload);
  }
  Deno.writeTextFileSync(binary, "another binary");
  assertEquals((await publish("image", "secret")).success, false);
});

onLinux.test("trusted publishing comes first, and a token is the fallback", async (harness) => {
  const folder = harness.temporaryDirectory();
  const ways = { pipx: "${TWINE_PASSWORD:-trust}", npm: "$1" };
  for (const [name, way] of Object.entries(ways)) {
    const fake =
      `#!/bin/sh\ncase $1 in view|config) exit; esac\necho ${way}; [ ${way} = $ACCEPTED ]`;
    Deno.writeTextFileSync(join(folder, name), fake, { mode: 0o755 });
  }
  writeChecksums(folder);
  const cases = [
    ["pypi-client", "", "trust", "trust", true],
    ["pypi-client", "token", "trust", "trust", true],
    ["pypi-client", "token", "token", "trust token", true],
    ["pypi-client", "", "token", "trust", false],
    ["pypi-client", "token", "nothing", "trust token", false],
    ["npm", "", "publish", "publish publish", true],
    ["npm", "", "stage", "publish stage publish stage", true],
    ["npm", "", "nothing", "publish stage", false],
    ["npm", "token", "stage", "publish stage publish stage", true],
    ["npm", "token", "nothing", "publish stage", false],
    ["image", "", "nothing", undefined, true],
  ] as const;
  for (const [target, SECRET, ACCEPTED, ...expected] of cases) {
    const env = { PATH: `${folder}:/usr/bin:/bin`, [IDENTITY]: "set", SECRET, ACCEPTED };
    const words = ["sh", join(ROOT, "tools/publish.sh"), target, folder, "1.2.3"];
    const { stdout, success } = await execute(words, { env });
    assertEquals([stdout.match(/^\w+$/gm)?.join(" "), success], expected);
  }
});
