/** This module defines how the coordinator of work groups reads messages and sends dead letters. */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import type { OffsetRange } from "../../protocol/batch/record_selection.ts";
import type { PartitionRef } from "../../protocol/coordinators.ts";
import type { LostRange } from "../../protocol/topics/epoch_offsets.ts";
import type { SharePartition } from "./table/work_group.ts";
import type { Death } from "./failures/dead_letter_message.ts";

/** Consecutive messages of a partition. */
export interface FetchedRecords {
  /**
   * The records from the requested offset on, or from the first retained offset if that is higher.
   */
  readonly records: readonly BatchRecord[];
  readonly startOffset: number;
  readonly endOffset: number;
  /** The messages whose batches prove that the partition's leader has named their predecessors. */
  readonly sealedOffsets?: ReadonlySet<number>;
}

/** The messages in some offset ranges of a partition. */
export interface FetchedRanges {
  readonly records: readonly BatchRecord[];
  readonly startOffset: number;
  /** A requested offset without a record has no message if it is below this, and else is unread. */
  readonly readTo: number;
}

/** The operations on topics that the coordinator of work groups needs. */
export interface MessageSource {
  /** Returns the partitions of a topic. Rejects with `no_such_topic`. */
  partitions(topic: string): Promise<readonly PartitionRef[]>;
  /** Makes `partitions` return every partition that a topic had before this call. */
  refreshPartitions(topics: readonly string[]): Promise<void>;
  offset(topicPartition: PartitionRef, at: "earliest" | "latest"): Promise<number>;
  /** At the end of the partition, a read waits for messages for `maxWaitMs`, or else a second. */
  read(topicPartition: PartitionRef, offset: number, maxWaitMs?: number): Promise<FetchedRecords>;
  /** Reads sorted ranges until it has about `maxBytes`. It reads at least their first offset. */
  readRanges(
    topicPartition: PartitionRef,
    ranges: readonly OffsetRange[],
    maxBytes: number,
  ): Promise<FetchedRanges>;
  /** Returns the offsets whose messages unclean recoveries and salvages have lost. */
  lostRanges(topicPartition: PartitionRef): Promise<readonly LostRange[]>;
  /** Sends a copy of a dead job to a partition of the dead-letter topic. It is idempotent. */
  sendDeadLetter(
    topicPartition: PartitionRef,
    sharePartition: SharePartition,
    record: BatchRecord,
    death: Death,
  ): Promise<void>;
  /** Returns the identities of the single-batch requests that a partition has stored since a time. */
  identitiesSince(topicPartition: PartitionRef, sinceMs: number): Promise<ReadonlySet<number>>;
}

/** Returns the offset after the range that a read has covered. */
export function endOf({ records, endOffset }: FetchedRecords): number {
  return (records.at(-1)?.offset ?? endOffset - 1) + 1;
}
