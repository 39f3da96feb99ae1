/**
 * This module sends transaction markers, which carry the outcome of a transaction, to the
 * partitions that the transaction wrote to (its participants). Markers are batched per participant
 * and retried until they are acknowledged.
 */

import { sleep } from "../../base/time/clock.ts";
import type { PartitionRef } from "../../protocol/coordinators.ts";
import type { EndedTransaction } from "../../protocol/transactions.ts";
import { type CoordinatorLeadership, isTopicDeletedError } from "../leadership.ts";

export interface MarkersOptions extends CoordinatorLeadership {
  /**
   * Sends outcomes to a participant. Rejects unless the participant's leader acknowledges the
   * outcomes.
   */
  readonly close: (
    participant: PartitionRef,
    ended: readonly EndedTransaction[],
  ) => Promise<unknown>;
}

/** The maximum number of transactions in one request, which becomes one log entry. */
const MAX_MARKERS_PER_REQUEST = 1_000;
const RETRY_DELAY_MS = 200;

interface Marker {
  readonly ended: EndedTransaction;
  readonly resolve: () => void;
}

export class Markers {
  /** The pending markers, keyed by the participant's Raft group id. */
  private readonly waiting = new Map<string, Marker[]>();

  constructor(private readonly options: MarkersOptions) {}

  /** Sends a marker. Resolves when the participant has acknowledged it or no longer exists. */
  send(participant: PartitionRef, ended: EndedTransaction): Promise<void> {
    return new Promise((resolve) => {
      const pending = this.waiting.get(participant.raftGroupId);
      const marker = { ended, resolve };
      if (pending !== undefined) return void pending.push(marker);
      const markers = [marker];
      this.waiting.set(participant.raftGroupId, markers);
      this.options.clock.nextTurn(() => void this.sendAll(participant, markers));
    });
  }

  private async sendAll(participant: PartitionRef, markers: Marker[]): Promise<void> {
    const { clock, isOver, close } = this.options;
    while (markers.length > 0 && !isOver()) {
      const batch = markers.slice(0, MAX_MARKERS_PER_REQUEST);
      try {
        await close(participant, batch.map(({ ended }) => ended));
      } catch (thrown) {
        if (!isTopicDeletedError(thrown)) {
          await sleep(clock, RETRY_DELAY_MS);
          continue;
        }
      }
      markers.splice(0, batch.length);
      for (const { resolve } of batch) resolve();
    }
    this.waiting.delete(participant.raftGroupId);
  }
}
