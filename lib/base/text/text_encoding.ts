/**
 * PURE. Text from files, pipes and requests is UTF-8, unless a byte order mark says that it is
 * UTF-16, which Windows PowerShell writes with `>`. Nothing else is guessed. Other encodings are
 * refused, because they are either invalid as UTF-8 or contain NUL characters.
 */

import { concatBytes, EMPTY_BYTES, utf8 } from "../encoding/bytes.ts";
import { type ErrorCode, TrilogError } from "../errors.ts";

const MARKS = {
  "utf-8": [0xef, 0xbb, 0xbf],
  "utf-16le": [0xff, 0xfe],
  "utf-16be": [0xfe, 0xff],
} as const;

type Encoding = keyof typeof MARKS;

/** Returns the encoding that the byte order mark of a text names, or null if there is no mark. */
export function markedEncoding(bytes: Uint8Array): Encoding | null {
  return (Object.keys(MARKS) as Encoding[])
    .find((encoding) => MARKS[encoding].every((byte, at) => bytes[at] === byte)) ?? null;
}

export function isUtf16(bytes: Uint8Array): boolean {
  return (markedEncoding(bytes) ?? "utf-8") !== "utf-8";
}

/**
 * Returns the text of a whole file without its byte order mark, or throws an error with `code`.
 * `name` identifies the file in the message.
 */
export function fileText(bytes: Uint8Array, name: string, code: ErrorCode): string {
  return strictDecoder(markedEncoding(bytes) ?? "utf-8", name, code)(bytes, false);
}

/**
 * Yields the chunks of a text without its byte order mark, and converts UTF-16 to UTF-8. Other bytes
 * pass unchecked, so that the reader can name the line that is invalid. A chunk is held back only if
 * it could be the start of a mark.
 */
export async function* textChunks(
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array, void, void> {
  let start: Uint8Array | null = EMPTY_BYTES;
  let decode: Decoder | null = null;
  for await (let chunk of input) {
    if (start !== null) {
      chunk = start = concatBytes([start, chunk]);
      if (isPartOfMark(start)) continue;
      const encoding = markedEncoding(start);
      if (encoding === "utf-8") chunk = chunk.subarray(MARKS[encoding].length);
      else if (encoding !== null) decode = strictDecoder(encoding, "the input", "malformed");
      start = null;
    }
    yield decode === null ? chunk : utf8(decode(chunk, true));
  }
  decode?.(EMPTY_BYTES, false);
  if (start !== null && start.length > 0) yield start;
}

/** Replaces CR with LF if all lines of the text end with CR alone. */
export function withNewlines(text: string): string {
  return text.endsWith("\r") && !text.includes("\n") ? text.replaceAll("\r", "\n") : text;
}

/**
 * Returns the text of one line, or null if it is not UTF-8. The decoder drops the byte order mark
 * with which a line of joined files may begin. A line of UTF-16 without a mark has NUL among its
 * first two bytes. Elsewhere in a line, NUL is part of the user's text, such as a key.
 */
export function lineText(line: Uint8Array): string | null {
  return line[0] === 0 || line[1] === 0 ? null : decoded(lineDecoder, line, false);
}

const lineDecoder = new TextDecoder("utf-8", { fatal: true });

type Decoder = (bytes: Uint8Array, hasMore: boolean) => string;

function strictDecoder(encoding: Encoding, name: string, code: ErrorCode): Decoder {
  const decoder = new TextDecoder(encoding, { fatal: true });
  return (bytes, hasMore) => {
    const text = decoded(decoder, bytes, hasMore);
    if (text !== null && !text.includes("\0")) return text;
    throw new TrilogError(code, `Cannot read ${name}: it is not UTF-8 text. Save it as UTF-8`);
  };
}

function decoded(decoder: TextDecoder, bytes: Uint8Array, stream: boolean): string | null {
  try {
    return decoder.decode(bytes, { stream });
  } catch {
    return null;
  }
}

function isPartOfMark(bytes: Uint8Array): boolean {
  return Object.values(MARKS).some((mark) =>
    bytes.length < mark.length && bytes.every((byte, at) => byte === mark[at])
  );
}
