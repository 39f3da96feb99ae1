/**
 * This module is the reference model of one simulated partition. It derives the expected results
 * from the log by the simplest possible rules. Accepted batches get the next offsets, and
 * duplicates get the original response.
 *
 * The command `trim` applies retention, and must remove only the oldest messages. The command
 * `place` stores a compacted batch, which must omit only superseded messages. The command `stamp`
 * only advances the log's time.
 */

import type { Packable } from "../../../base/encoding/msgpack.ts";
import { equalBytes } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { limits } from "../../../base/limits.ts";
import {
  type BatchHeader,
  patchBaseOffset,
  readBatchHeader,
} from "../../../protocol/batch/batch_header.ts";
import { recordsOf } from "../../../protocol/batch/batch_reader.ts";
import {
  boundsResponse,
  decodeCommand,
  isBatch,
  type PartitionCommand,
  produceResponse,
} from "../../../partition/commands.ts";
import type { Index } from "../../../consensus/raft/types.ts";
import type { LoggedCommand } from "./command_watch.ts";
import { CompactedMessages, nameOfRecord } from "./queue_compaction.ts";
import { BrokenInvariant } from "./oracle.ts";

/** The contents of a log entry. */
export type QueueCommand =
  | { readonly kind: "batch"; readonly bytes: Uint8Array; readonly header: BatchHeader }
  | PartitionCommand;

export function decodeQueueCommand(bytes: Uint8Array): QueueCommand {
  if (!isBatch(bytes)) return decodeCommand(bytes);
  return { kind: "batch", bytes, header: readBatchHeader(bytes) };
}

/**
 * Returns the name under which a command is looked up. A batch is named by its producer and
 * sequence number.
 */
export function nameOfCommand(command: QueueCommand): string {
  return command.kind === "batch" ? batchName(command.header) : JSON.stringify(command);
}

function batchName({ producerId, baseSequence }: BatchHeader): string {
  return `${producerId}/${baseSequence}`;
}

/** A batch that was assigned offsets. */
export interface StoredBatch {
  readonly index: Index;
  readonly baseOffset: number;
  readonly count: number;
  readonly timeMs: number;
}

/**
 * Returns whether a command was refused. That happens if a compaction has invalidated a trim since
 * the leader prepared the trim, or a trim has invalidated a compaction.
 */
function isRefused(response: Packable): boolean {
  return Array.isArray(response) && response[1] === "invalid_argument";
}

export class QueueReference {
  readonly assertInvariant = (holds: boolean, message: string): void => {
    if (!holds) throw new BrokenInvariant(`group ${this.group}: ${message}`);
  };
  /** The batches in offset order. */
  private readonly batches: StoredBatch[] = [];
  /** For each base offset, the original batch and the compacted batches that have replaced it. */
  private readonly batchVersions = new Map<number, Uint8Array[]>();
  private readonly messages = new CompactedMessages(this.assertInvariant);
  /** The value at each offset. */
  readonly values: string[] = [];
  /** For each `trim` command so far, its log index and the index at which the log then begins. */
  private readonly trims: { readonly index: Index; readonly to: Index }[] = [];
  /** For each `delete_before` command so far, its index and the resulting start offset. */
  private readonly deletions: { readonly index: Index; readonly offset: number }[] = [];
  private readonly byName = new Map<string, StoredBatch>();
  private readonly nextSequences = new Map<number, number>();
  private readonly recentBatches = new Map<number, StoredBatch[]>();

  constructor(private readonly group: string) {}

  get endOffset(): number {
    return this.values.length;
  }

  /**
   * Applies the next entry of the log, and compares the state machine's response with the expected
   * one.
   */
  apply(applied: LoggedCommand<QueueCommand>): void {
    const { index, command, answer: response } = applied;
    switch (command.kind) {
      case "batch":
        return this.applyBatch(applied, command);
      case "trim":
      case "stamp":
        if (isRefused(response)) return;
        if (command.kind === "trim") this.trims.push({ index, to: command.index });
        this.expect(index, () => boundsResponse.decode(response).endOffset, this.endOffset);
        return;
      case "delete_before":
        this.deletions.push({ index, offset: command.offset });
        this.expect(index, () => boundsResponse.decode(response).startOffset, command.offset);
        return;
      case "place":
        // A compacted batch that conflicts with a deletion is refused and changes nothing.
        if (isRefused(response)) return;
        this.expect(index, () => boundsResponse.decode(response).endOffset, this.endOffset);
        this.recordBatchVersion(
          this.messages.applyCompactedBatch(command, applied, this.startAfter(index)),
        );
        return;
      default:
        this.assertInvariant(
          false,
          `the log has a ${command.kind} command at index ${index}, which no client requested`,
        );
    }
  }

  /**
   * Returns the stored batch with the producer and sequence number of `header`, if there is one.
   */
  batchOf(header: BatchHeader): StoredBatch | undefined {
    return this.byName.get(batchName(header));
  }

  /** Returns the end offset after the log was applied up to `index`. */
  endAfter(index: Index): number {
    const last = this.batches.findLast((batch) => batch.index <= index);
    return last === undefined ? 0 : last.baseOffset + last.count;
  }

  /** Returns the start offset after the log was applied up to `index`. */
  startAfter(index: Index): number {
    const to = Math.max(0, ...this.trims.filter((trim) => trim.index <= index).map(({ to }) => to));
    const trimmed = this.batches.find((batch) => batch.index >= to)?.baseOffset ?? this.endOffset;
    const deleted = this.deletions.filter((deletion) => deletion.index <= index);
    return Math.max(trimmed, ...deleted.map(({ offset }) => offset));
  }

  /**
   * Checks that fetched batches are unchanged and consecutive, beginning with the one that contains
   * `offset`. Returns the next offset.
   */
  checkBatches(offset: number, batches: readonly Uint8Array[]): number {
    let next = offset;
    for (const [at, bytes] of batches.entries()) {
      const { baseOffset, offsets } = readBatchHeader(bytes);
      const isConsecutive = at === 0
        ? baseOffset <= next && next < baseOffset + offsets
        : baseOffset === next;
      const isRecordedVersion = this.batchVersions.get(baseOffset)?.some((version) =>
        equalBytes(version, bytes)
      );
      this.assertInvariant(
        isConsecutive && isRecordedVersion === true,
        `a consumer got the wrong batch at offset ${next}`,
      );
      next = baseOffset + offsets;
    }
    return next;
  }

  /** Records a batch as consumers see it. */
  private recordBatchVersion(bytes: Uint8Array): void {
    const { baseOffset } = readBatchHeader(bytes);
    this.batchVersions.set(baseOffset, [...this.batchVersions.get(baseOffset) ?? [], bytes]);
  }

  private applyBatch(
    { index, timeMs, term, answer: response }: LoggedCommand<QueueCommand>,
    { bytes, header }: Extract<QueueCommand, { kind: "batch" }>,
  ): void {
    const { producerId, baseSequence, count } = header;
    const decodeResponse = () => {
      const { baseOffset, timeMs, duplicate } = produceResponse.decode(response);
      return `${baseOffset} at ${timeMs}${duplicate ? " again" : ""}`;
    };
    if (baseSequence === (this.nextSequences.get(producerId) ?? 0)) {
      const baseOffset = this.endOffset;
      const patched = bytes.slice();
      patchBaseOffset(patched, baseOffset, term);
      const batch = { index, baseOffset, count, timeMs };
      for (const record of recordsOf(patched)) {
        this.values.push(nameOfRecord(record));
        this.messages.append(record);
      }
      this.batches.push(batch);
      this.recordBatchVersion(patched);
      this.byName.set(batchName(header), batch);
      this.nextSequences.set(producerId, baseSequence + count);
      const recentBatches = [...this.recentBatches.get(producerId) ?? [], batch];
      this.recentBatches.set(producerId, recentBatches.slice(-limits.producerInflight));
      this.expect(index, decodeResponse, `${baseOffset} at ${timeMs}`);
      return;
    }
    const first = this.byName.get(batchName(header));
    if (first !== undefined && this.recentBatches.get(producerId)?.includes(first)) {
      this.expect(index, decodeResponse, `${first.baseOffset} at ${first.timeMs} again`);
    } else this.expect(index, decodeResponse, "out_of_order_sequence");
  }

  /** Checks that the state machine's response, or its error code, equals `expected`. */
  private expect<T>(index: Index, decodeResponse: () => T, expected: T | string): void {
    let actual: T | string;
    try {
      actual = decodeResponse();
    } catch (error) {
      if (!(error instanceof TrilogError)) throw error;
      actual = error.code;
    }
    this.assertInvariant(
      actual === expected,
      `the response at index ${index} is ${actual} instead of ${expected}`,
    );
  }
}
