/**
 * Appends the batches of Kafka clients. One whose records have no room in a stored batch is divided
 * into several, a piece of work in each turn of the event loop. Meanwhile the later batches of its
 * connection for that partition wait, so that all keep their order.
 */

import { type Clock, sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/keyed_mutex.ts";
import { type BatchHeader, readBatchHeader } from "../batch/batch_header.ts";
import { divideBatch, isDivisible } from "../batch/division.ts";
import type { BatchTicket } from "../broker/batch_tickets.ts";
import { appendChecked, checkBatch, requireKeys } from "../broker/producing.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import type { KafkaPeer } from "./dispatcher.ts";
import { clientLeft } from "./parts.ts";

/** Batches of all connections that wait for a division, or for one before them; more are refused. */
const MOST_WAITING = 64;

type Answer = Awaited<ReturnType<typeof appendChecked>>;

export class LargeBatches {
  /** By connection and group. */
  private readonly lanes = new WeakMap<KafkaPeer, KeyedMutex<string>>();
  /** One division at a time holds its records in memory. */
  private readonly divisions = new KeyedMutex<"division">(MOST_WAITING);
  private waiting = 0;

  constructor(private readonly clock: Clock) {}

  /**
   * Appends one batch; resolves when it is committed. A batch that need not wait is proposed before
   * this returns. `signal`: ends a division for whose answer no client waits any more.
   */
  async produce(
    peer: KafkaPeer,
    partition: ServedPartition,
    batch: Uint8Array,
    signal: AbortSignal | null,
    ticket: BatchTicket | null = null,
  ): Promise<Answer> {
    const { groupId } = partition;
    const divide = () => this.divide(partition, batch, signal);
    if (this.lanes.get(peer)?.has(groupId) !== true) {
      const header = checkUndivided(partition, batch);
      if (header !== null) return await append(partition, batch, header, ticket);
      return await this.inLane(peer, groupId, divide);
    }
    return await this.inLane(peer, groupId, () => {
      const header = checkUndivided(partition, batch);
      return header === null ? divide() : append(partition, batch, header, ticket);
    });
  }

  private async inLane(
    peer: KafkaPeer,
    groupId: string,
    run: () => Promise<Answer>,
  ): Promise<Answer> {
    if (this.waiting >= MOST_WAITING) {
      const state = `${MOST_WAITING} batches wait for large ones to be unpacked`;
      throw new TrilogError("overloaded", `Cannot produce: ${state}`);
    }
    const lanes = this.lanes.get(peer) ?? new KeyedMutex<string>(MOST_WAITING);
    this.lanes.set(peer, lanes);
    this.waiting += 1;
    return await lanes.run(groupId, run).finally(() => this.waiting -= 1);
  }

  /** The parts are proposed together: they follow each other in the log. */
  private async divide(
    partition: ServedPartition,
    batch: Uint8Array,
    signal: AbortSignal | null,
  ): Promise<Answer> {
    const pause = async () => {
      await sleep(this.clock, 0);
      if (signal?.aborted) throw clientLeft("produce");
    };
    const parts = await this.divisions.run("division", async () => {
      await pause();
      return await divideBatch(batch, pause);
    });
    partition.requireLeader("produce to");
    for (const part of parts) requireKeys(partition, part);
    const answers = parts.map((part) => append(partition, part, readBatchHeader(part)));
    return (await Promise.all(answers))[0];
  }
}

/** The header of a batch that can be stored as it is; null for one that is to be divided. */
function checkUndivided(partition: ServedPartition, batch: Uint8Array): BatchHeader | null {
  try {
    return checkBatch(partition, batch);
  } catch (thrown) {
    if (toTrilogError(thrown).code === "message_too_large" && isDivisible(batch)) return null;
    throw thrown;
  }
}

function append(
  partition: ServedPartition,
  batch: Uint8Array,
  header: BatchHeader,
  ticket: BatchTicket | null = null,
): Promise<Answer> {
  return appendChecked(partition, { batch, acks: "quorum" }, header, ticket);
}
