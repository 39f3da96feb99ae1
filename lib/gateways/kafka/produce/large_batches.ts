/**
 * This module appends the batches of Kafka clients. A large batch takes many event-loop turns.
 * Meanwhile, later batches from the same connection to the same partition wait, which preserves
 * their order.
 */

import { TrilogError } from "../../../base/errors.ts";
import { KeyedMutex } from "../../../base/async/keyed_mutex.ts";
import type { BatchTicket } from "../../../broker/produce/batch_tickets.ts";
import type { LargeBatchRule } from "../../../broker/produce/large_batches.ts";
import { appendChecked, appendLarge, checkUnlessLarge } from "../../../broker/produce/producing.ts";
import type { ServedPartition } from "../../../broker/served_partition.ts";
import type { KafkaPeer } from "../dispatcher.ts";

/**
 * The maximum number of large batches, and batches that wait behind them, over all connections.
 * Further batches are refused.
 */
const MAX_WAITING_BATCHES = 64;

/** The client id of `trilog mirror`. A client that imitates it gains only the room for a key and headers. */
export const MIRROR_CLIENT_ID = "trilog-mirror";

type AppendResult = Awaited<ReturnType<typeof appendChecked>>;

export class LargeBatches {
  /** The queues of waiting batches, by connection and Raft group id. */
  private readonly queues = new WeakMap<KafkaPeer, KeyedMutex<string>>();
  private waitingBatchCount = 0;

  /**
   * Appends one batch and resolves when it is committed. A batch that does not have to wait is
   * proposed before this method returns. `signal` cancels a large batch when the client no longer waits
   * for the response. `rule` applies only to a large batch.
   */
  produce(
    peer: KafkaPeer,
    partition: ServedPartition,
    batch: Uint8Array,
    signal: AbortSignal | null,
    ticket: BatchTicket | null = null,
    rule: LargeBatchRule | null = null,
    source: "kafka" | "copy" = "kafka",
  ): Promise<AppendResult> {
    const { raftGroupId } = partition;
    const sender = peer.login.principal;
    const mustWait = this.queues.get(peer)?.has(raftGroupId) === true;
    try {
      const header = mustWait ? null : checkUnlessLarge(partition, batch);
      if (header !== null) {
        return appendChecked(partition, { batch, acks: "quorum" }, header, sender, ticket);
      }
    } catch (thrown) {
      return Promise.reject(thrown);
    }
    return this.enqueue(peer, raftGroupId, () => {
      const header = mustWait ? checkUnlessLarge(partition, batch) : null;
      if (header !== null) {
        return appendChecked(partition, { batch, acks: "quorum" }, header, sender, ticket);
      }
      return appendLarge(partition, batch, sender, source, signal, ticket, rule);
    });
  }

  private async enqueue(
    peer: KafkaPeer,
    raftGroupId: string,
    run: () => Promise<AppendResult>,
  ): Promise<AppendResult> {
    if (this.waitingBatchCount >= MAX_WAITING_BATCHES) {
      const reason =
        `${MAX_WAITING_BATCHES} batches are already waiting for large batches to be stored`;
      throw new TrilogError("overloaded", `Cannot produce: ${reason}`);
    }
    const queues = this.queues.get(peer) ?? new KeyedMutex<string>(MAX_WAITING_BATCHES);
    this.queues.set(peer, queues);
    this.waitingBatchCount += 1;
    return await queues.run(raftGroupId, run).finally(() => this.waitingBatchCount -= 1);
  }
}
