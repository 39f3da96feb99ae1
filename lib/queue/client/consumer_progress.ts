/**
 * A consumer's part in one transaction: the offsets that the transaction commits, and what the consumer
 * does after each outcome.
 *
 * A transaction commits the offsets of all messages that were delivered until its function resolved. If the
 * functions of two transactions overlapped, the first would commit the input of the second, which may still
 * abort. Both are therefore rejected.
 */

import { deferred } from "../../base/deferred.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Consumer, Uncommitted } from "./consumer.ts";
import type { GroupOffsets } from "./transaction.ts";

/** How a transaction has ended, as far as its client knows. */
export type Outcome = "committed" | "aborted" | "unknown";

export class ConsumerProgress {
  /** The transaction has not ended. */
  isActive = true;
  /** It stays `aborted` unless the transaction reaches its commit. */
  outcome: Outcome = "aborted";
  /** The offsets that the transaction commits; null until its function has resolved. */
  private taken: ReadonlyMap<Uncommitted["partitions"][number], number> | null = null;
  private isOverlapped = false;
  private readonly ended = deferred<void>();

  constructor(private readonly consumer: Consumer) {}

  /**
   * Announces the consumer's next transaction, and resolves when that may begin. Throws or rejects if the
   * consumer delivers that transaction's input again, because this one is not committed.
   */
  follow(): Promise<void> {
    if (this.taken === null) {
      this.isOverlapped = true;
      throw overlap();
    }
    return this.ended.promise.then(() => {
      if (this.outcome !== "committed") throw overlap();
    });
  }

  /** The offsets to commit, or null if there are none. Throws if the consumer has lost a partition. */
  takeOffsets(): GroupOffsets | null {
    if (this.isOverlapped) throw overlap();
    const { partitions, lost } = this.consumer.handedOut();
    if (lost !== null) throw lost;
    this.taken = new Map(partitions.map((partition) => [partition, partition.handedOut.offset]));
    const offsets = partitions.map(({ topic, partition, groupId, handedOut }) => {
      const place = { topic, partition, groupId };
      return { place, ...handedOut, metadata: null, leaderEpoch: null };
    });
    return offsets.length === 0 ? null : { group: this.consumer.group, offsets };
  }

  /** Moves the consumer on after a commit, and otherwise back to its committed offsets. */
  end(): void {
    this.isActive = false;
    this.ended.resolve();
    if (this.outcome === "committed") {
      for (const [partition, offset] of this.taken!) partition.committedElsewhere(offset);
      return;
    }
    for (const partition of this.consumer.handedOut().partitions) {
      // The partition's next owner reads the committed offset.
      if (this.outcome === "unknown") partition.end();
      else partition.handOutAgain();
    }
  }
}

function overlap(): TrilogError {
  const reason = "its consumer takes part in another one; await each transaction before the next";
  return new TrilogError("invalid_argument", `Cannot commit transaction: ${reason}`);
}
