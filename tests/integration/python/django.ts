/**
 * This script (`deno task suite django [oldest|newest]`) runs the tests of the Django backend and of
 * the outbox with the oldest and the newest supported versions. It needs PostgreSQL. A Python that
 * is not on the PATH comes from conda-forge, and is installed by micromamba.
 */

import { join } from "@std/path";
import { withHarness } from "../../../tools/harness/harness.ts";
import { findProgram, outputOf } from "../../../tools/harness/programs.ts";
import { findPostgres } from "../bridges/postgres.ts";
import { CACHE, installOnce } from "../../../tools/harness/installation.ts";
import { testFrameworks } from "./frameworks.ts";
import { environmentWith, frameworkRequirements } from "../../../tools/harness/python_tools.ts";

interface Versions {
  readonly python: string;
  /** These replace the packages with the same names in requirements-frameworks.txt. */
  readonly packages: readonly string[];
}

const VERSIONS: Record<string, Versions> = {
  oldest: {
    python: "3.10",
    packages: [
      "aiohappyeyeballs==2.5.*",
      "django==4.2.*",
      "django-tasks==0.12.0",
      "httptools==0.6.4",
      "sqlalchemy[asyncio]==2.0.*",
      "typing-extensions==4.13.*",
    ],
  },
  newest: { python: "3.15", packages: ["django==6.1.*"] },
};

async function interpreterOf(version: string): Promise<string> {
  const found = findProgram(`Python ${version}`, [`python${version}`], ["-c", "import ensurepip"]);
  if (found !== null) return found;
  const directory = join(CACHE, `trilog-python-${version}`);
  const prefix = join(directory, "prefix");
  const words = ["micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge"];
  words.push(`python=${version}`);
  await installOnce(directory, words, () => outputOf(words));
  return join(prefix, "bin", "python3");
}

function requirementsWith(packages: readonly string[]): string {
  const nameOf = (requirement: string) => requirement.split("==")[0];
  const omitted = new Set(["django-tasks", "fastapi", "uvicorn", ...packages.map(nameOf)]);
  const usual = frameworkRequirements().trim().split("\n");
  return [...usual.filter((line) => !omitted.has(nameOf(line))), ...packages].join("\n");
}

if (findPostgres() === null) throw new Error("Cannot run the suite: it needs PostgreSQL");
for (const name of Deno.args.length > 0 ? Deno.args : Object.keys(VERSIONS)) {
  const versions = VERSIONS[name];
  if (versions === undefined) throw new Error(`Cannot test ${name}: choose oldest or newest`);
  const python = await environmentWith(
    `trilog-django-${name}`,
    requirementsWith(versions.packages),
    await interpreterOf(versions.python),
  );
  const django = (await outputOf([python, "-m", "django", "--version"])).trim();
  console.log(`Python ${versions.python}, Django ${django}`);
  await withHarness(async (harness) => console.log(await testFrameworks(harness, python)));
}
