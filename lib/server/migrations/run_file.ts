/** The file `run` shows whether a directory is a copy, but only since feature level 9. */

import { COPY_JUMP_LEVEL } from "../../base/stored_levels.ts";

/** Returns whether a release that does not keep the file may have used a directory of this level. */
export function mayLackRunFile(storedLevel: number): boolean {
  return storedLevel < COPY_JUMP_LEVEL;
}
