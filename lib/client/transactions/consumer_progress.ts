/**
 * This module tracks a consumer's part in one transaction. It determines the offsets that the
 * transaction commits, and updates the consumer according to the outcome.
 *
 * The application passes a function to `client.transaction`. The transaction commits the offsets of
 * all messages that were delivered before that function resolved. If the functions of two
 * transactions overlapped, the first transaction would commit the input of the second, which may
 * still abort. Both transactions are therefore rejected.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Consumer, Uncommitted } from "../consumer/consumer.ts";
import type { GroupOffsets } from "./transaction.ts";

/** How a transaction has ended, as far as its client knows. */
export type Outcome = "committed" | "aborted" | "unknown";

export class ConsumerProgress {
  /** Whether the transaction is still open. */
  isActive = true;
  /** The outcome stays `aborted` unless the transaction reaches its commit. */
  outcome: Outcome = "aborted";
  /** The offsets that the transaction commits, or null until its function has resolved. */
  private offsetsToCommit: ReadonlyMap<Uncommitted["partitions"][number], number> | null = null;
  private isOverlapped = false;
  private readonly ended = Promise.withResolvers<void>();

  constructor(private readonly consumer: Consumer) {}

  /**
   * Registers the consumer's next transaction, and resolves when it may begin. Throws if this
   * transaction's function is still running. Rejects if this transaction does not commit, because
   * the consumer then rewinds and redelivers the input of the next transaction too.
   */
  beforeNextTransaction(): Promise<void> {
    if (this.offsetsToCommit === null) {
      this.isOverlapped = true;
      throw overlapError();
    }
    return this.ended.promise.then(() => {
      if (this.outcome !== "committed") throw overlapError();
    });
  }

  /**
   * Returns the offsets to commit, or null if there are none. Throws if the consumer has lost a
   * partition.
   */
  takeOffsets(): GroupOffsets | null {
    if (this.isOverlapped) throw overlapError();
    const { partitions, lost } = this.consumer.handedOut();
    if (lost !== null) throw lost;
    this.offsetsToCommit = new Map(
      partitions.map((partition) => [partition, partition.handedOut.offset]),
    );
    const offsets = partitions.map(({ topic, partition, raftGroupId, handedOut: delivered }) => {
      const partitionRef = { topic, partition, raftGroupId };
      return { partitionRef, ...delivered, metadata: null, leaderEpoch: null };
    });
    return offsets.length === 0 ? null : { group: this.consumer.group, offsets };
  }

  /** Advances the consumer after a commit, and otherwise rewinds it to its committed offsets. */
  end(): void {
    this.isActive = false;
    this.ended.resolve();
    if (this.outcome === "committed") {
      for (const [partition, offset] of this.offsetsToCommit!) partition.markCommitted(offset);
      return;
    }
    for (const partition of this.consumer.handedOut().partitions) {
      // If the outcome is unknown, release the partition, so that its next owner reads the
      // committed offset.
      if (this.outcome === "unknown") partition.end();
      else partition.redeliver();
    }
  }
}

function overlapError(): TrilogError {
  const reason =
    "the consumer is in use by another transaction. Await each transaction before you start " +
    "the next";
  return new TrilogError("invalid_argument", `Cannot commit transaction: ${reason}`);
}
