/** This module describes a log entry that changes the membership. */

import { decodeMembership } from "../raft/membership.ts";

export function describeMembership(data: Uint8Array): string {
  const { voters, outgoing, learners, nodes } = decodeMembership(data);
  const namesOf = (ids: readonly string[]) => ids.map((id) => nodes[id]?.name ?? id).join(", ");
  const parts = [`voters ${namesOf(voters)}`];
  if (outgoing.length > 0) parts.push(`leaving ${namesOf(outgoing)}`);
  if (learners.length > 0) parts.push(`learners ${namesOf(learners)}`);
  return parts.join("; ");
}
