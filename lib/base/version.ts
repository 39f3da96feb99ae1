/** This module defines the version that the program reports. */

import configuration from "../../deno.json" with { type: "json" };
import { HIGHEST_LEVEL, SERVED_LEVEL } from "./levels.ts";

/** The version of the program. It is only reported: feature levels decide what is compatible. */
export const VERSION: string = configuration.version;

/** The commit of the build. The build replaces this placeholder. */
const BUILD = "@TRILOG_BUILD@";

/** The text that `--version` prints after the program's name. */
export const VERSION_TEXT = `${VERSION} (${BUILD.startsWith("@") ? "from sources" : BUILD}, ` +
  `levels ${SERVED_LEVEL} to ${HIGHEST_LEVEL})`;
