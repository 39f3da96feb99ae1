/** This module compiles a Go submission to WebAssembly with the installed Go, without a network. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { readFiles, writeFiles } from "../deno_files.ts";
import { runTool } from "../deno_tools.ts";
import { CannotRun, type FileTexts } from "../language.ts";
import { MODULE_FILE } from "./instance.ts";
import { BuildError, moduleFiles } from "./sources.ts";
import { compileErrorsIn } from "./traces.ts";

/** The first release that can export functions from WebAssembly. */
const OLDEST_MINOR_VERSION = 27;
const INSTALL = `install Go 1.${OLDEST_MINOR_VERSION} or later from https://go.dev/dl`;
/** The first build also compiles the standard library. */
const BUILD_TIMEOUT_MS = 10 * 60_000;

/** Overrides the user's settings, so that a build runs and downloads nothing but the compiler. */
const ENVIRONMENT = {
  GOOS: "wasip1",
  GOARCH: "wasm",
  CGO_ENABLED: "0",
  GO111MODULE: "on",
  GOFLAGS: "-buildvcs=false",
  GOPROXY: "off",
  GOTOOLCHAIN: "local",
  GOWORK: "off",
};

/**
 * Builds the submission in `folder`, whose entry module is `entry`, and adds the result to that
 * folder. `workspace` is a new folder for the build. Throws `BuildError` or `CannotRun`.
 */
export async function buildGo(
  folder: string,
  entry: string,
  workspace: string,
  support: FileTexts,
): Promise<void> {
  Deno.mkdirSync(workspace);
  const { minorVersion, root, hasCache } = await findGo(workspace);
  const submitted = readFiles(folder, (path) => /\.go$/i.test(path));
  const isStandard = (path: string) =>
    /^\w+(\/\w+)*$/.test(path) && existsSync(join(root, "src", path));
  writeFiles(workspace, {
    ...support,
    ...moduleFiles(submitted, entry, support, isStandard),
    // A student may use every feature of the installed release.
    "go.mod": `module course\n\ngo 1.${minorVersion}\n`,
  });
  const signal = AbortSignal.timeout(BUILD_TIMEOUT_MS);
  const flags = ["-trimpath", "-buildmode=c-shared", "-o", join(folder, MODULE_FILE)];
  const env = { ...ENVIRONMENT, ...!hasCache && { GOCACHE: join(workspace, ".cache") } };
  const output = await runTool(["go", "build", ...flags, "."], { cwd: workspace, env, signal });
  if (output?.success) return;
  if (signal.aborted) throw new CannotRun("go build did not finish within 10 minutes");
  const [first, ...others] = compileErrorsIn(output?.stderr ?? "");
  if (first !== undefined) throw new BuildError(first.message, first.locations, others);
  throw new CannotRun(`go build failed: ${output?.stderr.trim().slice(0, 500)}`);
}

async function findGo(cwd: string) {
  const words = ["go", "env", "GOVERSION", "GOROOT", "GOCACHE"];
  // Releases before 1.21 would refuse the other settings.
  const output = await runTool(words, { cwd, env: { GOTOOLCHAIN: "local" } });
  if (output === null) throw new CannotRun(`go is not on the PATH; ${INSTALL}`);
  if (!output.success) throw new CannotRun(`go env failed: ${output.stderr.trim()}; ${INSTALL}`);
  const [version, root, cache] = output.stdout.split(/\r?\n/);
  const minorVersion = Number(/go1\.(\d+)/.exec(version)?.[1] ?? 0);
  if (minorVersion < OLDEST_MINOR_VERSION) {
    throw new CannotRun(`${version || "the installed Go"} is too old; ${INSTALL}`);
  }
  // Go has no cache if the user has no home directory, as in some containers.
  return { minorVersion, root, hasCache: cache !== "off" };
}
