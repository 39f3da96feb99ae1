/**
 * PURE. This module escapes group names. Kafka allows any name, but trilog stores only names of
 * letters, digits, dots, dashes and underscores. Any other name is stored with a prefix, and each
 * byte that is not a letter, digit, dot or dash is written as `_` and two hexadecimal digits. If that
 * is too long, as it soon is in other alphabets than the Latin one, the name is stored in base64url.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import { isValidName } from "../../base/limits.ts";

const PREFIX = ".._";
/** No escaped name starts like this, because hexadecimal digits follow each of its underscores. */
const BASE64_PREFIX = `${PREFIX}__`;
const BASE64 = { alphabet: "base64url", omitPadding: true } as const;

/** Returns the name under which a group is stored, or null if the name is empty or too long. */
export function storedGroupName(name: string): string | null {
  if (isValidName(name) && !name.startsWith(PREFIX)) return name;
  const escaped = [...utf8(name)].map((byte) => {
    const character = String.fromCharCode(byte);
    return /[A-Za-z0-9.-]/.test(character) ? character : `_${hex(byte)}`;
  });
  const forms = [PREFIX + escaped.join(""), BASE64_PREFIX + utf8(name).toBase64(BASE64)];
  return name === "" ? null : forms.find(isValidName) ?? null;
}

/**
 * The stored name of Kafka's empty group id. As in Kafka, that group can have offsets, but no
 * members. No other id is stored under this name.
 */
export const EMPTY_ID_GROUP = PREFIX;

/** Like {@link storedGroupName}, for the requests in which Kafka accepts the empty group id. */
export function storedOffsetsGroupName(name: string): string | null {
  return name === "" ? EMPTY_ID_GROUP : storedGroupName(name);
}

/** Returns the name that clients see for a stored group name. */
export function displayGroupName(stored: string): string {
  if (!stored.startsWith(PREFIX)) return stored;
  try {
    const name = stored.startsWith(BASE64_PREFIX)
      ? new TextDecoder().decode(Uint8Array.fromBase64(stored.slice(BASE64_PREFIX.length), BASE64))
      : decodeURIComponent(stored.slice(PREFIX.length).replaceAll("_", "%"));
    return storedGroupName(name) === stored ? name : stored;
  } catch {
    // The name is not an escaped one. A client created the group under exactly this name.
    return stored;
  }
}

function hex(byte: number): string {
  return byte.toString(16).toUpperCase().padStart(2, "0");
}
