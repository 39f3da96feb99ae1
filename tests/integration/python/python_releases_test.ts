/** This test counts each effect of Python's workflows through five releases of their code. */

import { join } from "@std/path";
import { ROOT, skippedIf } from "../../../tools/harness/harness.ts";
import { checkFiveReleases } from "../workflows/five_releases.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../../tools/harness/python_tools.ts";

const FOLDER = join(ROOT, "tests/integration/workflows");

skippedIf(Deno.build.os !== "linux" || findModernPython() === null).test(
  "Python makes each effect once through five releases, a rollback and kills",
  async (harness) => {
    const variables = [`PYTHONPATH=${join(PACKAGE, "src")}:${FOLDER}`, "PYTHONDONTWRITEBYTECODE=1"];
    const python = [...variables, await pythonWithTools(), "-m"];
    await checkFiveReleases(harness, {
      worker: [...python, "trilog", "worker", "releases_application"],
      replay: [...python, "releases_application"],
    });
  },
);
