/**
 * `deno task suite django` runs the tests of the Django backend and of the outbox with the oldest
 * supported Django, which needs the backport django-tasks. It needs PostgreSQL.
 */

import { withHarness } from "../../../tools/harness/harness.ts";
import { findPostgres } from "../bridges/postgres.ts";
import { testFrameworks } from "./frameworks.ts";
import { environmentWith, frameworkRequirements } from "../../../tools/harness/python_tools.ts";

/** These replace the packages with the same names in requirements-frameworks.txt. */
const OLDEST = ["django==5.2.*", "django-tasks==0.12.0"];

function requirementsWith(packages: readonly string[]): string {
  const nameOf = (requirement: string) => requirement.split("==")[0];
  const omitted = new Set(["fastapi", "uvicorn", ...packages.map(nameOf)]);
  const usual = frameworkRequirements().trim().split("\n");
  return [...usual.filter((line) => !omitted.has(nameOf(line))), ...packages].join("\n");
}

if (findPostgres() === null) throw new Error("Cannot run the suite: it needs PostgreSQL");
const python = await environmentWith("trilog-django-oldest", requirementsWith(OLDEST));
await withHarness(async (harness) => console.log(await testFrameworks(harness, python)));
