/**
 * This module lists the steps of the release's manual that print other text with this build. A step
 * may be listed only if what a script relies on still works: commands, flags, exit statuses, JSON,
 * exports, routes and metrics. A difference therefore changes a step's output, and nothing else.
 */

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

export const PAGE_DIFFERENCES: readonly PageDifference[] = [];
