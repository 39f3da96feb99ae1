/** This module installs the tools that check the Python package, and builds its wheel. */

import { join } from "@std/path";
import { ROOT } from "./harness.ts";
import { execute, findProgram, outputOf } from "./programs.ts";
import { sharedFolder } from "./shared_folders.ts";
import { CACHE, installOnce } from "./installation.ts";

export const PACKAGE = join(ROOT, "python");
const REQUIREMENTS = join(PACKAGE, "requirements-dev.txt");
const PROBE = ["-c", "import ensurepip, sys; sys.exit(sys.version_info < (3, 15))"];

export function findModernPython(): string | null {
  return findProgram("Python 3.15 or later, with venv", ["python3"], PROBE);
}

/** Returns the interpreter of an environment with these packages, which is kept for later runs. */
export async function environmentWith(
  name: string,
  requirements: string,
): Promise<string> {
  const directory = join(CACHE, name);
  const python = join(directory, "bin", "python3");
  Deno.mkdirSync(CACHE, { recursive: true });
  using lock = Deno.openSync(`${directory}.lock`, { create: true, write: true });
  await lock.lock(true);
  await installOnce(directory, [requirements], async () => {
    await outputOf([findModernPython()!, "-m", "venv", directory]);
    await outputOf([python, "-m", "pip", "install", "--quiet", ...requirements.trim().split("\n")]);
  });
  return python;
}

/** Returns an interpreter that has the package's dependencies and tools, but not the package. */
export function pythonWithTools(): Promise<string> {
  return environmentWith("trilog-python", Deno.readTextFileSync(REQUIREMENTS));
}

export function frameworkRequirements(): string {
  return Deno.readTextFileSync(join(PACKAGE, "requirements-frameworks.txt"));
}

/** Returns an interpreter that also has Django, FastAPI and the drivers, but not the linters. */
export function pythonWithFrameworks(): Promise<string> {
  return environmentWith("trilog-frameworks", frameworkRequirements());
}

/** Builds the wheel, installs it outside the checkout, and returns the folder for PYTHONPATH. */
export async function installedWheel(): Promise<string> {
  const folder = await sharedFolder("python-wheel", async (cwd) => {
    const python = await pythonWithTools();
    await outputOf([python, "-m", "flit_core.wheel", "--outdir", cwd, PACKAGE]);
    const [wheel] = Deno.readDirSync(cwd);
    const flags = ["--quiet", "--no-deps", "--no-index", "--target", "packages"];
    await outputOf([python, "-m", "pip", "install", ...flags, wheel.name], { cwd });
  });
  return join(folder, "packages");
}

/** Runs a module such as pytest in the folder of the package, and fails with its output. */
export async function runTool(words: string[], env: Record<string, string> = {}): Promise<void> {
  const command = [await pythonWithTools(), "-m", ...words];
  const { success, printed } = await execute(command, { cwd: PACKAGE, env });
  if (!success) throw new Error(printed);
}
