/**
 * PURE. Keys and values as the state keeps them. A key is bytes of any kind; here it is a string with
 * one character for each byte, so that strings compare as the bytes do. A short value has the same
 * form, since a small string costs a fraction of a small buffer, which the runtime has to manage.
 */

import { charactersOf, newBytesBriefly } from "../../base/bytes.ts";

/** Longest value that is kept as a string. */
const SHORT_VALUE_BYTES = 1024;
/** So many bytes are copied faster by a loop than by the runtime's encoder. */
const FEW_BYTES = 48;

const encoder = new TextEncoder();

export type Kept = string | Uint8Array;

/** The key of these bytes within the state. */
export const keyOf = charactersOf;

/** A copy of a value: it is a view into a larger buffer, which must not be kept alive. */
export function keep(value: Uint8Array): Kept {
  return value.length > SHORT_VALUE_BYTES ? value.slice() : charactersOf(value);
}

/** The bytes of a key or value of the state, for callers that soon drop them. */
export function bytesOf(kept: Kept): Uint8Array {
  if (typeof kept !== "string") return kept;
  const bytes = newBytesBriefly(kept.length);
  // ASCII is its own UTF-8, and nothing else fits.
  if (kept.length > FEW_BYTES && encoder.encodeInto(kept, bytes).read === kept.length) return bytes;
  for (let at = 0; at < kept.length; at += 1) bytes[at] = kept.charCodeAt(at);
  return bytes;
}

/** One of those bytes. */
export function byteAt(kept: Kept, at: number): number {
  return typeof kept === "string" ? kept.charCodeAt(at) : kept[at];
}
