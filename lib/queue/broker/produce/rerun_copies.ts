/**
 * This module turns the reruns in a batch into copies (see `../../access/rerun_permission.ts`). It
 * replaces the name of one header by another of the same length, so no size limit can be exceeded.
 */

import { concatBytes, displayText, utf8 } from "../../../base/encoding/bytes.ts";
import type { Principal } from "../../../consensus/net/credentials.ts";
import { addsOnlyCopies } from "../../access/rerun_permission.ts";
import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  readBatchHeader,
  writeBatchHeader,
} from "../../batch/batch_header.ts";
import {
  headersOf,
  openRecords,
  recordsAsStored,
  type StoredRecord,
  validateBatch,
} from "../../batch/batch_reader.ts";
import { compress, type Compression } from "../../batch/compression.ts";
import { compressLarge } from "../../batch/large_compression.ts";
import { decompressedRecords, RECORDS_PER_STEP } from "../../batch/large_validation.ts";
import { STANDARD_LIMITS } from "../../batch/size_limits.ts";
import { VarintReader } from "../../batch/varint.ts";
import { COPY_GROUP_HEADER, ONLY_GROUP_HEADER } from "../../protocol/jobs/only_group.ts";
import { isRerunMessage } from "../../protocol/jobs/reruns.ts";
import type { ServedPartition } from "../served_partition.ts";

const COPY_GROUP_NAME = utf8(COPY_GROUP_HEADER);

/** Returns null if the sender may add reruns. */
export function rerunCopierFor(
  { producerOwners: { access }, topic, largeBatches }: ServedPartition,
  sender: Principal | null,
): RerunCopier | null {
  const level = largeBatches.host?.clusterLevel() ?? null;
  return access !== null && addsOnlyCopies(access, sender, topic, level)
    ? new RerunCopier(topic)
    : null;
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
    const plain = batchWith(header, "none", bytes.subarray(at, end));
    for (const record of recordsAsStored(plain)) this.rename(record);
    writeBatchHeader(plain, { ...header, compression: "none" });
    if (header.compression === "none") return plain;
    const records = compress(header.compression, plain.subarray(BATCH_HEADER_BYTES));
    const compressed = batchWith(header, header.compression, records);
    return compressed.length < plain.length ? compressed : plain;
  }

  /** Converts a validated large batch. `yieldNow` resolves in a later turn of the event loop. */
  async convertLarge(batch: Uint8Array, yieldNow: () => Promise<void>): Promise<Uint8Array> {
    const header = readBatchHeader(batch);
    const plain = batchWith(header, "none", await decompressedRecords(batch, header, yieldNow));
    let position = 0;
    for (const record of recordsAsStored(plain)) {
      if (position++ % RECORDS_PER_STEP === 0) await yieldNow();
      this.rename(record);
    }
    writeBatchHeader(plain, { ...header, compression: "none" });
    if (header.compression === "none") return plain;
    return await compressLarge(plain, header.compression, yieldNow);
  }

  /** Changes a record in place if it is a rerun. */
  private rename(record: StoredRecord): void {
    if (!this.isRerun(record)) return;
    const { headers } = record;
    const reader = new VarintReader(headers, 0, headers.length);
    for (let left = reader.varint(); left > 0; left -= 1) {
      const name = headers.subarray(reader.skip(reader.varint()), reader.at);
      if (displayText(name) === ONLY_GROUP_HEADER) name.set(COPY_GROUP_NAME);
      reader.skip(Math.max(0, reader.varint()));
    }
  }
}

function batchWith(header: BatchHeader, compression: Compression, records: Uint8Array): Uint8Array {
  const batch = concatBytes([new Uint8Array(BATCH_HEADER_BYTES), records]);
  writeBatchHeader(batch, { ...header, compression });
  return batch;
}
