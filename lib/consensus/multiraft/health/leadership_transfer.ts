/**
 * This module transfers leadership to other voters, so that no group has to wait for an election
 * timeout.
 */

import type { ProgressStatus, RaftStatus, ReplicaId } from "../../raft/types.ts";

/** A voter that lags by this many entries or more is not chosen as the new leader. */
const MAX_TRANSFER_LAG = 1_000;

/** The part of a replica that a leadership transfer needs. */
export interface TransferableLeader {
  readonly isLeader: boolean;
  status(): RaftStatus;
  transferLeadership(to: ReplicaId): void;
}

/** A leadership transfer in progress. */
export interface LeadershipTransfer {
  readonly replica: TransferableLeader;
  readonly to: ReplicaId;
}

/**
 * Starts a leadership transfer for every leader among `replicas`, and returns the transfers. The
 * target is the connected, up-to-date voter with the longest log. Ties go to the voter that
 * responded most recently, because a hung process stays connected.
 */
export function transferLeaderships(
  replicas: Iterable<TransferableLeader>,
  isConnected: (voter: ReplicaId) => boolean,
): LeadershipTransfer[] {
  const started: LeadershipTransfer[] = [];
  for (const replica of replicas) {
    if (!replica.isLeader) continue;
    const { id: self, progress, membership, last } = replica.status();
    const best = progress
      .filter(({ id }) => id !== self && membership.voters.includes(id) && isConnected(id))
      .sort((left, right) =>
        right.match - left.match || lastContactMs(right) - lastContactMs(left)
      )[0];
    if (best === undefined || last.index - best.match >= MAX_TRANSFER_LAG) continue;
    replica.transferLeadership(best.id);
    started.push({ replica, to: best.id });
  }
  return started;
}

function lastContactMs({ lastHeardMs }: ProgressStatus): number {
  return lastHeardMs ?? 0;
}
