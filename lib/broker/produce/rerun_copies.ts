/**
 * This module turns the reruns in a batch into copies (see `../../protocol/access/rerun_permission.ts`). It
 * replaces the name of one header by another of the same length, so no size limit can be exceeded.
 */

import { concatBytes, shortUtf8 } from "../../base/encoding/bytes.ts";
import type { Principal } from "../../consensus/net/handshake/credentials.ts";
import { addsOnlyCopies } from "../../protocol/access/rerun_permission.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  readBatchHeader,
  writeBatchHeader,
} from "../../protocol/batch/batch_header.ts";
import {
  headersOf,
  openRecords,
  recordsAsStored,
  type StoredRecord,
  storedRecordsOf,
  validateBatch,
} from "../../protocol/batch/batch_reader.ts";
import { compress, compressInParts } from "../../protocol/batch/compression.ts";
import { decompressedRecords, RECORDS_PER_STEP } from "../../protocol/batch/large_validation.ts";
import { LARGEST_LIMITS, STANDARD_LIMITS } from "../../protocol/batch/size_limits.ts";
import { VarintReader } from "../../protocol/batch/varint.ts";
import { headersOfCopy, isRerunMessage } from "../../protocol/jobs/reruns.ts";
import type { ServedPartition } from "../served_partition.ts";

/** Returns null if the sender may add reruns. */
export function rerunCopierFor(
  { producerOwners: { access }, topic }: ServedPartition,
  sender: Principal | null,
): RerunCopier | null {
  return access !== null && addsOnlyCopies(access, sender, topic) ? new RerunCopier(topic) : null;
}

export class RerunCopier {
  constructor(private readonly topic: string) {}

  isRerun(record: StoredRecord): boolean {
    return isRerunMessage(headersOf(record), this.topic);
  }

  /**
   * Returns the batch to store, which is `batch` itself if it has no rerun. Throws if it has one and
   * is invalid or large, because a new checksum would hide damage.
   */
  convert(batch: Uint8Array): Uint8Array {
    // The batch may not be validated yet, and a few hundred bytes can inflate to many megabytes.
    const stored = recordsAsStored(batch, STANDARD_LIMITS);
    if (!stored.some((record) => this.isRerun(record))) return batch;
    const header = validateBatch(batch);
    const { bytes, at, end } = openRecords(batch, header);
    const draft = new DraftBatch(header, bytes.subarray(at, end));
    for (const record of draft.records()) this.rename(record);
    return draft.finish(compress(header.compression, draft.recordBytes));
  }

  /** Converts a validated large batch. `yieldNow` resolves in a later turn of the event loop. */
  async convertLarge(batch: Uint8Array, yieldNow: () => Promise<void>): Promise<Uint8Array> {
    const header = readBatchHeader(batch);
    const draft = new DraftBatch(header, await decompressedRecords(batch, header, yieldNow));
    let position = 0;
    for (const record of draft.records()) {
      if (position++ % RECORDS_PER_STEP === 0) await yieldNow();
      this.rename(record);
    }
    await yieldNow();
    return draft.finish(await compressInParts(header.compression, draft.recordBytes, yieldNow));
  }

  /** Writes only the names that change, because decoding loses a name that is not valid UTF-8. */
  private rename(record: StoredRecord): void {
    const given = headersOf(record);
    const copied = headersOfCopy(given, this.topic);
    if (copied === given) return;
    const reader = new VarintReader(record.headers, 0, record.headers.length);
    const count = reader.varint();
    for (let at = 0; at < count; at += 1) {
      const nameAt = reader.skip(reader.varint());
      if (copied[at].key !== given[at].key) record.headers.set(shortUtf8(copied[at].key), nameAt);
      reader.skip(Math.max(0, reader.varint()));
    }
  }
}

/** An uncompressed copy of a batch, whose records may be changed in place until it is finished. */
class DraftBatch {
  readonly recordBytes: Uint8Array;
  private readonly plain: Uint8Array;

  constructor(private readonly header: BatchHeader, recordBytes: Uint8Array) {
    this.plain = withRoomForHeader(recordBytes);
    this.recordBytes = this.plain.subarray(BATCH_HEADER_BYTES);
  }

  records(): Iterable<StoredRecord> {
    return storedRecordsOf(this.header, this.recordBytes, LARGEST_LIMITS);
  }

  /** Returns the batch, which stays uncompressed unless `compressed` is smaller than its records. */
  finish(compressed: Uint8Array): Uint8Array {
    const { header } = this;
    const isSmaller = compressed.length < this.recordBytes.length;
    const batch = isSmaller ? withRoomForHeader(compressed) : this.plain;
    writeBatchHeader(batch, isSmaller ? header : { ...header, compression: "none" });
    return batch;
  }
}

function withRoomForHeader(recordBytes: Uint8Array): Uint8Array {
  return concatBytes([new Uint8Array(BATCH_HEADER_BYTES), recordBytes]);
}
