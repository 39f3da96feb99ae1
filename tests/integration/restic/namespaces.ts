/** This module runs a script with programs from conda-forge, in namespaces where no cloud can be reached. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { findProgram, outputOf } from "../../../tools/harness/programs.ts";
import { pythonWithTools } from "../../../tools/harness/python_tools.ts";

/** Root needs no user namespace, in which it could not give priority to the wire of `bad-week`. */
const NETWORK = Deno.uid() === 0 ? "-n" : "-rn";
const NAMESPACES = [NETWORK, "--pid", "--fork", "--kill-child", "--mount-proc"];

/** `packages` names one program of each package. Returns the script's exit status. */
export async function runInNamespaces(
  packages: Record<string, string>,
  ...words: string[]
): Promise<number> {
  // Nothing can be installed from within a namespace.
  const folders = [];
  for (const [name, program] of Object.entries(packages)) {
    const prefix = join(Deno.env.get("HOME")!, ".cache", `trilog-${name}`);
    folders.push(join(prefix, "bin"));
    if (existsSync(join(prefix, "bin", program))) continue;
    await outputOf(["micromamba", "create", "-q", "-y", "-p", prefix, "-c", "conda-forge", name]);
  }
  await pythonWithTools();
  const [unshare, tini] = ["unshare", "tini"].map((name) => findProgram(name));
  if (!unshare || !tini) throw new Error("Cannot run the suite: a program is missing");

  const env = { PATH: [...folders, Deno.env.get("PATH")].join(":") };
  const script = [Deno.execPath(), "run", "-A", "--no-check", ...words];
  const args = [...NAMESPACES, "sh", "-c", 'ip link set lo up && exec "$@"', "-", ...script];
  return (await new Deno.Command(unshare, { args, env }).spawn().status).code;
}
