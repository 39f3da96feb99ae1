/** This module parses and prints keys and values, either as text or in base64. */

import { displayText, equalBytes, utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";

export function bytesFrom(text: string, base64: boolean): Uint8Array {
  if (!base64) return utf8(text);
  try {
    return Uint8Array.fromBase64(text);
  } catch {
    throw new TrilogError("invalid_argument", `Cannot read ${visible(text)}: it is not base64`);
  }
}

/** Returns a key in quotes, for messages. */
export function keyText(key: Uint8Array): string {
  return visible(displayText(key));
}

/**
 * Formats bytes for a line of output. They are quoted and escaped unless they are text without
 * control characters.
 */
export function lineText(bytes: Uint8Array, base64: boolean): string {
  if (base64) return bytes.toBase64();
  const text = displayText(bytes);
  const plain = equalBytes(utf8(text), bytes) && !/[\p{Cc}\p{Zl}\p{Zp}]/u.test(text);
  return plain ? text : visible(text);
}

/** Formats bytes as one word of a line, in quotes if they contain whitespace or quotes. */
export function wordText(bytes: Uint8Array, base64: boolean): string {
  const text = lineText(bytes, base64);
  const isQuoted = text !== displayText(bytes);
  return /[\s"]/.test(text) && !isQuoted ? JSON.stringify(text) : text;
}

/**
 * Returns a JSON field `name` with the bytes as text. Invalid UTF-8 is written in base64 as
 * `nameBase64`.
 */
export function bytesJson(
  name: string,
  bytes: Uint8Array,
  base64: boolean,
): Record<string, string> {
  if (base64) return { [name]: bytes.toBase64() };
  const text = displayText(bytes);
  return equalBytes(utf8(text), bytes) ? { [name]: text } : { [`${name}Base64`]: bytes.toBase64() };
}
