/**
 * This module raises the feature level of a Raft group. It does so with a membership change that
 * keeps the same members.
 *
 * An interrupted upgrade has these outcomes:
 * - Some servers run the new build and some the old: The level stays, and each server can start
 *   with either build.
 * - All servers run the new build but the level is not raised yet: The same holds. The one-hour
 *   wait before an automatic raise restarts with the next leader.
 * - The `identity` file is rewritten but the membership is not stored: The lower level applies.
 *   Only newer builds open the data directory, because its `identity` file now records the higher
 *   level.
 * - There is no space to rewrite `identity`: The message with the membership is dropped, and the
 *   leader resends it.
 * - The membership is stored but its leader fails before the commit: Raft keeps the entry, or
 *   truncates it with all later entries.
 * - A server is downgraded while the level is raised: It refuses the entry and stays behind with
 *   its data intact. Its peers refuse it.
 * - A server is downgraded after it stored the level: It refuses the directory at startup and
 *   changes nothing.
 * - A member is far behind: It receives a snapshot in the format of the level at the snapshot's
 *   last entry.
 * - The managers' level is raised but a partition receives no writes: The partition keeps its level
 *   until its next election.
 * - A partition's leader is deposed between the raise and a command: The command is never in the
 *   log without the raise before it.
 * - A bootstrap is stored at a level that one of its nodes then no longer supports: A new bootstrap
 *   uses the level that all support. A bootstrap is the first membership of a new cluster (see
 *   node/bootstrap.ts).
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { levelOf } from "../../base/levels.ts";
import type { Raft } from "../raft/raft.ts";
import type { MembershipTarget } from "../raft/types.ts";
import type { Applied } from "./replica_types.ts";

interface RaisableReplica {
  readonly raft: Raft;
  readonly isLeader: boolean;
  changeMembers(next: MembershipTarget): Promise<Applied>;
}

/**
 * Raises the group to `level`. Resolves when the level is in effect, and rejects like a membership
 * change.
 */
export function raiseGroupLevel(replica: RaisableReplica, level: number): Promise<Applied> {
  const { voters, learners, nodes } = replica.raft.membership;
  return replica.changeMembers({ voters, learners, nodes, level });
}

/** Raises the group's feature level to `targetLevel` before its leader appends a command. */
export function raiseBeforeCommand(replica: RaisableReplica, targetLevel: number): void {
  if (!replica.isLeader || targetLevel <= levelOf(replica.raft.membership)) return;
  raiseGroupLevel(replica, targetLevel).catch(
    ignoreBecause("the next command repeats a refused raise"),
  );
}
