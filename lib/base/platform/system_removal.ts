/**
 * On Windows, `rmSync` of Node.js 23.0 to 24.13 silently removes nothing if the path has a character
 * outside ASCII, as in `C:\Users\José`. The calls for a single file or directory work there.
 */

import fs from "node:fs";
import { join } from "node:path";

/** Removes a file, or a directory with its contents, if it exists. It follows no symbolic link. */
export function removeTree(path: string): void {
  const stats = fs.lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  if (!stats.isDirectory()) return fs.unlinkSync(path);
  for (const name of fs.readdirSync(path)) removeTree(join(path, name));
  fs.rmdirSync(path);
}
