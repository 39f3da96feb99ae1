/** PURE. This module reduces a stored batch to the records at some offsets. */

import {
  BATCH_HEADER_BYTES,
  type BatchHeader,
  patchBaseOffset,
  readBatchHeader,
  writeBatchHeader,
} from "./batch_header.ts";
import { openRecords } from "./batch_reader.ts";
import type { VarintReader } from "./varint.ts";

/** The offsets from `from` up to but excluding `to`. */
export interface OffsetRange {
  readonly from: number;
  readonly to: number;
}

/**
 * Returns an uncompressed batch with the records that lie in `ranges`, which must be sorted, or
 * null if there are none. The result is `batch` itself if that qualifies, and otherwise a copy.
 */
export function selectRecords(
  batch: Uint8Array,
  ranges: readonly OffsetRange[],
): Uint8Array | null {
  const header = readBatchHeader(batch);
  const { baseOffset, offsets, compression } = header;
  if (header.count === 0 || ranges.length === 0) return null;
  const isWhole = ranges[0].from <= baseOffset && ranges[0].to >= baseOffset + offsets;
  if (isWhole && compression === "none") return batch;
  const reader = openRecords(batch, header);
  const { parts, count } = findRecords(reader, header, ranges);
  if (count === 0) return null;
  const selected = new Uint8Array(
    parts.reduce((sum, { start, end }) => sum + end - start, BATCH_HEADER_BYTES),
  );
  let at = BATCH_HEADER_BYTES;
  for (const { start, end } of parts) {
    selected.set(reader.bytes.subarray(start, end), at);
    at += end - start;
  }
  writeBatchHeader(selected, { ...header, compression: "none", count }, offsets);
  patchBaseOffset(selected, baseOffset, header.leaderEpoch);
  return selected;
}

/** Returns the positions of the selected records. It skips the others without decoding them. */
function findRecords(reader: VarintReader, header: BatchHeader, ranges: readonly OffsetRange[]) {
  const parts: { readonly start: number; end: number }[] = [];
  const hasGaps = header.count < header.offsets;
  let count = 0;
  for (let index = 0, at = 0; index < header.count; index += 1) {
    const start = reader.at;
    const body = reader.skip(reader.varint());
    const end = reader.at;
    const offset = header.baseOffset + (hasGaps ? offsetDeltaAt(reader, body) : index);
    reader.at = end;
    while (at < ranges.length && ranges[at].to <= offset) at += 1;
    if (at === ranges.length) break;
    if (offset < ranges[at].from) continue;
    const last = parts.at(-1);
    if (last?.end === start) last.end = end;
    else parts.push({ start, end });
    count += 1;
  }
  return { parts, count };
}

/** A record's body begins with its attributes, its timestamp delta and its offset delta. */
function offsetDeltaAt(reader: VarintReader, body: number): number {
  reader.at = body + 1;
  reader.varlong();
  return reader.varint();
}
