/**
 * PURE. A deferred result must be no nearer to losing its entry or its details than one that is copied
 * at once, so only a few results wait, and only while no table is near a limit.
 */

import type { GroupResults } from "../results/group_results.ts";

/** Beyond this length, a longer pass saves almost nothing for each job. */
const MAX_DEFERRED_RESULTS = 64;
/** The other replicas may have smaller buffers of details than the leader. */
const MAX_DETAILS_SHARE = 1 / 8;
const MAX_RESULTS_SHARE = 1 / 2;
/** A full table evicts a group's oldest results first, so this many copied ones shield the others. */
const SHIELDING_RESULTS = 1_024;

/** The used shares of the limits of a coordinator's results, and of its broker's buffer of details. */
export interface TableUsage {
  readonly resultsShare: number;
  readonly detailsShare: number;
}

export function hasRoomToDefer(
  { cursor, nextSequence, oldest }: GroupResults,
  { resultsShare, detailsShare }: TableUsage,
): boolean {
  if (cursor === null || cursor.gap !== null || detailsShare > MAX_DETAILS_SHARE) return false;
  if (nextSequence - cursor.next >= MAX_DEFERRED_RESULTS) return false;
  const copiedCount = cursor.next - (oldest?.sequence ?? cursor.next);
  return copiedCount >= SHIELDING_RESULTS || resultsShare <= MAX_RESULTS_SHARE;
}
