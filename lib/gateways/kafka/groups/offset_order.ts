/**
 * PURE. This module preserves the order of a connection's TxnOffsetCommit requests when several of
 * them are rejected for their tickets. kafkajs retries each after a random delay, so the oldest
 * offset could otherwise be stored last.
 */

import type { TransactionalOffset } from "../../../protocol/mod.ts";

/** Requests that are rejected beyond this number are stored in the order of their retries. */
const MAX_REJECTED = 1_024;

type Position = Pick<TransactionalOffset, "offset" | "metadata" | "leaderEpoch">;

/** One TxnOffsetCommit request. */
export interface OffsetsAttempt {
  readonly group: string;
  readonly offsets: readonly TransactionalOffset[];
  /** Identifies the offsets, so that a retry has the same value. */
  readonly operation: string;
  /** The number of the request on its connection, or that of the first attempt for a retry. */
  readonly rank: number;
}

/** The rejected requests of one producer that were all granted the same ticket. */
export class OffsetOrder {
  /** The requests that have not been retried yet, in the order of their rejections. */
  private readonly rejected: { operation: string; rank: number; requestNumber: number }[] = [];
  /** The offset from the request of the highest rank, by partition and group. */
  private readonly latest = new Map<string, Position & { readonly rank: number }>();

  constructor(readonly ticket: string | null) {}

  get isSettled(): boolean {
    return this.rejected.length === 0;
  }

  recordRejection({ operation, rank }: OffsetsAttempt, requestNumber: number): void {
    if (this.rejected.length < MAX_REJECTED) this.rejected.push({ operation, rank, requestNumber });
  }

  /**
   * Returns the rank of the rejected request that is being retried, or undefined for a new request.
   * The connection had answered `responseCount` requests when it read this one.
   */
  takeRank(operation: string, responseCount: number): number | undefined {
    const at = this.rejected.findIndex((one) =>
      one.operation === operation && one.requestNumber <= responseCount
    );
    return at < 0 ? undefined : this.rejected.splice(at, 1)[0].rank;
  }

  /**
   * Replaces the offsets that a later request has overwritten with those of that request. They are
   * not omitted, because the coordinator must still check the producer and the member.
   */
  withLatest({ group, offsets, rank }: OffsetsAttempt): TransactionalOffset[] {
    return offsets.map((sent) => {
      const latest = this.latest.get(keyOf(group, sent));
      return latest !== undefined && latest.rank > rank ? { ...sent, ...positionOf(latest) } : sent;
    });
  }

  recordStored({ group, rank }: OffsetsAttempt, stored: TransactionalOffset): void {
    const key = keyOf(group, stored);
    if (rank < (this.latest.get(key)?.rank ?? 0)) return;
    this.latest.set(key, { ...positionOf(stored), rank });
  }
}

function keyOf(group: string, { partitionRef }: TransactionalOffset): string {
  return `${partitionRef.raftGroupId} ${group}`;
}

function positionOf({ offset, metadata, leaderEpoch }: Position): Position {
  return { offset, metadata, leaderEpoch };
}
