/** The reference and the records of releases both list the commands of a checkout. */

import { join, toFileUrl } from "@std/path";
import type { Command } from "../../lib/terminal/command.ts";

/** Returns the commands of a checkout, whose modules are listed in the table in `main.ts`. */
export async function commandsOf(source: string): Promise<Command[]> {
  const table = Deno.readTextFileSync(join(source, "main.ts"));
  const paths = [...table.matchAll(/=> import\("(.+?)"\)/g)].map(([, path]) => path);
  const modules = await Promise.all(
    paths.map((path) => import(`${toFileUrl(join(source, path))}`)),
  );
  return modules.map(({ command }) => command);
}
