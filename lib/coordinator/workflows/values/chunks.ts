/**
 * PURE. A large value is stored as consecutive chunks, each of which is one message of a value
 * partition. The key of a message names its value and its position, so an offset that has been reused
 * after a loss of data never yields the chunk of another value.
 */

import { utf8 } from "../../../base/encoding/bytes.ts";
import { VALUE_CHUNK_BYTES, type ValueReference } from "../../../protocol/jobs/large_values.ts";

export interface Chunk {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** Where a chunk is stored, and what it must look like. */
export interface ChunkLocation {
  /** It is null if the reference lacks the chunk, as after a restore from a backup that lacked it. */
  readonly offset: number | null;
  readonly key: Uint8Array;
  readonly bytes: number;
}

function keyOf(id: string, position: number): Uint8Array {
  return utf8(`${id}/${position}`);
}

/** Divides the piece of a value that begins at `from`, which must be the start of a chunk. */
export function chunksOf(id: string, from: number, piece: Uint8Array): Chunk[] {
  return Array.from({ length: Math.ceil(piece.length / VALUE_CHUNK_BYTES) }, (_, index) => {
    const at = index * VALUE_CHUNK_BYTES;
    return { key: keyOf(id, from + at), value: piece.subarray(at, at + VALUE_CHUNK_BYTES) };
  });
}

/** Returns the bounds of a reference that has been extended by `count` chunks at `baseOffset`. */
export function withChunks(bounds: readonly number[], baseOffset: number, count: number): number[] {
  const kept = bounds.at(-1) === baseOffset ? bounds.slice(0, -1) : [...bounds, baseOffset];
  return [...kept, baseOffset + count];
}

/** Yields the chunks of a value, beginning with the one that contains the position `from`. */
export function* locationsOf(
  { id, bytes, bounds }: ValueReference,
  from: number,
): Generator<ChunkLocation, void, void> {
  const offsets: number[] = [];
  for (let at = 0; at < bounds.length; at += 2) {
    for (let offset = bounds[at]; offset < bounds[at + 1]; offset += 1) offsets.push(offset);
  }
  for (
    let index = Math.floor(from / VALUE_CHUNK_BYTES);
    index * VALUE_CHUNK_BYTES < bytes;
    index += 1
  ) {
    const position = index * VALUE_CHUNK_BYTES;
    yield {
      offset: offsets[index] ?? null,
      key: keyOf(id, position),
      bytes: Math.min(VALUE_CHUNK_BYTES, bytes - position),
    };
  }
}
