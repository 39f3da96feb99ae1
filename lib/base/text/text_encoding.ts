/**
 * PURE. This module decodes text from files, pipes and requests of any operating system. It removes
 * the byte order mark that Windows programs put before text, and converts the UTF-16 that Windows
 * PowerShell writes with `>`. It refuses UTF-16 without that mark and code pages such as Latin-1, with
 * an error that names the encoding. If they were read as UTF-8, different letters would become the
 * same character.
 */

import { concatBytes, EMPTY_BYTES, textOf, utf8 } from "../encoding/bytes.ts";
import { type ErrorCode, TrilogError } from "../errors.ts";

const UTF8_BOM = [0xef, 0xbb, 0xbf];
const UTF16_BOMS = [[0xff, 0xfe], [0xfe, 0xff]];
/** It begins like the first mark of UTF-16. */
const UTF32_BOM = [0xff, 0xfe, 0, 0];
const NEWLINE = 10;
const CTRL_Z = 26;

/** A conversion hint for Western European text, the most likely case. */
const CONVERSION = "from Latin-1: iconv -f WINDOWS-1252 -t UTF-8";

/**
 * Returns the text of a whole file without its byte order mark. Throws an error with `code` if it
 * is neither UTF-8 nor marked as UTF-16. `name` identifies the file in the message.
 */
export function fileText(bytes: Uint8Array, name: string, code: ErrorCode): string {
  const decode = utf16Decoder(bytes, name, code);
  if (decode !== null) return decode(bytes) + decode();
  if (isUtf16(bytes)) throw unmarkedUtf16Error(name, code);
  const content = withoutBom(bytes);
  try {
    return textOf(content);
  } catch (thrown) {
    const reason = `line ${firstInvalidLine(content)} is not UTF-8 (${CONVERSION})`;
    throw new TrilogError(code, `Cannot read ${name}: ${reason}`, { cause: thrown });
  }
}

/**
 * Replaces CR with LF if all lines of the text end with CR alone. Other text is returned unchanged.
 */
export function withNewlines(text: string): string {
  return text.endsWith("\r") && !text.includes("\n") ? text.replaceAll("\r", "\n") : text;
}

/** Whether text is UTF-16, judging by its byte order mark or else by its first characters. */
export function isUtf16(bytes: Uint8Array): boolean {
  if (UTF16_BOMS.some((mark) => beginsWith(bytes, mark))) return true;
  const [a, b, c, d] = bytes;
  return (a > 0 && b === 0 && c > 0 && d === 0) || (a === 0 && b > 0 && c === 0 && d > 0);
}

/**
 * Yields the chunks of a text as UTF-8 without a byte order mark. Throws `malformed` for invalid
 * UTF-16. A chunk is held back only if it could be the start of a byte order mark.
 */
export async function* textChunks(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  let prefix: Uint8Array | null = EMPTY_BYTES;
  let decode: Utf16Decoder | null = null;
  for await (const chunk of input) {
    if (prefix === null) {
      yield decode === null ? chunk : utf8(decode(chunk));
      continue;
    }
    prefix = prefix.length === 0 ? chunk : concatBytes([prefix, chunk]);
    if (isBomPrefix(prefix)) continue;
    decode = utf16Decoder(prefix, "standard input", "malformed");
    yield decode === null ? withoutBom(prefix) : utf8(decode(prefix));
    prefix = null;
  }
  decode?.();
  if (prefix !== null && prefix.length > 0) yield prefix;
}

/**
 * Works like {@link textChunks}, but refuses UTF-16 without a mark, and also removes what joining files
 * leaves behind: a byte order mark at the start of any line, and the Ctrl-Z with which `copy A+B` of
 * cmd.exe ends its result. A complete line is never held back.
 */
export async function* joinedTextChunks(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  /** The bytes whose meaning depends on the next chunk. */
  let held: Uint8Array = EMPTY_BYTES;
  let [isFirst, isAtLineStart] = [true, true];
  for await (const chunk of textChunks(input)) {
    if (isFirst && isUtf16(chunk)) throw unmarkedUtf16Error("standard input", "malformed");
    isFirst = false;
    const bytes = held.length === 0 ? chunk : concatBytes([held, chunk]);
    let [start, end] = [0, bytes.length - (bytes.at(-1) === CTRL_Z ? 1 : 0)];
    for (let at = bytes.indexOf(UTF8_BOM[0]); at >= 0; at = bytes.indexOf(UTF8_BOM[0], at + 1)) {
      if (at === start ? !isAtLineStart : bytes[at - 1] !== NEWLINE) continue;
      if (isBomPrefix(bytes.subarray(at))) end = at;
      else if (hasBom(bytes.subarray(at))) {
        yield bytes.subarray(start, at);
        [start, isAtLineStart] = [at + UTF8_BOM.length, true];
      }
    }
    if (end > start) isAtLineStart = bytes[end - 1] === NEWLINE;
    held = bytes.subarray(end);
    yield bytes.subarray(start, end);
  }
  if (held.length > 0 && held[0] !== CTRL_Z) yield held;
}

/** Whether text begins with the byte order mark of UTF-8 or UTF-16. */
export function hasBom(bytes: Uint8Array): boolean {
  return [UTF8_BOM, ...UTF16_BOMS].some((mark) => beginsWith(bytes, mark));
}

function withoutBom(bytes: Uint8Array): Uint8Array {
  return beginsWith(bytes, UTF8_BOM) ? bytes.subarray(UTF8_BOM.length) : bytes;
}

/** Decodes the next chunk of a text. Without a chunk, it checks that the last character is whole. */
type Utf16Decoder = (chunk?: Uint8Array) => string;

/** Returns null unless the text that begins with `start` has a byte order mark of UTF-16. */
function utf16Decoder(start: Uint8Array, name: string, code: ErrorCode): Utf16Decoder | null {
  if (!UTF16_BOMS.some((mark) => beginsWith(start, mark))) return null;
  if (beginsWith(start, UTF32_BOM)) {
    throw new TrilogError(code, `Cannot read ${name}: it is UTF-32. Save it as UTF-8`);
  }
  const decoder = new TextDecoder(start[0] === 0xff ? "utf-16le" : "utf-16be", { fatal: true });
  return (chunk) => {
    try {
      return decoder.decode(chunk, { stream: chunk !== undefined });
    } catch (cause) {
      const reason = "it begins as UTF-16, but has an incomplete character. Save it as UTF-8";
      throw new TrilogError(code, `Cannot read ${name}: ${reason}`, { cause });
    }
  };
}

function unmarkedUtf16Error(name: string, code: ErrorCode): TrilogError {
  const reason = "it is UTF-16 without a byte order mark. Save it as UTF-8";
  return new TrilogError(code, `Cannot read ${name}: ${reason}`);
}

/**
 * Returns the number of the first invalid line, counting from 1. A newline byte is never part of
 * another character, so a binary search can validate each half separately.
 */
function firstInvalidLine(bytes: Uint8Array): number {
  let [start, end] = [0, bytes.length];
  for (;;) {
    const half = (start + end) >> 1;
    const before = bytes.lastIndexOf(NEWLINE, half) + 1;
    const cut = before > start ? before : bytes.indexOf(NEWLINE, half) + 1;
    if (cut <= start || cut >= end) break;
    if (isUtf8(bytes.subarray(start, cut))) start = cut;
    else end = cut;
  }
  return bytes.subarray(0, start).reduce((count, byte) => byte === NEWLINE ? count + 1 : count, 1);
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    textOf(bytes);
    return true;
  } catch {
    return false;
  }
}

function beginsWith(bytes: Uint8Array, mark: readonly number[]): boolean {
  return mark.every((byte, at) => bytes[at] === byte);
}

function isBomPrefix(bytes: Uint8Array): boolean {
  return [UTF8_BOM, ...UTF16_BOMS].some((mark) =>
    bytes.length < mark.length && bytes.every((byte, at) => byte === mark[at])
  );
}
