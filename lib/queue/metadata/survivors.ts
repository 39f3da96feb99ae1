/**
 * PURE. What the living replicas of a partition without a leader can still do, judged by what each
 * has answered to `surveyMethod`. In the middle of a move the managers cannot judge it: a leader then
 * needs a majority of the former and of the next voters, and only the logs name these.
 */

import type { ClusterStatus, PartitionStatus, SurveyAnswer } from "../protocol/mod.ts";
import { votersOf } from "../protocol/voters.ts";

/** A living broker that has a sound replica, and what it has. */
export interface Survivor extends SurveyAnswer {
  readonly replicaId: string;
}

/** Below 0 where `left` is the more complete log, as Raft compares logs. */
export function byCompleteness(left: Survivor, right: Survivor): number {
  return right.lastTerm - left.lastTerm || right.lastIndex - left.lastIndex;
}

/**
 * The one to go on with, of survivors in that order. The old messages of a compacted partition are a
 * table: they weigh more than its last ones.
 */
export function bestOf<One extends Survivor>(survivors: readonly One[]): One {
  return survivors.find(({ isPartial }) => !isPartial) ?? survivors[0];
}

/** Whether one of them can be elected by the others: then the partition goes on by itself. */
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
 * Names of the voters, and of those whose broker is alive and whose replica is sound. While the
 * members change there are two lists of voters by the `quorums` of the most complete log: then it is
 * the one that has lost its majority, if one has.
 */
export function membersOf(
  { brokers }: Pick<ClusterStatus, "brokers">,
  { voters, replicas, epoch, quarantined }: PartitionStatus,
  quorums: Survivor["quorums"] = [],
): { readonly members: readonly string[]; readonly living: readonly string[] } {
  // Until a recovered partition has reported its voters, the survivor is the only one.
  const first = epoch > 1 ? replicas.slice(0, 1) : votersOf(replicas);
  const recorded = voters.length > 0 ? voters : first;
  const found = (quorums.length > 0 ? quorums : [recorded]).map((ids) => {
    const named = ids.map((replicaId) => {
      const broker = brokers.find((broker) => broker.replicaId === replicaId);
      const alive = broker?.alive === true && !quarantined.includes(replicaId);
      return { name: broker?.id ?? `(${replicaId})`, alive };
    });
    const living = named.filter(({ alive }) => alive).map(({ name }) => name);
    return { members: named.map(({ name }) => name), living };
  });
  return found.find(({ members, living }) => living.length * 2 <= members.length) ?? found[0];
}
