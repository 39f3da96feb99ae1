/** Tests and tools name files by their paths from the root of the repository. */

import { relative } from "@std/path";
import { ROOT } from "../build/paths.ts";

export { ROOT };

/** Returns a path relative to the repository, with `/` as its separator on every system. */
export function repositoryPath(path: string): string {
  return relative(ROOT, path).replaceAll("\\", "/");
}
