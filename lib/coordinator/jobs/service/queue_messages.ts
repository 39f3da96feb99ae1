/**
 * This module reads jobs and writes dead letters for the work group coordinator. It uses a client
 * of the cluster, because the partitions may be on other brokers.
 */

import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import {
  FIRST_SINGLE_BATCH_PRODUCER_ID,
  producerOf,
  readBatchHeader,
} from "../../../protocol/batch/batch_header.ts";
import { type BatchRecord, endOffsetOf } from "../../../protocol/batch/batch_reader.ts";
import { RangeSelection } from "../../../protocol/batch/range_selection.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import type { Client } from "../../../client/client.ts";
import { sendOneMessage } from "../../../client/producer/one_message.ts";
import { recordsFrom } from "../../../client/consumer/partition_reads.ts";
import {
  COORDINATOR_TOPIC,
  fetchMethod,
  fetchRangesMethod,
  type FetchRequest,
  type FetchResponse,
  lostOffsetsMethod,
  MAX_FETCHED_RANGES,
  type PartitionRef,
} from "../../../protocol/mod.ts";
import { deadLetterOf, type Death } from "../failures/dead_letter_message.ts";
import { isSealed } from "../../../protocol/batch/sealed_batch.ts";
import type { FetchedRanges, FetchedRecords, MessageSource } from "../message_source.ts";
import type { SharePartition } from "../table/work_group.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../../../base/server_limits.ts";
import type { LostRange } from "../../../protocol/topics/epoch_offsets.ts";
import { sentence } from "../../../base/text/sentence.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import { ROLLBACK_ADVICE } from "../../../protocol/cluster/copy_consequences.ts";
import { partitionLabel } from "../../../protocol/topics/partition_label.ts";
import { topicNoun } from "../../../protocol/nouns.ts";

/**
 * The time for which a read waits for messages. After it, the coordinator checks whether any worker
 * is still waiting.
 */
const READ_WAIT_MS = 1_000;
/** The timeout of a request, in addition to its wait. */
const REQUEST_MS = 5_000;

/** Returns null if the fetch must be sent to the partition's leader. */
export type LocalFetch = (
  partition: PartitionRef,
  request: Omit<FetchRequest, "raftGroupId" | "epoch">,
) => Promise<FetchResponse> | null;

export class QueueMessages implements MessageSource {
  /** The Raft group ids of the partitions about whose end a warning has been logged. */
  private warnedOf: Set<string> | undefined;

  /** `scanBytes` is the number of bytes to read from a partition in one request. */
  constructor(
    private readonly client: Client,
    private readonly limits: Pick<ServerLimits, "scanBytes"> = DEFAULT_LIMITS,
    private readonly fetchLocally?: LocalFetch,
    private readonly logger?: Logger,
  ) {}

  async partitions(topic: string): Promise<PartitionRef[]> {
    if (topic === COORDINATOR_TOPIC) {
      const message = sentence`Cannot use a topic in a work group: ${topicNoun(topic)} is internal`;
      throw new TrilogError("invalid_argument", message);
    }
    const { partitions } = await this.client.topic(topic);
    return partitions.map(({ partition, raftGroupId }) => ({ topic, partition, raftGroupId }));
  }

  async refreshPartitions(topics: readonly string[]): Promise<void> {
    // Only the topics that are already cached are refreshed.
    await Promise.all(topics.map((topic) => this.partitions(topic)));
    await this.client.latestMetadata();
  }

  offset({ topic, partition }: PartitionRef, at: "earliest" | "latest"): Promise<number> {
    return this.client.offset(topic, partition, at);
  }

  async lostRanges({ topic, partition, raftGroupId }: PartitionRef): Promise<readonly LostRange[]> {
    const options = { deadlineMs: REQUEST_MS, pin: { raftGroupId } };
    return (await this.client.partitionRequest(topic, partition, lostOffsetsMethod, {}, options))
      .ranges;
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
      const { batches, startOffset, endOffset } = fetched;
      const sealed = batches.map((batch) => readBatchHeader(batch)).filter(isSealed);
      const sealedOffsets = new Set(sealed.map(({ baseOffset }) => baseOffset));
      return { records, startOffset, endOffset, sealedOffsets };
    } catch (thrown) {
      return await this.read(topicPartition, await this.startAfter(topicPartition, offset, thrown));
    }
  }

  async readRanges(
    topicPartition: PartitionRef,
    ranges: readonly OffsetRange[],
    maxBytes: number,
  ): Promise<FetchedRanges> {
    const selection = new RangeSelection(ranges);
    while (selection.nextOffset !== null && selection.bytes < maxBytes) {
      const offset = selection.nextOffset;
      await this.fetchSelected(topicPartition, selection, maxBytes);
      if (selection.readTo <= offset) await this.fetchWhole(topicPartition, selection);
    }
    const { batches, startOffset, readTo } = selection;
    return { records: recordsFrom({ batches }, 0), startOffset, readTo };
  }

  /** Lets the broker advance a selection. */
  private async fetchSelected(
    { topic, partition, raftGroupId }: PartitionRef,
    selection: RangeSelection,
    maxBytes: number,
  ): Promise<void> {
    const ranges = selection.remaining(MAX_FETCHED_RANGES);
    const request = { ranges, maxBytes: maxBytes - selection.bytes };
    const options = { deadlineMs: REQUEST_MS, pin: { raftGroupId } };
    const { batches, readTo, startOffset } = await this.client
      .partitionRequest(topic, partition, fetchRangesMethod, request, options);
    // The broker knows nothing of the ranges that did not fit into the request.
    selection.addSelected(batches, Math.min(readTo, ranges.at(-1)!.to));
    selection.recordStart(startOffset);
  }

  /** Advances a selection with a plain fetch, which a large batch needs. */
  private async fetchWhole(topicPartition: PartitionRef, selection: RangeSelection): Promise<void> {
    const offset = selection.nextOffset!;
    try {
      const { batches, startOffset, endOffset } = await this
        .fetch(topicPartition, offset, 0, selection.stepBytes);
      for (const batch of batches) selection.addStored(batch);
      if (batches.length === 0) selection.skipTo(endOffset);
      selection.recordStart(startOffset);
    } catch (thrown) {
      selection.recordStart(await this.startAfter(topicPartition, offset, thrown));
    }
    if (selection.readTo > offset) return;
    const reason = `its leader does not have offset ${offset} yet`;
    throw new TrilogError("unavailable", `Cannot read ${topicPartition.topic}: ${reason}`);
  }

  /** Returns the start offset if a fetch has failed because of retention, and else throws its error. */
  private async startAfter(topicPartition: PartitionRef, offset: number, thrown: unknown) {
    if (toTrilogError(thrown).code !== "offset_out_of_range") throw thrown;
    const startOffset = await this.offset(topicPartition, "earliest");
    if (startOffset > offset) return startOffset;
    this.warnOfEnd(topicPartition, offset);
    throw thrown;
  }

  /** A group reads only offsets that its partition has had, so the partition's log is older than its own. */
  private warnOfEnd(topicPartition: PartitionRef, offset: number): void {
    if (this.logger === undefined || this.warnedOf?.has(topicPartition.raftGroupId)) return;
    (this.warnedOf ??= new Set()).add(topicPartition.raftGroupId);
    this.logger.warn(
      "a work group is beyond the end of its partition, so new jobs there may be skipped. " +
        ROLLBACK_ADVICE,
      { partition: partitionLabel(topicPartition), offset },
    );
  }

  private fetch(
    { topic, partition, raftGroupId }: PartitionRef,
    offset: number,
    waitMs: number,
    maxBytes: number = this.limits.scanBytes,
  ) {
    const { clock } = this.client;
    const endMs = clock.monotonicMs() + waitMs;
    const leftMs = () => Math.max(0, Math.ceil(endMs - clock.monotonicMs()));
    const first = {
      offset,
      maxBytes,
      minBytes: 1,
      isolation: "committed",
      maxWaitMs: leftMs(),
    } as const;
    const send = () => {
      const request = {
        ...first,
        // This getter runs again for each retry, whose wait must end before the deadline too. V8
        // keeps it until a full collection, so a local fetch does without it.
        get maxWaitMs() {
          return leftMs();
        },
      };
      const options = { deadlineMs: request.maxWaitMs + REQUEST_MS, pin: { raftGroupId } };
      return this.client.partitionRequest(topic, partition, fetchMethod, request, options);
    };
    // After a failure, the call finds the new leader or quarantines a corrupt replica.
    return this.fetchLocally?.({ topic, partition, raftGroupId }, first)?.catch(send) ?? send();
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
    const { message, identity } = deadLetterOf(
      sharePartition,
      record,
      death,
      this.client.clusterId,
    );
    await sendOneMessage(
      this.client,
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
    let offset = await this.client.offset(topic, partition, "time", sinceMs);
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
