/** A coordinator reads large values for workers, timelines and backups, one piece at a time. */

import { concatBytes, equalBytes } from "../../../base/encoding/bytes.ts";
import type { OffsetRange } from "../../../protocol/batch/record_selection.ts";
import {
  MAX_VALUE_PIECE_BYTES,
  VALUE_CHUNK_BYTES,
  type ValueReference,
} from "../../../protocol/jobs/large_values.ts";
import { MAX_FETCHED_RANGES } from "../../../protocol/topics/partitions.ts";
import { type ChunkLocation, locationsOf } from "./chunks.ts";
import type { ValueTransport } from "./value_transport.ts";

/**
 * Returns a piece of the concatenation of some values, which begins at the position `from` of the
 * first one. It has about `maxBytes` or less, and is empty only if its first chunk is gone.
 */
export async function readPiece(
  transport: Pick<ValueTransport, "read">,
  references: readonly ValueReference[],
  from: number,
  maxBytes: number,
): Promise<Uint8Array> {
  const locations = chunksToRead(references, from, Math.min(maxBytes, MAX_VALUE_PIECE_BYTES));
  if (locations.length === 0) return new Uint8Array();
  const records = await transport.read(rangesOf(locations));
  const parts: Uint8Array[] = [];
  for (const [at, { offset, key, bytes }] of locations.entries()) {
    const record = records.at(at);
    if (record?.offset !== offset || record.value?.length !== bytes) break;
    if (record.key === null || !equalBytes(record.key, key)) break;
    parts.push(record.value);
  }
  return concatBytes(parts).subarray(from % VALUE_CHUNK_BYTES);
}

/** The list ends where the offsets stop rising, because a fetch returns its chunks in their order. */
function chunksToRead(
  references: readonly ValueReference[],
  from: number,
  maxBytes: number,
): ChunkLocation[] {
  const locations: ChunkLocation[] = [];
  let bytes = 0;
  for (const [at, reference] of references.entries()) {
    for (const location of locationsOf(reference, at === 0 ? from : 0)) {
      const follows = location.offset !== null &&
        location.offset > (locations.at(-1)?.offset ?? -1);
      bytes += location.bytes;
      const isFull = locations.length >= MAX_FETCHED_RANGES ||
        (locations.length > 0 && bytes > maxBytes);
      if (!follows || isFull) return locations;
      locations.push(location);
    }
  }
  return locations;
}

function rangesOf(locations: readonly ChunkLocation[]): OffsetRange[] {
  const ranges: { from: number; to: number }[] = [];
  for (const { offset } of locations) {
    const last = ranges.at(-1);
    if (last?.to === offset) last.to += 1;
    else ranges.push({ from: offset!, to: offset! + 1 });
  }
  return ranges;
}
