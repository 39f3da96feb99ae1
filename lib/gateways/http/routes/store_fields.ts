/** This module converts the entries and changes of the key-value store to JSON fields. */

import { concatBytes, displayText, textOf } from "../../../base/encoding/bytes.ts";
import type { KvChange, KvEntry } from "../../../client/store/kv_types.ts";
import type { JsonFields } from "../message.ts";
import { invalidParameter } from "../schema/schema.ts";

const CURSOR_ENCODING = { alphabet: "base64url", omitPadding: true } as const;

export function entryFields({ keyBytes, value, revision, expiresAtMs }: KvEntry): JsonFields {
  return {
    ...keyFields(keyBytes),
    ...valueFields(value),
    revision,
    expires_at: expiryText(expiresAtMs),
  };
}

export function changeFields({ type, keyBytes, value, revision }: KvChange): JsonFields {
  return { type, ...keyFields(keyBytes), ...value && valueFields(value), revision };
}

export function expiryText(expiresAtMs: number | null): string | null {
  return expiresAtMs === null ? null : new Date(expiresAtMs).toISOString();
}

export function keyFields(bytes: Uint8Array): JsonFields {
  const key = exactText(bytes);
  return key === null ? { key: displayText(bytes), key_base64: bytes.toBase64() } : { key };
}

/** A binary value has no text, because a client that wrote the text back would corrupt the value. */
function valueFields(bytes: Uint8Array): JsonFields {
  const value = exactText(bytes);
  return value === null ? { value_base64: bytes.toBase64() } : { value };
}

function exactText(bytes: Uint8Array): string | null {
  try {
    return textOf(bytes);
  } catch {
    return null;
  }
}

/**
 * Returns the cursor for the page after `key`. It is not the key itself, because a query string
 * cannot carry a binary key. It omits the prefix, so that both fit into the request line.
 */
export function cursorAfter(key: Uint8Array, prefix: Uint8Array): string {
  return `~${key.subarray(prefix.length).toBase64(CURSOR_ENCODING)}`;
}

/** Returns the key from which {@link cursorAfter} made a cursor. */
export function keyOfCursor(cursor: string, prefix: Uint8Array): Uint8Array {
  try {
    return concatBytes([prefix, Uint8Array.fromBase64(cursor.slice(1), CURSOR_ENCODING)]);
  } catch {
    throw invalidParameter("after", "it must be the value of next from the previous page");
  }
}
