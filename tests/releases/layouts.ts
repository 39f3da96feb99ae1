/** Releases keep the same module at different paths, so these functions find it in a checkout. */

import { existsSync } from "@std/fs";
import { join } from "@std/path";

/** The folders that were inside `lib/queue` up to 0.9.0, with their names there. */
const FORMER_FOLDERS = [
  ["manager/metadata/", "metadata/"],
  ["gateways/", ""],
] as const;

/**
 * Returns the path that a file has in a checkout, or null if the checkout lacks it. `file` is its
 * path below `lib` in this working tree.
 */
export function findInCheckout(checkout: string, file: string): string | null {
  const [folder, former] = FORMER_FOLDERS.find(([folder]) => file.startsWith(folder)) ?? ["", ""];
  const inQueue = former + file.slice(folder.length);
  // The first release had no `lib/queue`.
  return [file, `queue/${inQueue}`, inQueue].map((path) => join(checkout, "lib", path))
    .find((path) => existsSync(path)) ?? null;
}
