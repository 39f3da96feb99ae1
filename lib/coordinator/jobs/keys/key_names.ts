/** PURE. This module converts between the keys of messages and the strings by which maps find them. */

import { charactersOf } from "../../../base/encoding/bytes.ts";

/** A string with one character for each byte of a key, or null for the jobs without a key. */
export type KeyName = string | null;

export function keyNameOf(key: Uint8Array | null): KeyName {
  return key === null ? null : charactersOf(key);
}

export function keyOfName(name: KeyName): Uint8Array | null {
  return name === null ? null : Uint8Array.from(name, (character) => character.charCodeAt(0));
}
