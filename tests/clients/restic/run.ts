/**
 * This script (`deno task suite restic`) installs restic and SeaweedFS in ~/.cache, and then runs
 * `scenario.ts` and `supervised.ts` with them in network namespaces, where no real cloud can be reached.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { findProgram, outputOf } from "../../support/programs.ts";
import { pythonWithTools } from "../python/tools.ts";

const PACKAGES = { restic: "restic", seaweedfs: "weed" };
const NAMESPACES = ["-rn", "--pid", "--fork", "--kill-child", "--mount-proc"];

const folders = [];
for (const [name, program] of Object.entries(PACKAGES)) {
  const prefix = join(Deno.env.get("HOME")!, ".cache", `trilog-${name}`);
  folders.push(join(prefix, "bin"));
  if (existsSync(join(prefix, "bin", program))) continue;
  await outputOf(["micromamba", "create", "-q", "-y", "-p", prefix, "-c", "conda-forge", name]);
}
const [unshare, tini] = ["unshare", "tini"].map((name) => findProgram(name));
if (!unshare || !tini) throw new Error("Cannot run the suite: a program is missing");

// Nothing can be installed from within a namespace.
await pythonWithTools();
const env = { PATH: [...folders, Deno.env.get("PATH")].join(":") };
for (const name of ["scenario.ts", "supervised.ts"]) {
  const script = [Deno.execPath(), "run", "-A", "--no-check", join(import.meta.dirname!, name)];
  const args = [...NAMESPACES, "sh", "-c", 'ip link set lo up && exec "$@"', "-", ...script];
  const { code } = await new Deno.Command(unshare, { args, env }).spawn().status;
  if (code !== 0) Deno.exit(code);
}
