/** This module defines the version that the program reports. */

import { FIRST_LEVEL, HIGHEST_LEVEL } from "./levels.ts";

/** The version of the program. A test checks that it matches `deno.json`. */
export const VERSION = "0.1.0";

/** The commit of the build. `compile.sh` replaces this placeholder. */
const BUILD = "@TRILOG_BUILD@";

/** The text that `--version` prints after the program's name. */
export const VERSION_TEXT = `${VERSION} (${BUILD.startsWith("@") ? "from sources" : BUILD}, ` +
  `levels ${FIRST_LEVEL} to ${HIGHEST_LEVEL})`;
