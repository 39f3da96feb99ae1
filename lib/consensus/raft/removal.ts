/**
 * This module informs a removed replica of its removal. The leader stops sending to that replica
 * once the final configuration is appended, so the replica may never receive that entry. It would
 * then campaign forever and be refused each time by leader stickiness (thesis 4.2.3).
 *
 * To prevent this, a node that receives a vote request from a removed replica responds with a
 * removal notice. The notice holds the log id of the committed membership that excludes the
 * replica. It only stops campaigns. It changes no term, vote or log entry, and any message from a
 * leader cancels it.
 */

import type { Core } from "./core.ts";
import type { LogId, RemovalNotice, ReplicaId } from "./types.ts";

/** Sends a removal notice to a candidate that the committed membership excludes. */
export function notifyIfRemoved(core: Core, candidate: ReplicaId): void {
  const { log, memberships } = core;
  const { index, membership } = memberships.committedAt(log.commit);
  if (membership.voters.length === 0 || membership.nodes[candidate] !== undefined) return;
  core.send({
    kind: "removal_notice",
    from: core.id,
    to: candidate,
    term: core.term,
    membership: idAt(core, index),
  });
}

/**
 * Handles a notice that a committed membership excludes this replica. It is ignored if this log has
 * a later membership, because the sender may lack the entry that added this replica again.
 */
export function onRemovalNotice(core: Core, notice: RemovalNotice): void {
  if (core.role === "leader" || core.leader !== null) return;
  if (isLater(idAt(core, core.memberships.index), notice.membership)) return;
  core.removed = true;
  core.becomeFollower(core.term, null);
}

/** Returns the log id of a membership's entry, or of the snapshot that contains it. */
function idAt(core: Core, index: number): LogId {
  const { log } = core;
  if (index <= log.base.index) return { index: log.base.index, term: log.base.term };
  return { index, term: log.termAt(index)! };
}

function isLater(left: LogId, right: LogId): boolean {
  return left.term > right.term || (left.term === right.term && left.index > right.index);
}
