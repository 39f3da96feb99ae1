/**
 * This module lists where the release's manual does not work unchanged with this build. Each
 * difference must be in the table of changed defaults that opens the upgrade notes.
 */

import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { ROOT } from "../../../tools/harness/manual_page.ts";
import type { Age } from "./release.ts";

export interface PageDifference {
  readonly page: string;
  /** The line of the release's page on which `was` starts. */
  readonly line: number;
  /** A part of the output that the page shows, or of a step if `isStep` is set. */
  readonly was: string;
  /** What this build prints instead, in the notation of the manual, or what the notes say to do. */
  readonly is: string;
  readonly isStep?: true;
  /** The libraries with which it occurs. By default it occurs with both. */
  readonly library?: Age;
  /** The start of the table's row. */
  readonly change: string;
}

const LEVELS = "A release serves two feature levels";
const HISTORY = "Every queue keeps a history";
const CLOSED = "A new cluster with a token starts closed";

/** Returns the differences of one page that have the same cause. */
function steps(page: string, change: string, ...edits: [line: number, was: string, is: string][]) {
  return edits.map(([line, was, is]): PageDifference => (
    { page: `docs/${page}.md`, line, was, is, isStep: true, change }
  ));
}

function outputs(...edits: Parameters<typeof steps>): PageDifference[] {
  return steps(...edits).map(({ isStep: _, ...difference }) => difference);
}

const OPEN = "--token-file token --no-start-closed";

export const PAGE_DIFFERENCES: readonly PageDifference[] = [
  ...outputs("jobs/order", "Every queue has a timeout", [
    147,
    "limits: rate 2/1s",
    "limits: timeout 1h, rate 2/1s\n...",
  ]),
  ...steps("jobs/managing", "Deleting only the group of a queue", [
    314,
    "group delete",
    "job delete-queue",
  ]),
  {
    page: "docs/jobs/failures.md",
    line: 289,
    was: "trilog: The worker of queue orders has reset an omitted setting: lease 5s\n```\n",
    is: "```\n\n<!-- run: eventually 'trilog group describe orders | grep -i \"lease 30s\"' -->\n",
    isStep: true,
    library: "new",
    change: "An operator's change of a setting",
  },
  ...steps("jobs/failures", "The dashboard counts the jobs", [
    311,
    "in_browser incident_repair.ts",
    `in_browser incident_repair.ts '${ROOT}'`,
  ]),
  ...steps("operations/backup-and-restore", "Deleting a topic is refused", [
    320,
    "delete mail",
    "delete mail --accept-loss",
  ]),
  ...outputs("operations/backup-and-restore", HISTORY, [326, "1 topic", "3 topics"]),
  ...outputs(
    "operations/disaster-recovery",
    HISTORY,
    ...[91, 162, 171, 316].map((line) => [line, "2 topics", "4 topics"]),
  ),
  ...steps("operations/disaster-recovery", CLOSED, [29, "--token-file token", OPEN]),
  ...steps(
    "operations/networking",
    CLOSED,
    [15, "--token-file token", OPEN],
    [147, "--join $JOIN", "--join $JOIN --no-start-closed"],
  ),
  ...steps("security", CLOSED, [42, "--token-file token", OPEN]),
  ...steps("operations/salvage", "A clean stop begins", [31, "*.segment", "00000001-*.segment"], [
    32,
    '--data s1"',
    '--data s1"; eventually trilog topic list; timeout 5 trilog consume orders || true',
  ]),
  ...outputs("operations/salvage", "A clean stop begins", [
    54,
    "all offsets from 1,... on",
    "offsets 1,000 to 1,...",
  ], [72, "001,...,", "002,000,"]),
  ...outputs("operations/troubleshooting", "A printed restart command", [
    16,
    "server --listen",
    "server --id s3 --listen",
  ]),
  ...outputs("store/nodes", "The revisions of a new", [
    46,
    '"revision":1,',
    '"revision":1799515844658001,',
  ]),
  ...outputs("operations/install", LEVELS, [
    63,
    "levels 1 to 9",
    `levels ${SERVED_LEVEL} to ${HIGHEST_LEVEL}`,
  ]),
  ...steps(
    "operations/upgrade",
    LEVELS,
    ...[24, 72, 200].map((line) => [line, "level 8", `level ${SERVED_LEVEL}`]),
  ),
  ...outputs(
    "operations/upgrade",
    LEVELS,
    ...[62, 132].map((line) => [line, "level 9", `level ${HIGHEST_LEVEL}`]),
    [109, "level 8; level 9", `level ${SERVED_LEVEL}; level ${HIGHEST_LEVEL}`],
    [110, "level 8", `level ${SERVED_LEVEL}`],
  ),
];
