/**
 * PURE. This module moves consumers past offsets that have no message, which aborts, compaction,
 * restored backups and unclean recoveries leave. A partition yields empty batches for them, but
 * those stall kafkajs and crash kafka-go, and librdkafka commits no offset behind them. A response
 * therefore has no empty batch, and may end with an abort marker instead. Markers are never stored.
 * DESIGN.md describes what each client does with them.
 */

import { int16At, viewOf } from "../../../base/encoding/bytes.ts";
import { crc32c } from "../../../base/encoding/crc32c.ts";
import {
  BATCH_HEADER_BYTES,
  CRC_START,
  field,
  NO_PRODUCER,
  patchBaseOffset,
  readBatchHeader,
  writeBatchHeader,
} from "../../../protocol/batch/batch_header.ts";

/** The attribute bits of a transactional control batch. */
const CONTROL_ATTRIBUTES = 0x30;
/** A record with a key of 4 zero bytes (version 0, abort) and a value of 6 zero bytes. */
const ABORT_RECORD = Uint8Array.of(32, 0, 0, 0, 8, 0, 0, 0, 0, 12, 0, 0, 0, 0, 0, 0, 0);
const OFFSET_DELTA_POSITION = 3;
const ZIGZAG_MINUS_ONE = 1;
const MAX_BATCH_OFFSETS = 2 ** 31 - 1;

/**
 * The last version of Fetch that is used by clients which deliver a marker to the application as a
 * message: kafka-go's `Reader`, and kafka-python 2.0.
 */
const LAST_VERSION_WITH_HIDDEN_MARKERS = 10;

/** The offsets in [from, to). */
interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

export interface FetchPosition {
  /** Identifies the partition. */
  readonly partition: object;
  readonly fetchOffset: number;
  /** The version of the Fetch request. */
  readonly version: number;
}

/** Replaces the empty batches in the responses of one connection. */
export class AbortMarkers {
  /** The offsets that the last hidden marker of each partition covered. */
  private readonly hidden = new WeakMap<object, OffsetRange>();

  replaceEmptyBatches(batches: readonly Uint8Array[], position: FetchPosition): Uint8Array[] {
    const { partition, fetchOffset, version } = position;
    const kept = batches.filter((batch) => !isEmptyBatch(batch));
    const last = batches.at(-1);
    // The next message moves every client past the offsets before it.
    if (last === undefined || !isEmptyBatch(last)) return kept;
    const { baseOffset, offsets, leaderEpoch } = readBatchHeader(last);
    const end = baseOffset + offsets;
    if (version > LAST_VERSION_WITH_HIDDEN_MARKERS || this.hasStoppedInHiddenMarker(position)) {
      return [...kept, markerAt(end - 1, leaderEpoch)];
    }
    // A hidden marker must be the first batch of a response, so it is left to the next fetch.
    if (kept.length > 0) return kept;
    const range = { from: fetchOffset, to: Math.min(end, fetchOffset + MAX_BATCH_OFFSETS) };
    this.hidden.set(partition, range);
    return [hiddenMarker(range, leaderEpoch)];
  }

  /**
   * sarama and kafkajs advance by only one offset if they skip all records of a response. Any other
   * offset within the marker comes from a seek, by a client that may deliver ordinary markers.
   */
  private hasStoppedInHiddenMarker({ partition, fetchOffset }: FetchPosition): boolean {
    const range = this.hidden.get(partition);
    return range !== undefined && fetchOffset === range.from + 1 && fetchOffset < range.to;
  }
}

export function isEmptyBatch(batch: Uint8Array): boolean {
  return batch.length === BATCH_HEADER_BYTES;
}

export function isMarker(batch: Uint8Array): boolean {
  return int16At(batch, field.attributes) === CONTROL_ATTRIBUTES;
}

function markerAt(offset: number, leaderEpoch: number): Uint8Array {
  return controlBatch(ABORT_RECORD, { from: offset, to: offset + 1 }, leaderEpoch);
}

/**
 * Returns a hidden marker, which is a control batch that covers `range` while its record has the
 * offset before the range. Every client skips a record before the offset that it has requested, and
 * most then continue at the end of the batch, as they must after compaction.
 */
function hiddenMarker(range: OffsetRange, leaderEpoch: number): Uint8Array {
  const record = ABORT_RECORD.with(OFFSET_DELTA_POSITION, ZIGZAG_MINUS_ONE);
  return controlBatch(record, range, leaderEpoch);
}

function controlBatch(
  record: Uint8Array,
  { from, to }: OffsetRange,
  leaderEpoch: number,
): Uint8Array {
  const batch = new Uint8Array(BATCH_HEADER_BYTES + record.length);
  batch.set(record, BATCH_HEADER_BYTES);
  writeBatchHeader(batch, {
    compression: "none",
    count: 1,
    baseTimestampMs: -1,
    maxTimestampMs: -1,
    producerId: NO_PRODUCER,
    producerEpoch: -1,
    baseSequence: -1,
  }, to - from);
  const view = viewOf(batch);
  view.setInt16(field.attributes, CONTROL_ATTRIBUTES);
  view.setUint32(field.crc, crc32c(batch, CRC_START));
  patchBaseOffset(batch, from, leaderEpoch);
  return batch;
}
