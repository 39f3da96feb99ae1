/**
 * This module splits compacted batches for clients of the first releases. Those clients treat a
 * batch with gaps in its offsets as corrupt, so each sequence of consecutive messages is sent to
 * them as a separate batch. Clients below feature level 3 cannot read large batches either, so
 * those are split too. Such a client gets an error when it reaches a large message.
 */

import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { COMPACTION_LEVEL, LARGE_BATCHES_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { patchBaseOffset, readBatchHeader } from "../../protocol/batch/batch_header.ts";
import { endOffsetOf, recordsAsStored } from "../../protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../protocol/batch/batch_writer.ts";
import { isLargeMessage } from "../../protocol/batch/size_limits.ts";
import type { FetchRequest, FetchResponse } from "../../protocol/mod.ts";
import type { FetchService, ResponsePath } from "../fetch/fetching.ts";
import type { ServedPartition } from "../served_partition.ts";

/** Serves a fetch, and splits the batches if the client does not accept gaps. */
export async function fetchForClient(
  call: Pick<Call, "caller" | "signal">,
  fetching: Pick<FetchService, "fetch">,
  partition: ServedPartition,
  request: FetchRequest,
  path?: ResponsePath,
): Promise<FetchResponse> {
  for (let { offset } = request;;) {
    const response = await fetching.fetch(
      partition,
      { ...request, offset },
      () => call.signal,
      path,
    );
    const level = levelOf(call.caller);
    if (level >= (response.isLarge ? LARGE_BATCHES_LEVEL : COMPACTION_LEVEL)) return response;
    const batches = response.isLarge
      ? partOfLarge(partition.label, response.batches[0], offset)
      : contiguousBatches(response.batches, offset, request.maxBytes);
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

/**
 * Returns consecutive messages of a large batch from `offset` on, as one batch within the standard
 * limits. Returns no batch if no message is left. Throws if the first message is large.
 */
function partOfLarge(label: string, batch: Uint8Array, offset: number): Uint8Array[] {
  const builder = new BatchBuilder();
  let next = offset;
  for (const { offset: at, key, value, timestampMs, headers } of recordsAsStored(batch)) {
    if (at < offset) continue;
    const recordBytes = (key?.length ?? 0) + (value?.length ?? 0) + headers.length;
    if (builder.count > 0 && (at !== next || !builder.hasCapacityFor(recordBytes))) break;
    if (isLargeMessage(value, recordBytes)) {
      const reason =
        `the message has ${recordBytes} bytes, and this client reads values of up to ` +
        `${limits.messageBytes} bytes. Upgrade the client`;
      throw new TrilogError(
        "message_too_large",
        `Cannot fetch ${label} at offset ${at}: ${reason}`,
      );
    }
    builder.add(key, value, timestampMs, headers);
    next = at + 1;
  }
  if (builder.count === 0) return [];
  const part = builder.finish();
  patchBaseOffset(part, next - builder.count, readBatchHeader(batch).leaderEpoch);
  return [part];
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
