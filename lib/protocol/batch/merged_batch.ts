/**
 * This module separates a batch into which a client has merged the messages of several requests. A
 * leader does that if the messages need outcomes of their own.
 */

import { TrilogError } from "../../base/errors.ts";
import { BATCH_HEADER_BYTES, readBatchHeader } from "./batch_header.ts";
import { recordsAsStored, requireIntact } from "./batch_reader.ts";
import { BatchBuilder, RECORD_OVERHEAD_BYTES } from "./batch_writer.ts";
import { STANDARD_LIMITS } from "./size_limits.ts";

/** The lists have one item for each message. Without ids, all but the first are empty. */
export interface MergedRequests {
  readonly producerIds: readonly number[];
  readonly idHashes: Uint8Array;
  readonly dueAtMs: readonly number[];
  readonly uniqueForMs: readonly number[];
}

/** A message in a batch of its own. Its `idHash` is empty if it has no id. */
export interface SeparateRequest {
  readonly batch: Uint8Array;
  readonly idHash: Uint8Array;
  readonly dueAtMs: number;
  readonly uniqueForMs: number;
}

/** Returns the request with its first message in the main fields, and the others as `following`. */
export function separated<Request extends { batch: Uint8Array; merged: MergedRequests | null }>(
  request: Request,
): Request & SeparateRequest & { following: SeparateRequest[] } {
  const [first, ...following] = separateRequests(request.batch, request.merged!);
  return { ...request, ...first, following, merged: null };
}

function separateRequests(batch: Uint8Array, merged: MergedRequests): SeparateRequest[] {
  const { producerIds, idHashes, dueAtMs, uniqueForMs } = merged;
  const header = readBatchHeader(batch);
  // The new batches get checksums of their own, which would hide a damaged message.
  requireIntact(batch, header, STANDARD_LIMITS);
  if (header.compression !== "none" || header.count !== producerIds.length) {
    const reason = "merged messages must be uncompressed, and each must have one producer id";
    throw new TrilogError("invalid_batch", `Cannot append batch: ${reason}`);
  }
  const hashBytes = idHashes.length / header.count;
  const buffer = new Uint8Array(
    batch.length + header.count * (BATCH_HEADER_BYTES + RECORD_OVERHEAD_BYTES),
  );
  let end = 0;
  return Array.from(recordsAsStored(batch), ({ key, value, timestampMs, headers }, at) => {
    const builder = new BatchBuilder(buffer.subarray(end));
    builder.add(key, value, timestampMs, headers);
    end += builder.sizeBytes;
    return {
      batch: builder.finish({ producerId: producerIds[at], producerEpoch: 0, baseSequence: 0 }),
      idHash: idHashes.subarray(at * hashBytes, (at + 1) * hashBytes),
      dueAtMs: dueAtMs[at] ?? 0,
      uniqueForMs: uniqueForMs[at] ?? 0,
    };
  });
}
