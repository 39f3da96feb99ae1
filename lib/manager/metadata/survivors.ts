/**
 * PURE. This module determines whether the live replicas of a leaderless partition (its survivors)
 * can still elect a leader, based on their responses to `surveyMethod`. The managers' metadata is
 * not sufficient while the partition moves to other brokers, because a leader then needs a majority
 * of both the old and the new voters, and only the logs contain those sets.
 */

import type { ClusterStatus, PartitionStatus, SurveyResponse } from "../../protocol/mod.ts";
import { votersOf } from "../../protocol/cluster/voters.ts";

/** A live broker with an intact replica, and the state of that replica. */
export interface Survivor extends SurveyResponse {
  readonly replicaId: string;
}

/** Compares logs as Raft does. The result is negative if `left` is more up to date. */
export function byCompleteness(left: Survivor, right: Survivor): number {
  return right.lastTerm - left.lastTerm || right.lastIndex - left.lastIndex;
}

/**
 * Returns the survivor to recover from, given survivors sorted by {@link byCompleteness}. A replica
 * that lacks the oldest messages of a compacted partition (`isPartial`) is the last choice. Those
 * messages hold the current values of many keys, so they matter more than the newest messages.
 */
export function bestSurvivor<Candidate extends Survivor>(
  survivors: readonly Candidate[],
): Candidate {
  return survivors.find(({ isPartial }) => !isPartial) ?? survivors[0];
}

/**
 * Returns whether the survivors can elect one of themselves, in which case the partition needs no
 * recovery.
 */
export function canElect(survivors: readonly Survivor[]): boolean {
  return survivors.some((candidate) =>
    candidate.quorums.length > 0 && candidate.quorums.every((voters) => {
      const granted = survivors.filter((voter) =>
        voters.includes(voter.replicaId) && byCompleteness(candidate, voter) <= 0
      );
      return granted.length * 2 > voters.length;
    })
  );
}

/**
 * Returns two lists of broker names. One has all voters, and the other has the voters with a live
 * broker and an intact replica. During a membership change, `quorums` (from the most complete log)
 * has two voter sets. The result then describes the set that has lost its majority, if there is
 * one.
 */
export function membersOf(
  { brokers }: Pick<ClusterStatus, "brokers">,
  { voters, replicas, epoch, quarantined }: PartitionStatus,
  quorums: Survivor["quorums"] = [],
): { readonly members: readonly string[]; readonly living: readonly string[] } {
  // Until a recovered partition has reported its voters, the survivor is the only one.
  const initialVoters = epoch > 1 ? replicas.slice(0, 1) : votersOf(replicas);
  const recorded = voters.length > 0 ? voters : initialVoters;
  const voterSets = (quorums.length > 0 ? quorums : [recorded]).map((ids) => {
    const named = ids.map((replicaId) => {
      const broker = brokers.find((broker) => broker.replicaId === replicaId);
      const alive = broker?.alive === true && !quarantined.includes(replicaId);
      return { name: broker?.id ?? `(${replicaId})`, alive };
    });
    const living = named.filter(({ alive }) => alive).map(({ name }) => name);
    return { members: named.map(({ name }) => name), living };
  });
  return voterSets.find(({ members, living }) => living.length * 2 <= members.length) ??
    voterSets[0];
}
