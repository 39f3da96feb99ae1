/** This module compiles the TypeScript programs of the release's manual with the current npm package. */

import { join } from "@std/path";
import { binary, Harness } from "../../../tools/harness/harness.ts";
import { archive, runOk } from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { compileManual, TYPE_CHECK_PACKAGES } from "../../integration/packaging/manual_programs.ts";
import { PREVIOUS_COMMIT, sourcesOf } from "../builds.ts";
import type { Check, Outcome } from "./check.ts";
import { importReleased } from "./release.ts";

async function compilePrograms(): Promise<Outcome> {
  const npm = findProgram("npm");
  if (npm === null) return { state: "skipped", details: [] };
  const manual = {
    root: await sourcesOf(PREVIOUS_COMMIT),
    pages: (await importReleased("tools/harness/manual_page.ts")).allPages(),
  };
  const harness = new Harness(await binary());
  try {
    const project = harness.temporaryDirectory();
    Deno.writeTextFileSync(join(project, "package.json"), '{"private":true,"type":"module"}');
    const install = [npm, "install", "--no-audit", "--no-fund", "--prefer-offline"];
    await runOk(harness, project, ...install, await archive(harness), ...TYPE_CHECK_PACKAGES);
    return { state: "passed", details: [`${await compileManual(harness, project, manual)} files`] };
  } finally {
    await harness.dispose();
  }
}

/** One run of the compiler checks all programs, so this part has no files to select. */
export const types = {
  files: (): Promise<string[]> => Promise.resolve([]),

  checks(_files: readonly string[]): Check[] {
    return [{ name: "the programs of the manual, new types", run: compilePrograms }];
  },
};
