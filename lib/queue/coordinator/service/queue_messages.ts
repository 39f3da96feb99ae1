/**
 * This module reads jobs and writes dead letters for the work group coordinator. It uses a client
 * of the cluster, because the partitions may be on other brokers.
 */

import { toTrilogError } from "../../../base/errors.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID, producerOf } from "../../batch/batch_header.ts";
import { type BatchRecord, endOffsetOf } from "../../batch/batch_reader.ts";
import type { Client } from "../../client/client.ts";
import { sendOneMessage } from "../../client/one_message.ts";
import { recordsFrom } from "../../client/partition_reads.ts";
import { fetchMethod, type PartitionRef } from "../../protocol/mod.ts";
import { deadLetterOf, type Death } from "../work_groups/failures/dead_letter_message.ts";
import type { FetchedRecords, MessageSource } from "../work_groups/message_source.ts";
import type { SharePartition } from "../machine.ts";

/** The number of bytes to read from a partition in one request. */
const READ_BYTES = 256 * 1024;
/**
 * The time for which a read waits for messages. After it, the coordinator checks whether any worker
 * is still waiting.
 */
const READ_WAIT_MS = 1_000;
/** The timeout of a request, in addition to its wait. */
const REQUEST_MS = 5_000;

export class QueueMessages implements MessageSource {
  constructor(private readonly queue: Client) {}

  async partitions(topic: string): Promise<PartitionRef[]> {
    const { partitions } = await this.queue.topic(topic);
    return partitions.map(({ partition, raftGroupId }) => ({ topic, partition, raftGroupId }));
  }

  offset({ topic, partition }: PartitionRef, at: "earliest" | "latest"): Promise<number> {
    return this.queue.offset(topic, partition, at);
  }

  async read(
    topicPartition: PartitionRef,
    offset: number,
    maxWaitMs: number = READ_WAIT_MS,
  ): Promise<FetchedRecords> {
    try {
      const fetched = await this.fetch(topicPartition, offset, maxWaitMs);
      const records = recordsFrom(fetched, offset);
      const last = fetched.batches.at(-1);
      // Compaction has removed all messages in these batches, so reading continues after them. If
      // the batches reach the end of the partition, the empty result is returned instead. Another
      // read would only wait for new messages, and until it ended the coordinator would count the
      // removed offsets as jobs that it has not read yet.
      if (records.length === 0 && last !== undefined && endOffsetOf(last) < fetched.endOffset) {
        return await this.read(topicPartition, endOffsetOf(last));
      }
      return { records, startOffset: fetched.startOffset, endOffset: fetched.endOffset };
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "offset_out_of_range") throw thrown;
      // Retention has deleted the messages before the group reached them.
      const startOffset = await this.offset(topicPartition, "earliest");
      if (startOffset <= offset) throw thrown;
      return await this.read(topicPartition, startOffset);
    }
  }

  private fetch({ topic, partition, raftGroupId }: PartitionRef, offset: number, waitMs: number) {
    const { clock } = this.queue;
    const endMs = clock.monotonicMs() + waitMs;
    const request = {
      offset,
      maxBytes: READ_BYTES,
      minBytes: 1,
      isolation: "committed",
      // This getter runs again for each retry, whose wait must end before the deadline too.
      get maxWaitMs() {
        return Math.max(0, Math.ceil(endMs - clock.monotonicMs()));
      },
    } as const;
    const options = { deadlineMs: waitMs + REQUEST_MS, pin: { raftGroupId } };
    return this.queue.partitionRequest(topic, partition, fetchMethod, request, options);
  }

  /**
   * Copies a dead job to the dead-letter topic, with headers that identify the original message.
   */
  async sendDeadLetter(
    topicPartition: PartitionRef,
    sharePartition: SharePartition,
    record: BatchRecord,
    death: Death,
  ): Promise<void> {
    const { message, identity } = deadLetterOf(sharePartition, record, death);
    await sendOneMessage(
      this.queue,
      topicPartition.topic,
      topicPartition.partition,
      message,
      identity,
      REQUEST_MS,
    );
  }

  async identitiesSince(topicPartition: PartitionRef, sinceMs: number): Promise<Set<number>> {
    const { topic, partition } = topicPartition;
    const identities = new Set<number>();
    const endOffset = await this.offset(topicPartition, "latest");
    let offset = await this.queue.offset(topic, partition, "time", sinceMs);
    while (offset < endOffset) {
      const { batches } = await this.fetch(topicPartition, offset, 0);
      for (const batch of batches) {
        const identity = producerOf(batch) - FIRST_SINGLE_BATCH_PRODUCER_ID;
        if (identity >= 0) identities.add(identity);
      }
      offset = batches.length === 0 ? endOffset : endOffsetOf(batches.at(-1)!);
    }
    return identities;
  }
}
