/**
 * This script (`deno task compile`, or `compile.sh`) builds dist/trilog and tries it. It builds the
 * compiled form with `deno compile`. If Deno's base runtime (denort) is unavailable or the result
 * fails its trial, it builds the self-extracting form, or the folder form for Windows. It prints
 * which form it built, and why. docs/operations/install.md says how well each is tested.
 *
 *     --target TARGET       builds dist/trilog-TARGET for another platform, which is not tried
 *     --form FORM           builds this form or fails: compiled, self-extracting or folder
 *     --output FILE         writes this file; a relative path starts at the repository
 *     --no-trial            does not try the result
 *     --modules DIRECTORY   builds only the modules, to be run by deno
 *     --deno FILE           builds with this deno, and ships it in a form that is not compiled
 *
 *     DENORT_BIN            a base runtime for `deno compile`, instead of the download
 *     DENO_BIN_TARGET       the deno that a build for another platform ships
 */

import { existsSync } from "@std/fs";
import { isAbsolute, join, relative, resolve } from "@std/path";
import { tryBuild } from "../trial.ts";
import { compile } from "./compiled.ts";
import { buildFolder, installFolder } from "./folder.ts";
import { buildModules, bundleModules, makeImportsLazy } from "./modules.ts";
import { type Options, parseOptions, UsageError } from "./options.ts";
import { commandName, type Form, isWindows, ROOT } from "./paths.ts";
import { buildSelfExtracting } from "./self_extracting.ts";
import { type Build, move } from "./steps.ts";

const USAGE_ERROR = 2;
const INTERRUPTED = 130;

interface Built {
  readonly form: Form;
  /** The path of the command in the build's temporary folder. */
  readonly path: string;
}

/** Returns why the command fails its trial, or null if it passes or is not to be tried. */
async function trialFailure({ hasTrial }: Options, { form, path }: Built): Promise<string | null> {
  if (!hasTrial) return null;
  return await tryBuild(path).then(
    () => null,
    (thrown: Error) => `the ${form} form failed its trial: ${thrown.message}`,
  );
}

async function buildFallback(build: Build, name: string, reason: string | null): Promise<Built> {
  const form = isWindows(build.target) ? "folder" : "self-extracting";
  if (reason !== null) console.log(`The ${form} form is built, because ${reason}`);
  makeImportsLazy(build.modules);
  const path = form === "folder"
    ? await buildFolder(build, name)
    : await buildSelfExtracting(build);
  const failure = await trialFailure(build, { form, path });
  if (failure === null) return { form, path };
  const advice = "If no server may run on this machine, add --no-trial";
  throw new Error(`Cannot build trilog: ${failure}. ${advice}`);
}

async function buildCommand(build: Build, output: string): Promise<Built> {
  await bundleModules(build.modules, build.deno);
  if (build.form !== undefined && build.form !== "compiled") {
    return await buildFallback(build, output, null);
  }
  const path = join(build.folder, commandName("trilog", build.target, "compiled"));
  const built = { form: "compiled", path } as const;
  const reason = await compile(build, path) ?? await trialFailure(build, built);
  if (reason === null) return built;
  if (build.form === "compiled") throw new Error(`Cannot build the compiled form: ${reason}`);
  return await buildFallback(build, output, reason);
}

/** Returns a folder in dist that is removed when this script ends, also by a signal. */
function temporaryFolder(): string {
  const dir = join(ROOT, "dist");
  Deno.mkdirSync(dir, { recursive: true });
  const folder = Deno.makeTempDirSync({ dir, prefix: "build." });
  addEventListener("unload", () => {
    try {
      Deno.removeSync(folder, { recursive: true });
    } catch (thrown) {
      console.error(`compile: Cannot remove ${folder}: ${(thrown as Error).message}`);
    }
  });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(signal, () => Deno.exit(INTERRUPTED));
  }
  return folder;
}

/** Moves the command to its place, and returns its path and its size in bytes. */
function install({ form, path }: Built, output: string): { path: string; bytes: number } {
  if (form === "folder") return installFolder(path, output);
  try {
    move(path, output);
  } catch (thrown) {
    const advice = Deno.build.os === "windows" ? ". Stop the programs that run from it" : "";
    throw new Error(`Cannot write ${output}: ${(thrown as Error).message}${advice}`);
  }
  return { path: output, bytes: Deno.statSync(output).size };
}

function trialText({ hasTrial, target }: Options, shown: string): string {
  if (hasTrial) return "it graded a submission, and a message passed through its server";
  if (target === Deno.build.target) return "not tried";
  return `not tried, so run "deno run -A tools/trial.ts ${shown}" on that platform`;
}

async function main(options: Options): Promise<void> {
  const { target, deno } = options;
  if (options.modules !== undefined) {
    return await buildModules(resolve(ROOT, options.modules), deno);
  }
  const folder = temporaryFolder();
  const name = target === Deno.build.target ? "trilog" : `trilog-${target}`;
  const place = resolve(ROOT, options.output ?? "dist");
  const isDirectory = existsSync(place, { isDirectory: true });
  const output = isDirectory ? join(place, commandName(name, target, "compiled")) : place;
  const built = await buildCommand(
    { ...options, folder, modules: join(folder, "program") },
    output,
  );
  const { path, bytes } = install(built, output);
  const shown = isAbsolute(options.output ?? "") ? path : relative(ROOT, path);
  const kind = built.form === "compiled" ? "compiled with deno's runtime base" : built.form;
  console.log(`Built ${shown}: ${target}, ${kind}, ${bytes} bytes; ${trialText(options, shown)}`);
}

try {
  await main(parseOptions(Deno.args));
} catch (thrown) {
  console.error(`compile: ${thrown instanceof Error ? thrown.message : thrown}`);
  Deno.exit(thrown instanceof UsageError ? USAGE_ERROR : 1);
}
