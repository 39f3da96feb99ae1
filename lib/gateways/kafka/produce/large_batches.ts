/**
 * This module appends the batches of Kafka clients. A large batch takes many event-loop turns.
 * Meanwhile, later batches from the same connection to the same partition wait, which preserves
 * their order. A cluster below feature level 3 cannot store large batches. It splits those that are
 * large only when they are decompressed.
 */

import { type Clock, sleep } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import { KeyedMutex } from "../../../base/async/keyed_mutex.ts";
import type { Principal } from "../../../protocol/access/access.ts";
import { type BatchHeader, readBatchHeader } from "../../../protocol/batch/batch_header.ts";
import { isSplittable, splitBatch } from "../../../protocol/batch/split.ts";
import type { BatchTicket } from "../../../broker/produce/batch_tickets.ts";
import { isTooLarge, type LargeBatchRule } from "../../../broker/produce/large_batches.ts";
import {
  appendChecked,
  appendLarge,
  checkUnlessLarge,
  requireKeys,
} from "../../../broker/produce/producing.ts";
import type { ServedPartition } from "../../../broker/served_partition.ts";
import type { KafkaPeer } from "../dispatcher.ts";
import { clientDisconnected } from "../time_slicing.ts";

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
  /** Only one batch is split at a time, because splitting holds all its records in memory. */
  private readonly splitMutex = new KeyedMutex<"split">(MAX_WAITING_BATCHES);
  private waitingBatchCount = 0;

  constructor(private readonly clock: Clock) {}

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
      const header = mustWait ? null : validateUnsplit(partition, batch);
      if (header !== null) {
        return appendChecked(partition, { batch, acks: "quorum" }, header, sender, ticket);
      }
    } catch (thrown) {
      return Promise.reject(thrown);
    }
    return this.enqueue(peer, raftGroupId, () => {
      const header = mustWait ? validateUnsplit(partition, batch) : null;
      if (header !== null) {
        return appendChecked(partition, { batch, acks: "quorum" }, header, sender, ticket);
      }
      return partition.largeBatches.areSupported
        ? appendLarge(partition, batch, sender, source, signal, ticket, rule)
        : this.split(partition, batch, sender, signal, rule);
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

  /** Splits a batch and proposes all parts together, so that they are adjacent in the log. */
  private async split(
    partition: ServedPartition,
    batch: Uint8Array,
    sender: Principal | null,
    signal: AbortSignal | null,
    rule: LargeBatchRule | null,
  ): Promise<AppendResult> {
    const yieldToEventLoop = async () => {
      await sleep(this.clock, 0);
      if (signal?.aborted) throw clientDisconnected("produce");
    };
    const parts = await this.splitMutex.run("split", async () => {
      await yieldToEventLoop();
      const parts = await splitBatch(batch, yieldToEventLoop);
      if (rule === null) return parts;
      for (const [at, part] of parts.entries()) parts[at] = await rule(part, yieldToEventLoop);
      return parts;
    });
    partition.requireLeader("produce to");
    for (const part of parts) requireKeys(partition, part);
    const results = parts.map((part) =>
      appendChecked(partition, { batch: part, acks: "quorum" }, readBatchHeader(part), sender)
    );
    return (await Promise.all(results))[0];
  }
}

/**
 * Validates a batch. Returns its header if it fits into one log entry, or null if it is large.
 */
function validateUnsplit(partition: ServedPartition, batch: Uint8Array): BatchHeader | null {
  try {
    return checkUnlessLarge(partition, batch);
  } catch (thrown) {
    if (isTooLarge(thrown) && isSplittable(batch)) return null;
    throw thrown;
  }
}
