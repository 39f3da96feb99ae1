/**
 * These tests check `compile.sh`, including when `deno compile` fails, on a system with a plain
 * shell and no timeout(1).
 */

import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { copySync, existsSync } from "@std/fs";
import { join } from "@std/path";
import { directCommand } from "../../../tools/build/folder.ts";
import { builtPackage } from "../../../tools/harness/npm_project.ts";
import { type Harness, processes, ROOT } from "../../../tools/harness/harness.ts";

/** The time limit for a build, which allows for a busy machine. */
const COMPILE_MS = 300_000;

/** These lines of a replacement for deno skip the bundler, which takes most of a build's time. */
const SKIP_BUNDLER = `case $* in
  bundle*) while [ "$1" != --outdir ]; do shift; done; mkdir "$2" && : > "$2/main.js"; exit 0 ;;
  *deno_embed.ts*) exit 0 ;;
esac`;

/** A replacement for deno in which `deno compile` fails. With $QUICK, it skips the bundler. */
const DENO = `#!/bin/sh
[ -z "$QUICK" ] || ${SKIP_BUNDLER}
[ "$1" != compile ] || { echo "error: the compiler has no base" >&2; exit 1; }
exec "${Deno.execPath()}" "$@"
`;

/** A replacement for deno that names its output as the real compiler does for a Windows target. */
const DENO_FOR_WINDOWS = `#!/bin/sh
${SKIP_BUNDLER}
[ "$1" = compile ] || exec "${Deno.execPath()}" "$@"
while [ "$1" != --output ]; do shift; done
echo "a Windows program" > "\${2%.exe}.exe"
`;

/** A replacement for deno that skips the bundler, and whose compiler writes the script $PROGRAM. */
const QUICK_DENO = `#!/bin/sh
${SKIP_BUNDLER}
case $* in
  compile*) while [ "$1" != --output ]; do shift; done; echo "$PROGRAM" > "$2"; chmod +x "$2" ;;
  *) exec "${Deno.execPath()}" "$@" ;;
esac
`;

const WINDOWS = "x86_64-pc-windows-msvc";

/**
 * Copies the sources. The returned `compile` runs their compile.sh with `script` instead of deno.
 */
function copiedSources(harness: Harness, script: string) {
  const copy = join(harness.temporaryDirectory(), "my projects");
  Deno.mkdirSync(copy);
  const files = [
    "main.ts",
    "deno.json",
    "deno.lock",
    "compile.sh",
    "LICENSE",
    "package.json",
    "README.md",
  ];
  for (const name of [...files, "lib", "cmd", "tests", "tools", "docs/course", "deploy"]) {
    copySync(join(ROOT, name), join(copy, name));
  }
  const deno = join(copy, "deno");
  Deno.writeTextFileSync(deno, script, { mode: 0o755 });
  const compile = async (settings: readonly string[] = [], ...flags: string[]) => {
    const { denoDir } = JSON.parse(
      (await harness.runWith(Deno.execPath(), ["info", "--json"])).stdout,
    );
    const words = [
      "env",
      `DENO=${deno}`,
      // The trial unpacks into the copy, but Deno keeps the packages that it has downloaded.
      `XDG_CACHE_HOME=${copy}`,
      `DENO_DIR=${denoDir}`,
      ...settings,
      "sh",
      join(copy, "compile.sh"),
      ...flags,
    ];
    const process = harness.startCommand("sh", join(ROOT, ".ci/newcomer"), ...words);
    const code = await process.status(COMPILE_MS);
    return { code, text: process.text("stdout") + process.text("stderr") };
  };
  return { copy, compile };
}

processes.test("a build for Windows ends in .exe", async (harness) => {
  const { copy, compile } = copiedSources(harness, DENO_FOR_WINDOWS);
  const made = await compile([], "--target", WINDOWS);
  assertEquals(made.code, 0, made.text);
  const program = join(copy, "dist", `trilog-${WINDOWS}.exe`);
  assertEquals(Deno.readTextFileSync(program), "a Windows program\n");
});

processes.test("the package is built in a folder with a space in its name, and names its types", async (harness) => {
  const dist = await builtPackage(harness);
  const read = (name: string) => Deno.readTextFileSync(join(dist, "package", name));
  // TypeScript ignores `exports` in a project whose module setting is `commonjs`.
  assertMatch(read(JSON.parse(read("package.json")).types), /declare class Client\b/);
});

processes.test("if deno compile fails, a self-extracting file is built instead", async (harness) => {
  const { copy, compile } = copiedSources(harness, DENO);
  const made = await compile();
  assertEquals(made.code, 0, made.text);
  assertMatch(made.text, /self-extracting .*the compiler has no base/);
  const words = [`XDG_CACHE_HOME=${copy}`, join(copy, "dist", "trilog"), "--version"];
  const started = await harness.runWith("env", words);
  assertEquals(started.code, 0, started.stderr);
  assertMatch(started.stdout, /^trilog \d/);

  const asked = await compile(["QUICK=1", "DENORT_BIN=/nowhere"]);
  assertEquals(asked.code, 1);
  assertStringIncludes(asked.text, "Cannot compile trilog with DENORT_BIN=/nowhere: see above");

  const forWindows = await compile(["QUICK=1"], "--target", WINDOWS, "--form", "self-extracting");
  assertEquals(forWindows.code, 1);
  assertStringIncludes(forWindows.text, "set DENORT_BIN to a downloaded denort.exe");
});

processes.test("if deno compile fails for Windows, a folder replaces the earlier build", async (harness) => {
  const { copy, compile } = copiedSources(harness, DENO);
  const name = `trilog-${WINDOWS}`;
  const [dist, runtime] = [join(copy, "dist"), join(copy, "runtime")];
  Deno.mkdirSync(dist);
  Deno.writeTextFileSync(join(dist, `${name}.exe`), "an earlier build");
  for (const content of ["one runtime", "another runtime"]) {
    Deno.writeTextFileSync(runtime, content);
    const made = await compile(["QUICK=1", `DENO_BIN_TARGET=${runtime}`], "--target", WINDOWS);
    assertEquals(made.code, 0, made.text);
    assertMatch(
      made.text,
      /folder form .*the compiler has no base\nBuilt .*\.cmd: .*tools\/trial.ts/,
    );
    assertEquals(made.text.includes("within the last hour"), content === "another runtime");
    const words = directCommand(join(dist, `${name}.cmd`));
    assertEquals([words[0], words.at(-1)!].map(Deno.readTextFileSync), [content, ""]);
    assertEquals([...Deno.readDirSync(join(dist, `${name}-files`))].length, 2);
  }
  assertEquals(existsSync(join(dist, `${name}.exe`)), false);
});

processes.test("a build is tried, and one that passes no message is never kept", async (harness) => {
  const { copy, compile } = copiedSources(harness, QUICK_DENO);
  const working = `#!/bin/sh\nunset XDG_CACHE_HOME; exec "${harness.binary}" "$@"`;
  const settings = [
    "TRILOG_TOKEN_FILE=/of/another/cluster",
    "XDG_STATE_HOME=/dev/null/unwritable",
    ...Deno.build.os === "linux" ? ["TMPDIR=/dev/shm"] : [],
  ];
  const made = await compile([`PROGRAM=${working}`, ...settings]);
  assertEquals(made.code, 0, made.text);
  assertMatch(made.text, /^Built .* compiled .* a message passed through its server\n$/);

  const broken = ["PROGRAM=#!/bin/sh\necho 'error: no such module' >&2; exit 7"];
  const reason = "the compiled form failed its trial: " +
    "Cannot confirm that trilog --version works: " +
    'it ended with status 7 (error: no such module) and printed ""';
  const insisted = await compile(broken, "--form", "compiled");
  assertEquals(insisted, { code: 1, text: `compile: Cannot build the compiled form: ${reason}\n` });

  const withoutGrade = `PROGRAM=#!/bin/sh\n[ "$2" != submission ] || exit 3\n${working}`;
  const ungraded = await compile([withoutGrade], "--form", "compiled");
  assertStringIncludes(
    ungraded.text,
    "Cannot confirm that trilog grade works: it ended with status 3",
  );

  // The program is empty, so the other form fails too.
  const neither = await compile(broken);
  assertEquals(neither.code, 1);
  assertStringIncludes(neither.text, `The self-extracting form is built, because ${reason}`);
  assertStringIncludes(neither.text, "the self-extracting form failed its trial");
  assertEquals(Deno.readTextFileSync(join(copy, "dist", "trilog")), `${working}\n`);
});
