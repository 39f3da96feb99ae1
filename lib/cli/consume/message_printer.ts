/** This module prints messages on stdout in the output formats of `trilog consume`. */

import { printable } from "../../base/text/visible.ts";
import { concatBytes, displayText, textOf, utf8 } from "../../base/encoding/bytes.ts";
import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import { escapedOutput } from "../../terminal/escaping.ts";
import type { Progress } from "../../terminal/progress.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import { isOpenLine, userHeaders } from "../../client/producer/lines.ts";
import type { Render } from "./message_template.ts";

const NEWLINE = utf8("\n");
const NEWLINE_BYTE = 10;

/**
 * The output format. `value` prints the bytes as they were produced, and a function renders a
 * template.
 */
export type MessageFormat = "value" | "metadata" | "json" | Render;

export interface PrinterOptions {
  readonly terminal: Terminal;
  readonly topic: string;
  readonly form: MessageFormat;
  /** The maximum number of messages to print. */
  readonly max: number;
  readonly progress: Progress;
}

/** Prints messages in one format, up to a maximum count. */
export class MessagePrinter {
  private printedCount = 0;
  /**
   * Whether the last message was produced from a line without a trailing newline. If so, a newline
   * must be printed before the next message.
   */
  private lineIsOpen = false;
  /** The last byte written to the terminal. */
  private lastByte = NEWLINE_BYTE;
  /** The compression codecs seen in the printed messages. */
  private readonly compressions = new Set<string>();
  /** The number of {@link print} calls in progress. */
  private printsInProgress = 0;

  constructor(private readonly options: PrinterOptions) {}

  get isFull(): boolean {
    return this.printedCount >= this.options.max;
  }

  /** The number of messages that may still be printed. */
  get remaining(): number {
    return this.options.max - this.printedCount;
  }

  /** Prints and flushes the records, and returns the number of bytes written. */
  async printAndFlush(partition: number, records: readonly BatchRecord[]): Promise<number> {
    const sizeBytes = await this.print(partition, records);
    await this.options.terminal.flush();
    return sizeBytes;
  }

  /**
   * Prints the records. Resolves with the number of bytes printed, once the output buffer can
   * accept more data.
   */
  async print(partition: number, records: readonly BatchRecord[]): Promise<number> {
    const { progress } = this.options;
    const parts: Uint8Array[] = [];
    let sizeBytes = 0;
    let count = 0;
    for (const record of records) {
      if (this.isFull) break;
      this.printedCount += 1;
      count += 1;
      sizeBytes += (record.key?.length ?? 0) + (record.value?.length ?? 0);
      if (record.compression !== "none") this.compressions.add(record.compression);
      this.add(parts, partition, record);
    }
    progress.add(count, sizeBytes);
    const bytes = concatBytes(parts);
    if (count > 0) await this.write(bytes);
    return bytes.length;
  }

  /** Flushes the output, and makes sure that the summary starts on a new line. */
  async finish(): Promise<void> {
    const { terminal, progress } = this.options;
    try {
      progress.hide();
      await terminal.flush();
    } finally {
      if (this.isMidLine && terminal.stderrIsTerminal) terminal.writeError("\n");
      const names = [...this.compressions].join(" and ");
      if (names !== "") progress.setSummarySuffix(`compressed with ${names}`);
    }
  }

  /** Writes to stdout. On a terminal, the progress line is hidden while messages are written. */
  private async write(bytes: Uint8Array): Promise<void> {
    const { terminal, progress, form } = this.options;
    if (!terminal.stdoutIsTerminal) return await terminal.write(bytes);
    // A template escapes only its fields, so that its own colors remain.
    const shown = typeof form === "function"
      ? bytes
      : utf8(escapedOutput(displayText(bytes), form === "json"));
    progress.hide();
    this.printsInProgress += 1;
    try {
      this.lastByte = bytes.at(-1) ?? this.lastByte;
      await terminal.write(shown);
      await terminal.flush();
    } finally {
      this.printsInProgress -= 1;
    }
    if (this.printsInProgress === 0 && !this.isMidLine) progress.show();
  }

  /** Whether the last message left the terminal's cursor in the middle of a line. */
  private get isMidLine(): boolean {
    return this.options.terminal.stdoutIsTerminal && this.lastByte !== NEWLINE_BYTE;
  }

  private add(parts: Uint8Array[], partition: number, record: BatchRecord): void {
    const { topic, form, terminal } = this.options;
    if (form === "value") this.addLine(parts, record);
    else if (form === "metadata") parts.push(withMetadata(partition, record), NEWLINE);
    else if (form === "json") parts.push(utf8(jsonOf(partition, record)), NEWLINE);
    else parts.push(form(topic, partition, record, terminal.stdoutIsTerminal));
  }

  private addLine(parts: Uint8Array[], record: BatchRecord): void {
    if (this.lineIsOpen) parts.push(NEWLINE);
    if (record.value !== null) parts.push(record.value);
    this.lineIsOpen = isOpenLine(record.headers);
    if (!this.lineIsOpen) parts.push(NEWLINE);
  }
}

function withMetadata(partition: number, record: BatchRecord): Uint8Array {
  const { offset, timestampMs } = record;
  const key = record.key === null ? "-" : printable(displayText(record.key));
  const start = `${partition}\t${offset}\t${timestampText(timestampMs)}\t${key}\t`;
  return concatBytes([utf8(start), record.value ?? new Uint8Array(0)]);
}

/**
 * Formats one message as JSON. If its key, its value or any header value is not UTF-8, all of them
 * are encoded in base64 and `encoding` is set. Header names are always text.
 */
function jsonOf(partition: number, record: BatchRecord): string {
  const { offset, timestampMs, compression } = record;
  const headers = userHeaders(record.headers);
  const toObject = (text: (bytes: Uint8Array) => string) => {
    const encodeNullable = (bytes: Uint8Array | null) => bytes === null ? null : text(bytes);
    return {
      partition,
      offset,
      time: timestampText(timestampMs),
      key: encodeNullable(record.key),
      value: encodeNullable(record.value),
      ...(headers.length === 0
        ? {}
        : { headers: headers.map(({ key, value }) => ({ key, value: encodeNullable(value) })) }),
      ...(compression === "none" ? {} : { compression }),
    };
  };
  try {
    return JSON.stringify(toObject(textOf));
  } catch (thrown) {
    if (!(thrown instanceof TypeError)) throw thrown;
    return JSON.stringify({ ...toObject((bytes) => bytes.toBase64()), encoding: "base64" });
  }
}

/**
 * Formats a timestamp as RFC 3339, or as milliseconds since 1970 if it is outside the range of
 * `Date`.
 */
export function timestampText(timestampMs: number): string {
  const date = new Date(timestampMs);
  return Number.isNaN(date.getTime()) ? String(timestampMs) : date.toISOString();
}
