/**
 * This script (`deno task suite django`) runs the tests of the Django backend with Django 6 instead
 * of the backport. It needs PostgreSQL, and Python 3.12 or later: the one that its argument names,
 * one on the PATH, or else conda-forge's, which micromamba installs.
 */

import { join } from "@std/path";
import { withHarness } from "../../e2e/harness.ts";
import { findProgram, outputOf } from "../../support/programs.ts";
import { findPostgres } from "../bridges/postgres.ts";
import { CACHE, installOnce } from "../installation.ts";
import { testFrameworks } from "./frameworks.ts";
import { environmentWith, frameworkRequirements } from "./tools.ts";

async function recentPython(): Promise<string> {
  const probe = ["-c", "import ensurepip, sys; sys.exit(sys.version_info < (3, 12))"];
  const names = ["python3", "python3.14", "python3.13", "python3.12"];
  const found = Deno.args[0] ?? findProgram("Python 3.12 or later", names, probe);
  if (found !== null) return found;
  const directory = join(CACHE, "trilog-python-3.12");
  const prefix = join(directory, "prefix");
  const words = ["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", "python=3.12"];
  await installOnce(directory, words, () => outputOf(words));
  return join(prefix, "bin", "python3");
}

if (findPostgres() === null) throw new Error("Cannot run the suite: it needs PostgreSQL");
const requirements = frameworkRequirements().replaceAll(/^(django|fastapi|uvicorn).*\n/gm, "");
const python = await environmentWith(
  "trilog-django-6",
  `${requirements}django==6.0.*\n`,
  await recentPython(),
);
console.log(`Django ${(await outputOf([python, "-m", "django", "--version"])).trim()}`);
await withHarness(async (harness) => console.log(await testFrameworks(harness, python)));
