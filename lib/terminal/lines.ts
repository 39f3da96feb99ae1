/**
 * This module splits an input stream into lines.
 *
 * `readLineBatches` returns raw bytes. It preserves CRLF, empty lines and invalid UTF-8, and a
 * caller can detect a last line without a newline. It returns all lines of a chunk together, and
 * reads 2 to 4 million 100-byte lines per second on two shared cores. `readTextLines` returns
 * decoded text.
 */

import { concatBytes } from "../base/encoding/bytes.ts";
import { TrilogError } from "../base/errors.ts";
import { limits } from "../base/limits.ts";
import { lineText, textChunks, withNewlines } from "../base/text/text_encoding.ts";
import { formatSize } from "../base/text/units.ts";

const NEWLINE = 10;

/** A batch of consecutive lines. */
interface LineBatch {
  /** The lines, each with its newline. Only the last line of the input may lack one. */
  readonly lines: Uint8Array[];
  /** Whether the line after this batch exceeds the limit and was skipped. */
  readonly tooLong: boolean;
}

/**
 * Yields non-empty batches of lines, one batch per chunk read. The lines are views into the chunks.
 * If a line is longer than `maxBytes`, it yields the preceding lines and then throws
 * `message_too_large`. Memory use is bounded regardless of the length of a line. If `maxBytes` is a
 * function, it is called for each chunk.
 */
export async function* readLineBatches(
  input: AsyncIterable<Uint8Array>,
  maxBytes: number | (() => number) = limits.messageBytes,
): AsyncGenerator<Uint8Array[], void, void> {
  const limit = typeof maxBytes === "number" ? () => maxBytes : maxBytes;
  let lineNumber = 0;
  for await (const { lines, tooLong } of splitLines(input, limit)) {
    lineNumber += lines.length;
    if (lines.length > 0) yield lines;
    if (tooLong) throw lineTooLong(lineNumber + 1, limit());
  }
}

async function* splitLines(
  input: AsyncIterable<Uint8Array>,
  limit: () => number,
): AsyncGenerator<LineBatch, void, void> {
  /** The pieces of the current, unfinished line. */
  let partialLine: Uint8Array[] = [];
  let partialLineBytes = 0;
  /** Whether the rest of an overlong line is being skipped. */
  let skipping = false;
  for await (const chunk of input) {
    const maxBytes = limit();
    let lines: Uint8Array[] = [];
    let offset = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, offset)) {
      const tail = chunk.subarray(offset, end + 1);
      offset = end + 1;
      const line = partialLineBytes === 0 ? tail : concatBytes([...partialLine, tail]);
      if (partialLineBytes > 0) [partialLine, partialLineBytes] = [[], 0];
      if (skipping) skipping = false;
      else if (line.length <= maxBytes + 1) lines.push(line);
      else {
        yield { lines, tooLong: true };
        lines = [];
      }
    }
    if (!skipping && offset < chunk.length) {
      partialLine.push(chunk.subarray(offset));
      partialLineBytes += chunk.length - offset;
      skipping = partialLineBytes > maxBytes;
    }
    if (skipping && partialLineBytes > 0) {
      [partialLine, partialLineBytes] = [[], 0];
      yield { lines, tooLong: true };
    } else if (lines.length > 0) yield { lines, tooLong: false };
  }
  if (partialLineBytes > 0) yield { lines: [concatBytes(partialLine)], tooLong: false };
}

/** Returns the line without its newline. A carriage return before the newline is kept. */
export function lineContent(line: Uint8Array): Uint8Array {
  return hasNewline(line) ? line.subarray(0, line.length - 1) : line;
}

/**
 * Returns whether the line ends with a newline. Only the last line of the input can lack a newline.
 */
export function hasNewline(line: Uint8Array): boolean {
  return line.length > 0 && line[line.length - 1] === NEWLINE;
}

export interface TextLineOptions {
  /** The maximum length of a line, in bytes. The default is `limits.messageBytes`. */
  readonly maxBytes?: number;
  /**
   * Text appended to the error for a line that is not UTF-8, to explain how to send binary data.
   */
  readonly binaryHint?: string;
}

/**
 * Yields lines of text without CR, LF or a byte order mark. For a line that is too long
 * (`message_too_large`) or not UTF-8 (`malformed`), it yields an error and continues with the next
 * line. UTF-16 needs a byte order mark.
 */
export async function* readTextLines(
  input: AsyncIterable<Uint8Array>,
  { maxBytes = limits.messageBytes, binaryHint = "" }: TextLineOptions = {},
): AsyncGenerator<string | TrilogError, void, void> {
  let lineNumber = 0;
  for await (const { lines, tooLong } of splitLines(textChunks(input), () => maxBytes)) {
    for (const line of lines) {
      lineNumber += 1;
      const text = lineText(line);
      if (text === null) {
        const reason = `it is not UTF-8 text. Save the input as UTF-8${binaryHint}`;
        yield new TrilogError("malformed", `Cannot read line ${lineNumber}: ${reason}`);
      } else if (lineNumber > 1 || hasNewline(line)) yield text.replace(/\r?\n$|\r$/, "");
      // The input has no LF, so it may use CR line endings and is split at each CR. If it were read
      // as one line, a comment at its start would hide everything else.
      else yield* withNewlines(text).replace(/\n$/, "").split("\n");
    }
    if (!tooLong) continue;
    lineNumber += 1;
    yield lineTooLong(lineNumber, maxBytes);
  }
}

function lineTooLong(lineNumber: number, maxBytes: number): TrilogError {
  const reason = `it is longer than ${formatSize(maxBytes)}`;
  return new TrilogError("message_too_large", `Cannot read line ${lineNumber}: ${reason}`);
}

/**
 * Reads a stream to its end and returns only its last `characters`, so that memory stays bounded.
 */
export async function readTail(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  characters: number,
): Promise<string> {
  let text = "";
  for await (const part of stream.pipeThrough(new TextDecoderStream())) {
    text = (text + part).slice(-characters);
  }
  return text;
}
