/**
 * This script runs pages of the manual as a reader would, and prints the first step of each that
 * fails.
 *
 *     deno run -A tests/integration/docs/run.ts README.md docs/jobs/README.md
 */

import { existsSync } from "@std/fs";
import { basename, dirname, join } from "@std/path";
import { ENTRY_POINTS, FORMATS, LIBRARY } from "../../../tools/package/entry_points.ts";
import { makeModule } from "../../../tools/package_client.ts";
import { binary } from "../../../tools/harness/harness.ts";
import { linkCommand } from "../../../tools/harness/launcher.ts";
import {
  execute,
  findChromium,
  findGo,
  findProgram,
  findPython,
  outputOf,
} from "../../../tools/harness/programs.ts";
import { WORKSPACE_VARIABLE } from "../../../tools/harness/workspace_processes.ts";
import { sharedFolder } from "../../../tools/harness/shared_folders.ts";
import { currentWorkspace } from "../../../tools/harness/workspace.ts";
import {
  findModernPython,
  installedWheel,
  pythonWithFrameworks,
  pythonWithTools,
} from "../../../tools/harness/python_tools.ts";
import { readPage, ROOT } from "../../../tools/harness/manual_page.ts";
import { shellWord } from "../../../lib/base/text/shell_words.ts";
import { scriptOf } from "./script.ts";

/**
 * A page has its own network, so it can use the default ports and cannot reach a server of the
 * user. It has its own process ids, so everything that it starts ends with it.
 */
const NAMESPACES = ["-rn", "--pid", "--fork", "--kill-child", "--mount-proc"];
const PAGE_TIMEOUT_MS = 300_000;
const TSX = "node --import tsx";
const BROWSER = "in_browser ";
const TYPESCRIPT_PACKAGE = /["']trilog(\/\w+)*["']|REPOSITORY/;
const PYTHON_PACKAGE = /python3 -m (trilog|pytest)|\btrilog\.(Async)?Client\(/;
const PYTHON_FRAMEWORKS = /python3 manage\.py/;

/** The optional programs that pages use, each with the arguments that test it. */
const OPTIONAL_PROGRAMS = {
  aws: ["--version"],
  curl: ["--version"],
  haproxy: ["-v"],
  jq: ["--version"],
  kcat: ["-V"],
  nginx: ["-v"],
  node: ["--version"],
  python3: ["--version"],
  promtool: ["--version"],
  // A version before 0.17 refuses this flag.
  restic: ["backup", "--stdin-from-command", "--help"],
  rsyslogd: ["-v"],
};
const PYTHON_MODULES = ["confluent_kafka", "kafka", "boto3"];

/** The client libraries that a page uses. Each is built when the first page needs it. */
export interface Libraries {
  /** The folder of their sources, which a page knows as `$REPOSITORY`. */
  readonly repository: string;
  /** Returns a folder with an ES module for each entry point of the TypeScript library. */
  modules(): Promise<string>;
  /** Returns the folder of the installed Python package, for PYTHONPATH. */
  pythonPackage(): Promise<string>;
  /** Returns an interpreter that has the dependencies of that package. */
  python(needsFrameworks: boolean): Promise<string>;
}

export const ESM = FORMATS.find(({ name }) => name === "esm")!;

export const CURRENT_LIBRARIES: Libraries = {
  repository: ROOT,
  modules: () =>
    sharedFolder("manual-library", async (built) => {
      await Promise.all(ENTRY_POINTS.map((entryPoint) => makeModule(built, entryPoint, ESM)));
    }),
  pythonPackage: installedWheel,
  python: (needsFrameworks) => needsFrameworks ? pythonWithFrameworks() : pythonWithTools(),
};

export function usesLibraries(script: string): boolean {
  return TYPESCRIPT_PACKAGE.test(script) || PYTHON_PACKAGE.test(script);
}

/** Returns whether this machine can run a script. The missing programs are printed. */
export function canRun(script: string): boolean {
  const found = [
    findProgram("unshare, with ip", ["unshare"], [...NAMESPACES, "ip", "link", "set", "lo", "up"]),
    ...programsFor(script),
    ...script.includes("--language go") ? [findGo()] : [],
    ...script.includes("--language python") ? [findModernPython()] : [],
    ...script.includes(TSX) ? [findProgram("npm")] : [],
    ...PYTHON_PACKAGE.test(script) ? [findModernPython()] : [],
    ...script.includes(BROWSER) ? [findChromium()] : [],
    ...pythonsFor(script),
  ];
  return !found.includes(null);
}

/** Returns the path of each optional program that the script runs. */
function programsFor(script: string): (string | null)[] {
  return Object.entries(OPTIONAL_PROGRAMS)
    .filter(([name]) => new RegExp(`\\b${name} `).test(script))
    .map(([name, probe]) => findProgram(name, [name], probe));
}

/** Returns an interpreter for each optional Python module that the script imports. */
function pythonsFor(script: string): (string | null)[] {
  return PYTHON_MODULES.filter((name) => new RegExp(`\\b(import|from) ${name}\\b`).test(script))
    .map(findPython);
}

/** Installs the client library as a package that both Node.js and Deno find from below `folder`. */
async function installLibrary(folder: string, libraries: Libraries): Promise<void> {
  const modules = await libraries.modules();
  const target = join(folder, "node_modules/trilog");
  const exports: Record<string, string> = { ".": `./${LIBRARY.name}.js` };
  Deno.mkdirSync(target, { recursive: true });
  for (const { name, subpath = name } of ENTRY_POINTS) {
    // An earlier release has fewer entry points.
    if (!existsSync(join(modules, `${name}.js`))) continue;
    exports[`./${subpath}`] = `./${name}.js`;
    // The first line names type declarations, which are not built here.
    const code = Deno.readTextFileSync(join(modules, `${name}.js`)).replace(/^.*/, "");
    Deno.writeTextFileSync(join(target, `${name}.js`), code);
  }
  const manifests = [
    [target, { name: "trilog", version: "0.0.0", type: "module", exports }],
    [folder, { type: "module", dependencies: { trilog: "*" } }],
  ] as const;
  for (const [directory, manifest] of manifests) {
    Deno.writeTextFileSync(join(directory, "package.json"), JSON.stringify(manifest));
  }
}

/** Links the packages of the example application into `folder`. Pages use the same ones. */
async function linkPackages(folder: string): Promise<void> {
  const manifest = readPage("docs/example/package.json");
  const installed = await sharedFolder("manual-packages", async (cwd) => {
    Deno.writeTextFileSync(join(cwd, "package.json"), manifest);
    const flags = ["--no-audit", "--no-fund", "--prefer-offline"];
    await outputOf([findProgram("npm")!, "install", ...flags], { cwd });
  });
  for (const name of Object.keys(JSON.parse(manifest).dependencies)) {
    const link = join(folder, "node_modules", name);
    Deno.mkdirSync(dirname(link), { recursive: true });
    Deno.symlinkSync(join(installed, "node_modules", name), link);
  }
}

/** Creates the reader's directories in `folder`, and returns the reader's environment. */
async function prepare(
  folder: string,
  script: string,
  libraries: Libraries,
): Promise<Record<string, string>> {
  const names = ["home", "bin", "programs", "logs", "tmp"];
  const directories = names.map((name) => join(folder, name));
  for (const directory of directories) Deno.mkdirSync(directory);
  const [home, bin, programs, logs, temporary] = directories;
  // The PATH may have an older version of a program before the one that has passed its probe.
  for (const path of programsFor(script).filter((path) => path !== null)) {
    const launcher = `#!/bin/sh\nexec ${shellWord(path)} "$@"\n`;
    Deno.writeTextFileSync(join(programs, basename(path)), launcher, { mode: 0o755 });
  }
  linkCommand(await binary(), join(bin, "trilog"));
  Deno.symlinkSync(Deno.execPath(), join(bin, "deno"));
  if (TYPESCRIPT_PACKAGE.test(script)) await installLibrary(folder, libraries);
  if (script.includes(TSX)) await linkPackages(folder);
  // The page has no network from which to fetch the packages that drive a browser.
  if (script.includes(BROWSER)) await import("../browser.ts");
  const inherited = Deno.env.toObject();
  const pythons = pythonsFor(script).map((python) => dirname(python!));
  const usesPackage = PYTHON_PACKAGE.test(script);
  if (usesPackage) pythons.unshift(dirname(await libraries.python(PYTHON_FRAMEWORKS.test(script))));
  return {
    ...usesPackage && { PYTHONPATH: await libraries.pythonPackage() },
    PATH: [bin, ...pythons, programs, inherited.PATH].join(":"),
    HOME: home,
    // The self-extracting executable and Deno keep their caches, which take seconds to fill.
    XDG_CACHE_HOME: inherited.XDG_CACHE_HOME ?? join(inherited.HOME, ".cache"),
    ...inherited.DENO_DIR === undefined ? {} : { DENO_DIR: inherited.DENO_DIR },
    LC_ALL: "C.UTF-8",
    NO_COLOR: "1",
    DENO_NO_UPDATE_CHECK: "1",
    REPOSITORY: libraries.repository,
    [WORKSPACE_VARIABLE]: currentWorkspace(),
    TMPDIR: temporary,
    _logs: logs,
  };
}

/**
 * Runs the script of a page, and returns a report on the step that failed, or null if none did. A
 * step waits for at most `patienceSeconds` for a condition.
 */
export async function runScript(
  script: string,
  { patienceSeconds = 60, timeoutMs = PAGE_TIMEOUT_MS, libraries = CURRENT_LIBRARIES } = {},
): Promise<string | null> {
  const folder = Deno.makeTempDirSync({ dir: currentWorkspace(), prefix: "trilog-docs-" });
  try {
    const environment = await prepare(folder, script, libraries);
    const functions = Deno.readTextFileSync(join(import.meta.dirname!, "reader.sh"));
    const path = join(folder, "page.sh");
    const steps = ["ip link set lo up", `_patience=${patienceSeconds}`, script, "_finish"];
    Deno.writeTextFileSync(path, [functions, ...steps].join("\n"));
    const variables = Object.entries(environment).map((entry) => entry.join("="));
    const limit = ["timeout", "--signal=KILL", String(timeoutMs / 1_000)];
    const words = ["env", "-i", ...variables, ...limit, "unshare", ...NAMESPACES, "bash", path];
    const { stdout, stderr } = await execute(words, { cwd: environment.HOME });
    if (existsSync(join(folder, "logs/finished"))) return null;
    if (stdout !== "") return stdout;
    const logs = ["step", "printed"].map((name) => join(folder, "logs", name));
    const last = logs.filter((log) => existsSync(log)).map((log) => Deno.readTextFileSync(log));
    return `The page timed out or exited at ${last.join("").slice(0, 4_000)}${stderr}`;
  } finally {
    await execute(["rm", "-rf", folder]);
  }
}

if (import.meta.main) {
  for (const page of Deno.args) {
    const [script, startMs] = [scriptOf(readPage(page)), performance.now()];
    if (!canRun(script)) {
      console.log(`${page}: skipped`);
      continue;
    }
    const failure = await runScript(script, { patienceSeconds: 15 });
    const seconds = Math.round((performance.now() - startMs) / 1_000);
    console.log(`${page}: ${failure ?? `ok in ${seconds} s`}`);
    if (failure !== null) Deno.exitCode = 1;
  }
}
