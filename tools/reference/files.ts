/** This module lists the generated files and builds their contents. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import type { Command } from "../../lib/terminal/command.ts";
import { commandsOf } from "../harness/checkout_commands.ts";
import { RULES_FILE, rulesFile } from "./alerts.ts";
import { commandsPage } from "./commands.ts";
import { dashboardJson } from "./dashboard.ts";
import { divided, type Files } from "./division.ts";
import { errorsPage } from "./errors.ts";
import { httpPage } from "./http.ts";
import { libraryPage, readExports } from "./library.ts";
import { limitsPage } from "./limits.ts";
import { metricsPage } from "./metrics.ts";
import { hasPython, PYTHON_PAGE, pythonPage, readPythonApi } from "./python.ts";

export const ROOT = join(import.meta.dirname!, "../..");

export function allCommands(): Promise<Command[]> {
  return commandsOf(ROOT);
}

/** The facts that the reference takes from the tests, because the tests prove them. */
export interface TestedFacts {
  /** The name, the permission and the note of each HTTP route. */
  readonly httpPermissions: readonly (readonly string[])[];
}

type Generator = (facts: TestedFacts) => string | Promise<string>;

/** The references that are too long for one page. */
const DIVIDED_PAGES: Readonly<Record<string, Generator>> = {
  "docs/reference/commands.md": async () => commandsPage(await allCommands()),
  "docs/reference/http.md": ({ httpPermissions }) => httpPage(httpPermissions),
  "docs/reference/library.md": async () => libraryPage(await readExports()),
  [PYTHON_PAGE]: async () => pythonPage(await readPythonApi()),
};

/** Maps the path of each file, from the root of the repository, to the function that builds it. */
export const GENERATED_FILES: Readonly<Record<string, Generator>> = {
  ...DIVIDED_PAGES,
  "docs/reference/errors.md": () => errorsPage(),
  "docs/reference/limits.md": () => limitsPage(),
  "docs/reference/metrics.md": () => metricsPage(),
  "deploy/grafana-dashboard.json": dashboardJson,
  [RULES_FILE]: rulesFile,
};

/** Only the reference of the Python package needs a program other than Deno. */
export function canGenerate(path: string): boolean {
  return path !== PYTHON_PAGE || hasPython();
}

/** Returns one of `GENERATED_FILES`, together with the pages into which it is divided. */
export async function generate(path: string, facts: TestedFacts): Promise<Files> {
  const text = await GENERATED_FILES[path](facts);
  return path in DIVIDED_PAGES ? divided(path, text) : new Map([[path, text]]);
}

/** Returns the stored pages of a divided reference that are no longer among its files. */
export function obsoletePages(path: string, files: Files): string[] {
  const folder = path.replace(/\.md$/, "");
  if (!(path in DIVIDED_PAGES) || !existsSync(join(ROOT, folder))) return [];
  return [...Deno.readDirSync(join(ROOT, folder))].map(({ name }) => `${folder}/${name}`)
    .filter((page) => !files.has(page));
}
