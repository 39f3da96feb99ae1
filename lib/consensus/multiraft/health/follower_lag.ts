/** This module computes the lag of a follower that metrics and views report. */

import type { Index, ProgressStatus } from "../../raft/types.ts";

/**
 * Returns the number of entries up to `last` that a follower lacks. A leader knows nothing about the
 * log of a follower that has not responded to it, so it counts only the entries that it has appended
 * since it began to track that follower. The result is then a lower bound.
 */
export function followerLag({ match, next, lastHeardMs }: ProgressStatus, last: Index): number {
  return Math.max(0, last - (lastHeardMs === null ? next - 1 : match));
}
