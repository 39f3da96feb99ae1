/**
 * PURE. This module defines the messages of the topic that holds the log lines of jobs. Each message
 * has some lines of one job as JSON, and a key that identifies the job.
 */

import { displayText, utf8, utf8Length } from "../../base/encoding/bytes.ts";

export const MAX_LINE_BYTES = 2 * 1024;
/** An attempt keeps this much of the beginning of its log, and {@link LOG_TAIL_BYTES} of the end. */
export const LOG_HEAD_BYTES = 48 * 1024;
export const LOG_TAIL_BYTES = 16 * 1024;
/**
 * A message takes no further lines at this size. JSON can make a text six times as long, and a search
 * returns only the first 256 KiB of a message.
 */
export const LOG_MESSAGE_BYTES = 32 * 1024;
/** What a line counts in addition to its text, so that empty lines are limited too. */
const LINE_OVERHEAD_BYTES = 16;
/** V8 copies a slice of a string that is shorter than this. */
const MIN_SHARED_SLICE_LENGTH = 13;
/** The latest time that RFC 3339 can express. */
const MAX_TIME_MS = Date.UTC(9999, 11, 31);

export interface LogLine {
  readonly atMs: number;
  readonly attempt: number;
  readonly text: string;
}

/** The job to which lines belong. A recreated topic reuses addresses, but no Raft group id. */
export interface LoggedJob {
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly raftGroupId: string;
}

export interface LogMessage {
  /** It is the same in all copies of a message, because messages are appended at least once. */
  readonly id: string;
  readonly lines: readonly LogLine[];
}

export function logKeyOf(job: LoggedJob): string {
  return logKeyPrefixOf(job) + job.raftGroupId;
}

/** The part of a key that a restore keeps, although it gives the partition another Raft group. */
export function logKeyPrefixOf({ group, topic, partition, offset }: LoggedJob): string {
  return `${group} ${topic}/${partition}/${offset} `;
}

export function sizeOfLine({ text }: LogLine): number {
  return utf8Length(text) + LINE_OVERHEAD_BYTES;
}

/** Yields the lines of a text. They are well-formed, and a long one ends with an ellipsis. */
export function* linesOfText(text: string): Generator<string> {
  let start = 0;
  do {
    const newline = text.indexOf("\n", start);
    const end = newline < 0 ? text.length : newline;
    yield fittingLine(text.slice(start, end > start && text[end - 1] === "\r" ? end - 1 : end));
    start = end + 1;
  } while (start < text.length);
}

/** The result is a copy, because V8 keeps the whole of a string alive for a slice of it. */
function fittingLine(line: string): string {
  if (line.length < MIN_SHARED_SLICE_LENGTH) return line.toWellFormed();
  const bytes = utf8(line.slice(0, MAX_LINE_BYTES + 1));
  if (bytes.length <= MAX_LINE_BYTES) return displayText(bytes);
  let end = MAX_LINE_BYTES - utf8Length("…");
  while ((bytes[end] & 0xc0) === 0x80) end -= 1;
  return `${displayText(bytes.subarray(0, end))}…`;
}

export function encodeLogMessage({ id, lines }: LogMessage): Uint8Array {
  return utf8(JSON.stringify({ id, lines }));
}

/** Returns null for another kind of message, which any producer of the topic may have written. */
export function logMessageOf(value: Uint8Array | null): LogMessage | null {
  try {
    const { id, lines } = JSON.parse(displayText(value!));
    if (typeof id !== "string" || !lines.every(isLine)) return null;
    const fitting = ({ atMs, attempt, text }: LogLine) => ({
      atMs: Math.min(atMs, MAX_TIME_MS),
      attempt,
      text: fittingLine(text),
    });
    return { id, lines: lines.map(fitting) };
  } catch {
    return null;
  }
}

function isLine({ atMs, attempt, text }: LogLine): boolean {
  return [atMs, attempt].every((number) => Number.isSafeInteger(number) && number >= 0) &&
    typeof text === "string";
}
