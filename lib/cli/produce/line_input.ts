/** This module prepares the input of `trilog produce` whose lines are the messages' values. */

import { concatBytes, EMPTY_BYTES, utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { isUtf16, lineText, markedEncoding, textChunks } from "../../base/text/text_encoding.ts";
import type { MessageReader } from "./message_readers.ts";

const NEWLINE = 10;
const CARRIAGE_RETURN = 13;
/** This many bytes reveal a byte order mark. */
const START_BYTES = 3;
const CRLF_WARNING = "standard input has CRLF line endings, so its messages end with a carriage " +
  "return; use --input text to remove such bytes, or --input bytes to keep them without this warning";

/** Yields a text as UTF-8 without a byte order mark, and with LF in place of CRLF. */
export async function* plainText(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  /** A CR at the end of a chunk waits for the next byte. */
  let held: Uint8Array = EMPTY_BYTES;
  for await (const chunk of textChunks(input)) {
    const bytes = concatBytes([held, chunk]);
    const end = bytes.length - (bytes.at(-1) === CARRIAGE_RETURN ? 1 : 0);
    held = bytes.subarray(end);
    const kept = new Uint8Array(end);
    let length = 0;
    for (let at = 0; at < end; at += 1) {
      if (bytes[at] !== CARRIAGE_RETURN || bytes[at + 1] !== NEWLINE) kept[length++] = bytes[at];
    }
    yield kept.subarray(0, length);
  }
}

/** Wraps a reader to refuse a line that is not UTF-8. */
export function onlyText(read: MessageReader): MessageReader {
  return (line) => {
    const text = lineText(line);
    if (text === null) {
      const reason =
        "it is not UTF-8 text. Save it as UTF-8, or send it unchanged with --input bytes";
      throw new TrilogError("invalid_argument", `Cannot read message: ${reason}`);
    }
    return read(utf8(text));
  };
}

/**
 * Yields the chunks unchanged, but throws before the first line is complete if the input begins with
 * a byte order mark. It converts nothing, because binary data may begin with the same bytes.
 */
export async function* unmarkedBytes(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  let start: Uint8Array = EMPTY_BYTES;
  for await (const chunk of input) {
    if (start.length < START_BYTES) {
      start = concatBytes([start, chunk.subarray(0, START_BYTES - start.length)]);
      if (markedEncoding(start) !== null) throw markError(start);
    }
    yield chunk;
  }
}

function markError(start: Uint8Array): TrilogError {
  const cause = isUtf16(start)
    ? "it is UTF-16, so its lines would not be split correctly"
    : "it begins with a byte order mark, which would become part of the first message";
  const advice = "Use --input text to convert it, or --input bytes to send it unchanged";
  return new TrilogError("invalid_argument", `Cannot read standard input: ${cause}. ${advice}`);
}

/**
 * Yields the chunks unchanged, and warns once if the first line ends with CRLF. Later lines are not
 * examined, because binary data may contain CRLF anywhere.
 */
export async function* warningOfCrlf(
  input: AsyncIterable<Uint8Array>,
  warn: (warning: string) => void,
): AsyncGenerator<Uint8Array, void, void> {
  let lastByte: number | undefined;
  let isExamined = false;
  for await (const chunk of input) {
    if (!isExamined) {
      const end = chunk.indexOf(NEWLINE);
      isExamined = end >= 0;
      if (isExamined && (chunk[end - 1] ?? lastByte) === CARRIAGE_RETURN) warn(CRLF_WARNING);
      lastByte = chunk.at(-1) ?? lastByte;
    }
    yield chunk;
  }
}

/**
 * Yields the chunks unchanged, and warns if they have a CR but no LF. The warning is also given if
 * the reader stops early, as it does when such an input exceeds the limit for one line.
 */
export async function* warningOfBareCr(
  input: AsyncIterable<Uint8Array>,
  warn: (warning: string) => void,
): AsyncGenerator<Uint8Array, void, void> {
  let [hasCr, hasLf] = [false, false];
  try {
    for await (const chunk of input) {
      hasLf ||= chunk.includes(NEWLINE);
      hasCr ||= !hasLf && chunk.includes(CARRIAGE_RETURN);
      yield chunk;
    }
  } finally {
    if (hasCr && !hasLf) {
      warn(
        "the lines of standard input end with CR alone, so all of it is read as one line; " +
          "convert it with tr '\\r' '\\n', or use --input bytes to send it without this warning",
      );
    }
  }
}
