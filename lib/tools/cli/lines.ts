/**
 * Standard input by lines. As bytes (`readLineBatches`), CRLF, empty lines and what is not UTF-8
 * stay as they are, and a last line without a newline can be distinguished from one with. All lines
 * of a chunk come at once, 2 to 4 million lines of 100 bytes a second on two shared cores.
 */

import { concatBytes, textOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { textChunks, withNewlines } from "../../base/text_encoding.ts";
import { formatSize } from "./units.ts";

const NEWLINE = 10;
const CARRIAGE_RETURN = 13;

/** Lines that follow each other. */
interface Cut {
  /** Each with its newline; only the last line of all may lack one. */
  readonly lines: Uint8Array[];
  /** The line after these is longer than allowed, and left out. */
  readonly tooLong: boolean;
}

/**
 * Lines as views into the chunks read, as many at a time as one read gave; never an empty batch.
 * Throws `message_too_large` at a line whose content is longer than `maxBytes`, after the lines
 * before it; memory stays bounded however long the line is.
 */
export async function* readLineBatches(
  input: AsyncIterable<Uint8Array>,
  maxBytes: number = limits.messageBytes,
): AsyncGenerator<Uint8Array[], void, void> {
  let number = 0;
  for await (const { lines, tooLong } of cutLines(input, maxBytes)) {
    number += lines.length;
    if (lines.length > 0) yield lines;
    if (tooLong) throw lineTooLong(number + 1, maxBytes);
  }
}

async function* cutLines(
  input: AsyncIterable<Uint8Array>,
  maxBytes: number,
): AsyncGenerator<Cut, void, void> {
  /** Parts of the line that no chunk has ended yet. */
  let open: Uint8Array[] = [];
  let openBytes = 0;
  /** Within a line that was left out already. */
  let skipping = false;
  for await (const chunk of input) {
    let lines: Uint8Array[] = [];
    let at = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, at)) {
      const tail = chunk.subarray(at, end + 1);
      at = end + 1;
      const line = openBytes === 0 ? tail : concatBytes([...open, tail]);
      if (openBytes > 0) [open, openBytes] = [[], 0];
      if (skipping) skipping = false;
      else if (line.length <= maxBytes + 1) lines.push(line);
      else {
        yield { lines, tooLong: true };
        lines = [];
      }
    }
    if (!skipping && at < chunk.length) {
      open.push(chunk.subarray(at));
      openBytes += chunk.length - at;
      skipping = openBytes > maxBytes;
    }
    if (skipping && openBytes > 0) {
      [open, openBytes] = [[], 0];
      yield { lines, tooLong: true };
    } else if (lines.length > 0) yield { lines, tooLong: false };
  }
  if (openBytes > 0) yield { lines: [concatBytes(open)], tooLong: false };
}

/** The line without its newline; a carriage return before it is content. */
export function lineContent(line: Uint8Array): Uint8Array {
  return hasNewline(line) ? line.subarray(0, line.length - 1) : line;
}

/** False only for a last line without a newline. */
export function hasNewline(line: Uint8Array): boolean {
  return line.length > 0 && line[line.length - 1] === NEWLINE;
}

export interface TextLineOptions {
  /** Longest line, in bytes; default: `limits.messageBytes`. */
  readonly maxBytes?: number;
  /** Follows the message about a line that is not UTF-8: what takes such bytes. */
  readonly binaryHint?: string;
}

/**
 * Lines of text that people and scripts write, without CR, LF and a byte order mark. In the place of
 * a line that is too long (`message_too_large`) or not UTF-8 (`malformed`) comes an error, and the
 * lines after it follow. Throws `malformed` where all is UTF-16.
 */
export async function* readTextLines(
  input: AsyncIterable<Uint8Array>,
  { maxBytes = limits.messageBytes, binaryHint = "" }: TextLineOptions = {},
): AsyncGenerator<string | TrilogError, void, void> {
  let number = 0;
  for await (const { lines, tooLong } of cutLines(textChunks(input), maxBytes)) {
    for (const line of lines) {
      number += 1;
      const text = lineText(line);
      if (text === null) {
        const message = `Cannot read line ${number}: it is not UTF-8${binaryHint}`;
        yield new TrilogError("malformed", message);
      } else if (number > 1 || hasNewline(line)) yield text;
      // As one line, a comment at the beginning would hide all that follows.
      else yield* withNewlines(textOf(line)).replace(/\n$/, "").split("\n");
    }
    if (!tooLong) continue;
    number += 1;
    yield lineTooLong(number, maxBytes);
  }
}

/** Null where it is not UTF-8. */
function lineText(line: Uint8Array): string | null {
  const content = lineContent(line);
  const end = content.length - (content[content.length - 1] === CARRIAGE_RETURN ? 1 : 0);
  try {
    return textOf(content.subarray(0, end));
  } catch {
    return null;
  }
}

function lineTooLong(number: number, maxBytes: number): TrilogError {
  const state = `it is longer than ${formatSize(maxBytes)}`;
  return new TrilogError("message_too_large", `Cannot read line ${number}: ${state}`);
}

/** The end of what a program says: it may write without end. */
export async function lastText(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  characters: number,
): Promise<string> {
  let text = "";
  for await (const part of stream.pipeThrough(new TextDecoderStream())) {
    text = (text + part).slice(-characters);
  }
  return text;
}
