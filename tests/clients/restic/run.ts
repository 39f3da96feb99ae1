/**
 * This script (`deno task suite restic`) installs restic and SeaweedFS in ~/.cache, and then runs
 * `scenario.ts` with them in a network namespace, where no real cloud can be reached.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { findProgram, outputOf } from "../../support/programs.ts";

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

const scenario = [Deno.execPath(), "run", "-A", "--no-check", `${import.meta.dirname}/scenario.ts`];
const args = [...NAMESPACES, "sh", "-c", 'ip link set lo up && exec "$@"', "-", ...scenario];
const env = { PATH: [...folders, Deno.env.get("PATH")].join(":") };
Deno.exit((await new Deno.Command(unshare, { args, env }).spawn().status).code);
