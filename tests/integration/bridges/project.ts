/** This module creates a project that uses npm packages, for the tests beside it. */

import { join } from "@std/path";
import type { Harness } from "../../../tools/harness/harness.ts";
import { runOk } from "../../../tools/harness/npm_project.ts";

/** Returns the directory of a new project with these packages installed. */
export async function projectWith(
  harness: Harness,
  npm: string,
  type: "module" | "commonjs",
  ...packages: string[]
) {
  const project = harness.temporaryDirectory();
  Deno.writeTextFileSync(join(project, "package.json"), JSON.stringify({ private: true, type }));
  await runOk(
    harness,
    project,
    npm,
    "install",
    "--no-audit",
    "--no-fund",
    "--prefer-offline",
    ...packages,
  );
  return project;
}

/** Copies a program of this folder into a project. */
export function addProgram(project: string, name: string, target = name): void {
  Deno.copyFileSync(join(import.meta.dirname!, name), join(project, target));
}
