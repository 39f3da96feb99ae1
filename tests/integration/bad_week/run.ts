/**
 * This script (`deno task suite bad-week`) runs `week.ts` in namespaces of its own, so several seeds
 * can run at once. README.md in this folder describes the drill and its flags.
 */

import { join } from "@std/path";
import { runInNamespaces } from "../restic/namespaces.ts";

const week = join(import.meta.dirname!, "week.ts");
Deno.exit(await runInNamespaces({ restic: "restic" }, week, ...Deno.args));
