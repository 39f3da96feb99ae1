/**
 * PURE. This module escapes group names. Kafka allows any name, but trilog stores only names of
 * letters, digits, dots, dashes and underscores. Any other name is stored with a prefix, and each
 * byte that is not a letter, digit, dot or dash is written as `_` and two hexadecimal digits.
 */

import { utf8 } from "../../base/bytes.ts";
import { isValidName } from "../../base/limits.ts";

const PREFIX = ".._";

/** Returns the name under which a group is stored, or null if the name is empty or too long. */
export function storedGroupName(name: string): string | null {
  if (isValidName(name) && !name.startsWith(PREFIX)) return name;
  const escaped = [...utf8(name)].map((byte) => {
    const character = String.fromCharCode(byte);
    return /[A-Za-z0-9.-]/.test(character) ? character : `_${hex(byte)}`;
  });
  const stored = PREFIX + escaped.join("");
  return name !== "" && isValidName(stored) ? stored : null;
}

/** Returns the name that clients see for a stored group name. */
export function displayGroupName(stored: string): string {
  if (!stored.startsWith(PREFIX)) return stored;
  const encoded = stored.slice(PREFIX.length).replaceAll("_", "%");
  try {
    const name = decodeURIComponent(encoded);
    return storedGroupName(name) === stored ? name : stored;
  } catch {
    // The name is not an escaped one. A client created the group under exactly this name.
    return stored;
  }
}

function hex(byte: number): string {
  return byte.toString(16).toUpperCase().padStart(2, "0");
}
