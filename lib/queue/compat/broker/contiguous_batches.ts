/**
 * This module splits compacted batches for clients of the first releases. Those clients treat a
 * batch with gaps in its offsets as corrupt, so each sequence of consecutive messages is sent to
 * them as a separate batch.
 */

import { levelOf } from "../../../base/levels.ts";
import type { Call } from "../../../consensus/net/rpc.ts";
import { patchBaseOffset, readBatchHeader } from "../../batch/batch_header.ts";
import { endOffsetOf, recordsAsStored } from "../../batch/batch_reader.ts";
import { BatchBuilder } from "../../batch/batch_writer.ts";
import type { FetchRequest, FetchResponse } from "../../protocol/mod.ts";
import type { FetchService } from "../../broker/fetching.ts";
import type { ServedPartition } from "../../broker/served_partition.ts";

/** The first feature level at which clients accept batches with gaps. */
const GAPS_SINCE = 2;

/** Serves a fetch, and splits the batches if the client does not accept gaps. */
export async function fetchForClient(
  call: Pick<Call, "caller" | "signal">,
  fetching: Pick<FetchService, "fetch">,
  partition: ServedPartition,
  request: FetchRequest,
): Promise<FetchResponse> {
  for (let { offset } = request;;) {
    const response = await fetching.fetch(partition, { ...request, offset }, () => call.signal);
    if (levelOf(call.caller) >= GAPS_SINCE) return response;
    const batches = contiguousBatches(response.batches, offset, request.maxBytes);
    // If no batch remains, the loop fetches again, because the client would take an empty response
    // for the end of the partition.
    if (batches.length > 0 || response.batches.length === 0) return { ...response, batches };
    offset = endOffsetOf(response.batches[response.batches.length - 1]);
  }
}

/**
 * Returns the messages from `offset` on as batches without gaps. The result is limited to
 * `maxBytes`, except that the first batch is always included.
 */
export function contiguousBatches(
  batches: readonly Uint8Array[],
  offset: number,
  maxBytes: number,
): Uint8Array[] {
  const contiguous: Uint8Array[] = [];
  let bytes = 0;
  for (const batch of batches) {
    const { offsets, count } = readBatchHeader(batch);
    for (const part of offsets === count ? [batch] : splitAtGaps(batch, offset)) {
      if (bytes > 0 && bytes + part.length > maxBytes) return contiguous;
      contiguous.push(part);
      bytes += part.length;
    }
  }
  return contiguous;
}

/** Splits a batch into batches of consecutive messages, starting at `offset`. */
function* splitAtGaps(batch: Uint8Array, offset: number): Generator<Uint8Array, void, undefined> {
  const { leaderEpoch } = readBatchHeader(batch);
  let builder = new BatchBuilder();
  let next = 0;
  const finish = () => {
    const part = builder.finish().slice();
    patchBaseOffset(part, next - builder.count, leaderEpoch);
    return part;
  };
  for (const record of recordsAsStored(batch)) {
    if (record.offset < offset) continue;
    if (builder.count > 0 && record.offset !== next) {
      yield finish();
      builder = new BatchBuilder();
    }
    builder.add(record.key, record.value, record.timestampMs, record.headers);
    next = record.offset + 1;
  }
  if (builder.count > 0) yield finish();
}
