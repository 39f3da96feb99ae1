/**
 * This module queues the reads that wait for a quorum's confirmation or for the leader's response.
 * reads.ts contains the logic.
 *
 * A context is the number by which a follower matches the leader's response to its read request.
 */

import type { Random } from "../../base/prng.ts";
import type { Index, ReplicaId } from "./types.ts";

/** A read that is waiting on the leader, either a local one or a follower's. */
interface WaitingRead {
  /** The follower that sent the read, or null for a local read. */
  readonly from: ReplicaId | null;
  /** The request id of a local read, or the context of a follower's read. */
  readonly number: number;
  /** The commit index when the read was registered. */
  readonly index: Index;
  /** The read is confirmed when a quorum responds to this round or a later one. */
  readonly round: number;
}

/** A follower's ReadIndex request that is waiting for the leader's response. */
export interface ForwardedBatch {
  readonly context: number;
  readonly requestIds: number[];
  readonly deadlineMs: number;
  retryAtMs: number;
}

export class ReadQueue {
  /** On a leader, the reads that wait for confirmation, in ascending order of round. */
  readonly waiting: WaitingRead[] = [];
  /** On a leader, the reads that arrived before its no-op was committed. */
  readonly early: { readonly from: ReplicaId | null; readonly number: number }[] = [];
  /** On a follower, the reads that have not been forwarded to the leader yet. */
  readonly unforwarded: number[] = [];
  /** On a follower, the forwarded requests without a response, in ascending order of deadline. */
  readonly forwarded: ForwardedBatch[] = [];
  private nextContext: number;

  /**
   * Contexts start at a random number, so that a response to a request from before a restart cannot
   * match a new request.
   */
  constructor(random: Random) {
    this.nextContext = random.below(2 ** 32) * 2 ** 20 + 1;
  }

  takeContext(): number {
    this.nextContext += 1;
    return this.nextContext - 1;
  }

  get idle(): boolean {
    return this.waiting.length + this.early.length + this.unforwarded.length +
        this.forwarded.length === 0;
  }
}
