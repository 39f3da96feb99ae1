/**
 * This module lists the steps of the release's manual that print other text with this build. A step
 * may be listed only if what a script relies on still works: commands, flags, exit statuses, JSON,
 * exports, routes and metrics. A difference therefore changes a step's output, and nothing else.
 */

import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";

export interface PageDifference {
  readonly page: string;
  /** The line of the release's page on which `was` starts. */
  readonly line: number;
  /** A part of the output that the page shows. */
  readonly was: string;
  /** What this build prints instead, in the notation of the manual. */
  readonly is: string;
  readonly reason: string;
}

const HIGHER_LEVEL = "This build supports a higher feature level.";

export const PAGE_DIFFERENCES: readonly PageDifference[] = [
  {
    page: "docs/operations/install.md",
    line: 63,
    was: "levels 1 to 9",
    is: `levels ${SERVED_LEVEL} to ${HIGHEST_LEVEL}`,
    reason: HIGHER_LEVEL,
  },
  {
    page: "docs/operations/upgrade.md",
    line: 62,
    was: "level 9",
    is: `level ${HIGHEST_LEVEL}`,
    reason: HIGHER_LEVEL,
  },
];
