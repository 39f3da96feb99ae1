/** This module lists the generated files and builds their contents. */

import { join } from "@std/path";
import type { Command } from "../../lib/terminal/command.ts";
import { commandsOf } from "../../tests/releases/surface.ts";
import { RULES_FILE, rulesFile } from "./alerts.ts";
import { commandsPage } from "./commands.ts";
import { dashboardJson } from "./dashboard.ts";
import { errorsPage } from "./errors.ts";
import { httpPage } from "./http.ts";
import { libraryPage, readExports } from "./library.ts";
import { limitsPage } from "./limits.ts";
import { metricsPage } from "./metrics.ts";
import { hasPython, PYTHON_PAGE, pythonPage, readPythonApi } from "./python.ts";

export const ROOT = join(import.meta.dirname!, "../..");

export async function allCommands(): Promise<Command[]> {
  return await commandsOf(ROOT) as unknown as Command[];
}

/** Maps the path of each file, from the root of the repository, to the function that builds it. */
export const GENERATED_FILES: Readonly<Record<string, () => string | Promise<string>>> = {
  "docs/reference/commands.md": async () => commandsPage(await allCommands()),
  "docs/reference/errors.md": errorsPage,
  "docs/reference/http.md": httpPage,
  "docs/reference/library.md": async () => libraryPage(await readExports()),
  "docs/reference/limits.md": limitsPage,
  "docs/reference/metrics.md": metricsPage,
  [PYTHON_PAGE]: async () => pythonPage(await readPythonApi()),
  "deploy/grafana-dashboard.json": dashboardJson,
  [RULES_FILE]: rulesFile,
};

/** Only the reference of the Python package needs a program other than Deno. */
export function canGenerate(path: string): boolean {
  return path !== PYTHON_PAGE || hasPython();
}
