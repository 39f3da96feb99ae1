/** This module appends the entries and gaps of one work group to its partition of a history topic. */

import { utf8 } from "../../../base/encoding/bytes.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../../protocol/batch/batch_writer.ts";
import { partitionOfKey } from "../../../protocol/batch/murmur2.ts";
import type { PartitionRef } from "../../../protocol/coordinators.ts";
import {
  encodeGap,
  gapOf,
  type HistoryMessage,
  summaryOf,
} from "../../../protocol/jobs/job_history.ts";

export interface AppendOptions {
  readonly isSingleAttempt: true | undefined;
  readonly wasDeferred: boolean;
}

/** The requests that a coordinator makes to the topic of a history. */
export interface HistoryTransport {
  /** Rejects with `no_such_topic`, possibly because the cached metadata is older than the topic. */
  partitions(topic: string): Promise<readonly PartitionRef[]>;
  /** Returns whether the latest metadata lacks a topic. */
  isDeleted(topic: string): Promise<boolean>;
  /** Returns whether the partition permits the next entries to be deferred. */
  append(target: PartitionRef, batch: Uint8Array, options: AppendOptions): Promise<boolean>;
  /** Returns whether a topic has no limit that could delete the message of a finished job. */
  keepsMessages(topic: string): Promise<boolean>;
  /** Yields the last `count` messages of a partition, oldest first. */
  tail(target: PartitionRef, count: number): AsyncIterable<BatchRecord>;
}

/** A batch ends with the entry that reaches this size, so even the largest entry fits into it. */
const BATCH_BYTES = 256 * 1024;
const INITIAL_BATCH_BYTES = 16 * 1024;
/** Groups may share a topic, so the last message of one is searched among this many. */
const SEARCHED_MESSAGES = 100;

export class HistoryWriter {
  /** What the last append has returned. */
  mayDefer = false;

  private constructor(
    private readonly transport: HistoryTransport,
    private readonly target: PartitionRef,
    private readonly group: string,
    private readonly options: AppendOptions,
  ) {}

  static async open(
    transport: HistoryTransport,
    topic: string,
    group: string,
    options: AppendOptions,
  ): Promise<HistoryWriter> {
    const partitions = await transport.partitions(topic);
    const target = partitions[partitionOfKey(utf8(group), partitions.length)];
    return new HistoryWriter(transport, target, group, options);
  }

  /** Appends messages in their order. */
  async append(messages: Iterable<HistoryMessage>): Promise<void> {
    let builder: BatchBuilder | null = null;
    for (const { key, value, timestampMs, headers } of messages) {
      builder ??= new BatchBuilder(INITIAL_BATCH_BYTES);
      builder.add(key, value, timestampMs, headers);
      if (builder.sizeBytes < BATCH_BYTES) continue;
      this.mayDefer = await this.transport.append(this.target, builder.finish(), this.options);
      builder = null;
    }
    if (builder !== null) {
      this.mayDefer = await this.transport.append(this.target, builder.finish(), this.options);
    }
  }

  /**
   * Appends the gap of a restore. A backup has no cursor, so the gap begins at the group's last entry
   * or gap in the restored topic, or at 0 if none is among the last messages.
   */
  async appendRestoreGap(toMs: number): Promise<void> {
    const { group } = this;
    let last: BatchRecord | null = null;
    for await (const record of this.transport.tail(this.target, SEARCHED_MESSAGES)) {
      if ((summaryOf(record) ?? gapOf(record))?.group === group) last = record;
    }
    const coveredMs = last?.timestampMs ?? 0;
    // The restore of jobs and that of results each record the gap, possibly in different passes.
    if (last !== null && gapOf(last)?.reason === "restored" && coveredMs >= toMs) return;
    const fromMs = Math.min(coveredMs, toMs);
    await this.append([encodeGap({ group, fromMs, toMs, reason: "restored" })]);
  }
}
