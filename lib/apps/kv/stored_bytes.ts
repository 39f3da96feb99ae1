/**
 * PURE. This module defines how keys and values are represented in memory. A key consists of
 * arbitrary bytes and is held as a string with one character per byte, so that strings sort like
 * the bytes. Short values use the same form, because a small string costs a fraction of a small
 * buffer.
 */

import { allocateTemporary, charactersOf } from "../../base/encoding/bytes.ts";

/** The longest value that is held as a string. */
const SHORT_VALUE_BYTES = 1024;
/** Up to this many bytes are copied faster by a loop than by `TextEncoder`. */
const FEW_BYTES = 48;

const encoder = new TextEncoder();

export type StoredBytes = string | Uint8Array;

/** Converts key bytes to the in-memory form. */
export const keyOf = charactersOf;

/**
 * Copies a value for storage. The argument is a view of a larger buffer, which must not be kept
 * alive.
 */
export function toStored(value: Uint8Array): StoredBytes {
  return value.length > SHORT_VALUE_BYTES ? value.slice() : charactersOf(value);
}

/** Returns the bytes of a stored key or value, for short-lived use. */
export function bytesOf(stored: StoredBytes): Uint8Array {
  if (typeof stored !== "string") return stored;
  const bytes = allocateTemporary(stored.length);
  // ASCII text is identical in UTF-8, and any other text would not fit into the buffer.
  if (stored.length > FEW_BYTES && encoder.encodeInto(stored, bytes).read === stored.length) {
    return bytes;
  }
  for (let at = 0; at < stored.length; at += 1) bytes[at] = stored.charCodeAt(at);
  return bytes;
}

/** Returns one byte of a stored key or value. */
export function byteAt(stored: StoredBytes, at: number): number {
  return typeof stored === "string" ? stored.charCodeAt(at) : stored[at];
}
