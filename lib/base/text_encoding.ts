/**
 * PURE. Text from files, pipes and requests of any system. Windows programs put a byte order mark
 * before text: it is no part of the first word. Text in UTF-16, which Windows PowerShell writes with
 * `>`, and in a code page such as Latin-1 is refused by name: read as UTF-8, different letters would
 * become the same.
 */

import { concatBytes, EMPTY_BYTES, textOf } from "./bytes.ts";
import { type ErrorCode, TrilogError } from "./errors.ts";

const UTF8_MARK = [0xef, 0xbb, 0xbf];
const UTF16_MARKS = [[0xff, 0xfe], [0xfe, 0xff]];
const NEWLINE = 10;

/** For text of the West; what else there is, its owner knows. */
const CONVERSION = "from Latin-1: iconv -f WINDOWS-1252 -t UTF-8";

/**
 * The text of a whole file without a byte order mark. Throws where it is not UTF-8, with `code`;
 * `name` says in the message what was read.
 */
export function fileText(bytes: Uint8Array, name: string, code: ErrorCode): string {
  if (isUtf16(bytes)) throw utf16(name, code);
  const content = withoutMark(bytes, name, code);
  try {
    return textOf(content);
  } catch (thrown) {
    const state = `line ${firstWrongLine(content)} is not UTF-8 (${CONVERSION})`;
    throw new TrilogError(code, `Cannot read ${name}: ${state}`, { cause: thrown });
  }
}

/** A whole text whose lines all end with CR alone, with LF in their place; any other as it is. */
export function withNewlines(text: string): string {
  return text.endsWith("\r") && !text.includes("\n") ? text.replaceAll("\r", "\n") : text;
}

/** Whether text is in UTF-16, by its mark or, without one, by its first letters. */
export function isUtf16(bytes: Uint8Array): boolean {
  if (UTF16_MARKS.some((mark) => beginsWith(bytes, mark))) return true;
  const [a, b, c, d] = bytes;
  return (a > 0 && b === 0 && c > 0 && d === 0) || (a === 0 && b > 0 && c === 0 && d > 0);
}

/**
 * The chunks of a text without the byte order mark before it. Throws `malformed` for UTF-16. Only
 * the beginning of a mark is held back until the next chunk.
 */
export async function* textChunks(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  let begun: Uint8Array | null = EMPTY_BYTES;
  for await (const chunk of input) {
    if (begun === null) {
      yield chunk;
      continue;
    }
    begun = begun.length === 0 ? chunk : concatBytes([begun, chunk]);
    if (mayBecomeMark(begun)) continue;
    yield withoutMark(begun, "standard input", "malformed");
    begun = null;
  }
  if (begun !== null && begun.length > 0) yield begun;
}

/** The chunks as they are; `notice` is called where they begin like text in UTF-16. */
export async function* noticingUtf16(
  input: AsyncIterable<Uint8Array>,
  notice: () => void,
): AsyncGenerator<Uint8Array, void, void> {
  let isFirst = true;
  for await (const chunk of input) {
    if (isFirst && isUtf16(chunk)) notice();
    isFirst = false;
    yield chunk;
  }
}

function withoutMark(bytes: Uint8Array, name: string, code: ErrorCode): Uint8Array {
  if (UTF16_MARKS.some((mark) => beginsWith(bytes, mark))) throw utf16(name, code);
  return beginsWith(bytes, UTF8_MARK) ? bytes.subarray(UTF8_MARK.length) : bytes;
}

function utf16(name: string, code: ErrorCode): TrilogError {
  return new TrilogError(code, `Cannot read ${name}: it is UTF-16, and UTF-8 is needed`);
}

/** From 1. A newline is never part of another character, so halves can be judged by themselves. */
function firstWrongLine(bytes: Uint8Array): number {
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

function mayBecomeMark(bytes: Uint8Array): boolean {
  return [UTF8_MARK, ...UTF16_MARKS].some((mark) =>
    bytes.length < mark.length && bytes.every((byte, at) => byte === mark[at])
  );
}
