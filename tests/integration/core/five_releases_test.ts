/** This test counts each effect of TypeScript's workflows through five releases of their code. */

import { join } from "@std/path";
import { onLinux, ROOT } from "../../../tools/harness/harness.ts";
import { checkFiveReleases } from "../workflows/five_releases.ts";

const APPLICATION = join(ROOT, "tests/integration/workflows/releases_application.ts");

onLinux.test("each effect is made once through five releases, a rollback and kills", (harness) => {
  const worker = [Deno.execPath(), "run", "-A", "--no-check", APPLICATION];
  return checkFiveReleases(harness, { worker, replay: [...worker, "replay"] });
});
