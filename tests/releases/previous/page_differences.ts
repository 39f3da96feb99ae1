/**
 * This module lists the steps of the release's manual that print other text with this build. A step
 * may be listed only if what a script relies on still works: commands, flags, exit statuses, JSON,
 * exports, routes and metrics. A difference therefore changes a step's output, and nothing else.
 */

import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";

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

const MORE_SCENARIOS = "The assignment has more scenarios, because wrong Rafts passed the three.";
const REPEATING_COMMAND = "The report adds the command that repeats a failure.";
const HIGHER_LEVEL = "This build supports a higher feature level.";

export const PAGE_DIFFERENCES: readonly PageDifference[] = [
  { page: "docs/course/README.md", line: 37, was: "0 of 3", is: "0 of 9", reason: MORE_SCENARIOS },
  {
    page: "docs/course/README.md",
    line: 41,
    was: "the grades are",
    is: 'repeat it with: trilog grade . --only "initial election" ...\n   the grades are',
    reason: REPEATING_COMMAND,
  },
  { page: "docs/course/README.md", line: 97, was: "0 of 3", is: "0 of 9", reason: MORE_SCENARIOS },
  {
    page: "docs/course/README.md",
    line: 101,
    was: "the grades are",
    is: 'repeat it with: trilog grade . --only "initial election" ...\n   the grades are',
    reason: REPEATING_COMMAND,
  },
  {
    page: "docs/course/teachers.md",
    line: 18,
    was: "0 of 3",
    is: "0 of 9",
    reason: MORE_SCENARIOS,
  },
  {
    page: "docs/course/teachers.md",
    line: 20,
    was: "0 of 3",
    is: "0 of 9",
    reason: MORE_SCENARIOS,
  },
  {
    page: "docs/course/teachers.md",
    line: 23,
    was: "passed\nann,0,0,0,0\nbob,0,0,0,0",
    is: "passed,an even split,...,not graded,points\n" +
      "ann,0,0,0,0,0,0,0,0,0,0,,0\nbob,0,0,0,0,0,0,0,0,0,0,,0",
    reason: "The table has more columns. The old ones keep their names and positions.",
  },
  {
    page: "docs/jobs/retries.md",
    line: 134,
    was: "retried 1 job",
    is: "retried 1 job\nnote: 2 jobs are delayed. ...",
    reason: "A note on standard error mentions the delayed jobs.",
  },
  {
    page: "docs/operations/install.md",
    line: 48,
    was: "levels 1 to 6",
    is: `levels 1 to ${HIGHEST_LEVEL}`,
    reason: HIGHER_LEVEL,
  },
  {
    page: "docs/operations/troubleshooting.md",
    line: 14,
    was: "... restart s3 with its data directory:",
    is: "Restart s3 with its data directory. If it is permanently lost, ... To restart it:",
    reason: "The advice also says how to replace a server that is lost.",
  },
  {
    page: "docs/operations/troubleshooting.md",
    line: 15,
    was: "127.0.0.1:9002 --data",
    is: "127.0.0.1:9002,127.0.0.1:9003 --data",
    reason: "The advised `--join` names all three servers, as the one that started s3 did.",
  },
  {
    page: "docs/operations/upgrade.md",
    line: 79,
    was: "level 6",
    is: `level ${HIGHEST_LEVEL}`,
    reason: HIGHER_LEVEL,
  },
  {
    page: "docs/reference/errors.md",
    line: 15,
    was: "; create it with trilog topic create orders",
    is: ". If it was deleted by mistake, ... create it with `trilog topic create orders`...",
    reason: "The message also says how to restore a deleted topic. Its code is the same.",
  },
];
