/**
 * This module describes which unreachable voters prevent a group from electing a leader, for use in
 * error messages.
 */

import { listed } from "../../../base/text/listed.ts";
import { phrase, type Sentence, sentence } from "../../../base/text/sentence.ts";
import type { Membership, ReplicaId } from "../../raft/types.ts";

/**
 * A group that has had no leader for this long is no longer assumed to be in an ordinary election.
 */
export const LEADERLESS_MS = 1_000;

export interface MemberContact {
  readonly self: ReplicaId;
  readonly membership: Membership;
  /** Returns the milliseconds since the last frame from a member's process. */
  readonly msSinceLastContact: (id: ReplicaId) => number;
}

/**
 * Describes the voters that are missing for a majority, such as `b2 (127.0.0.1:9102) and b3
 * (127.0.0.1:9103) not heard for 14 s`. Returns null if enough voters are reachable. Released
 * clients look for the words "not heard", so they must not change.
 */
export function missingQuorum(
  { self, membership, msSinceLastContact }: MemberContact,
): Sentence | null {
  for (const voters of [membership.voters, membership.outgoing]) {
    const unreachable = voters.filter((id) =>
      id !== self && msSinceLastContact(id) > LEADERLESS_MS
    );
    if (unreachable.length === 0 || 2 * (voters.length - unreachable.length) > voters.length) {
      continue;
    }
    const { nodes } = membership;
    const names = unreachable.map((id) =>
      nodes[id] ? `${nodes[id].name} (${nodes[id].address})` : id
    );
    const shortestMs = Math.min(...unreachable.map(msSinceLastContact));
    const seconds = Math.max(1, Math.round(shortestMs / 1_000));
    return sentence`${listed(names.sort())} not heard${phrase("duration", ` for ${seconds} s`)}`;
  }
  return null;
}
