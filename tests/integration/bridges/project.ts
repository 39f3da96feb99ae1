/** This module creates a server, and a project that uses npm packages, for the tests beside it. */

import { join } from "@std/path";
import type { Harness } from "../../e2e/harness.ts";
import { runOk } from "../../e2e/npm_project.ts";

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

/** Starts a server, and returns its address once its broker has registered. */
export async function startServer(harness: Harness, ...flags: string[]): Promise<string> {
  const data = harness.temporaryDirectory();
  const server = harness.start(
    "server",
    "--data",
    data,
    "--listen",
    "127.0.0.1:0",
    "--json",
    ...flags,
  );
  await server.line("stderr", /registered/);
  return JSON.parse((await server.line("stdout", /./)).text).address;
}
