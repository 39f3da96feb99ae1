/**
 * This script (`deno task suite restic`) installs restic and SeaweedFS in ~/.cache, and then runs
 * `scenario.ts` and `supervised.ts` with them in network namespaces, where no real cloud can be reached.
 */

import { join } from "@std/path";
import { runInNamespaces } from "./namespaces.ts";

const PACKAGES = { restic: "restic", seaweedfs: "weed" };

for (const name of ["scenario.ts", "supervised.ts"]) {
  const code = await runInNamespaces(PACKAGES, join(import.meta.dirname!, name));
  if (code !== 0) Deno.exit(code);
}
