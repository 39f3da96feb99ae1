/**
 * This module holds a server's log lines until their reader takes them. A server that waited for the
 * reader would stop serving, so lines are dropped and counted when too many are waiting.
 */

import { utf8 } from "../base/encoding/bytes.ts";
import { limits } from "../base/limits.ts";

/** An audit line holds a record that could not be written to the audit log. */
export type LineKind = "diagnostic" | "audit";
export type LineCounts = Record<LineKind, number>;

/** Audit lines have room of their own, so that a flood of other lines cannot displace them. */
const MAX_BYTES: Readonly<LineCounts> = {
  diagnostic: limits.logQueueBytes,
  audit: 2 * limits.logQueueBytes,
};
/** The limit for text that is no log line, such as the error with which the process ends. */
const MAX_TOTAL_BYTES = 3 * limits.logQueueBytes;

export class LogQueue {
  readonly dropped: LineCounts = { diagnostic: 0, audit: 0 };
  /** Receives the numbers of lines that were dropped, once the reader has caught up. */
  onCaughtUp: (dropped: LineCounts) => void = () => {};
  /** Called whenever lines are dropped. */
  onDropped: () => void = () => {};
  private reported: LineCounts = { diagnostic: 0, audit: 0 };
  private waiting: { readonly text: string; readonly kind: LineKind }[] = [];
  /** The size of the waiting text and of the text that is being written. */
  private bytes = 0;
  private kind: LineKind = "diagnostic";
  private writing: Promise<void> | null = null;

  /** `output` writes all bytes or throws. It returns a promise if it may have to wait. */
  constructor(private readonly output: (bytes: Uint8Array) => Promise<void> | void) {}

  get isEmpty(): boolean {
    return this.writing === null;
  }

  /** Calls `print`, which passes one log line to {@link write}, unless the line must be dropped. */
  admit(kind: LineKind, print: () => void): void {
    if (this.bytes >= MAX_BYTES[kind]) return this.countDropped("\n", kind);
    this.kind = kind;
    print();
    this.kind = "diagnostic";
  }

  write(text: string): void {
    if (this.bytes >= MAX_TOTAL_BYTES) return this.countDropped(text, this.kind);
    this.waiting.push({ text, kind: this.kind });
    this.bytes += text.length;
    if (this.writing === null) this.writeWaiting();
  }

  /** Resolves when all text has been written or dropped. */
  async drained(): Promise<void> {
    while (this.writing !== null) await this.writing;
  }

  /** Resolves when the queue is less than half full. */
  async room(): Promise<void> {
    while (this.bytes >= MAX_BYTES.diagnostic / 2) await this.writing;
  }

  /** Removes and returns the text whose write has not begun. */
  takeWaiting(): string {
    const text = this.waiting.splice(0).map(({ text }) => text).join("");
    this.bytes -= text.length;
    return text;
  }

  private writeWaiting(): void {
    const batch = this.waiting.splice(0);
    const text = batch.map(({ text }) => text).join("");
    const finish = (isWritten: boolean) => {
      this.writing = null;
      this.bytes -= text.length;
      if (!isWritten) { for (const { text, kind } of batch) this.countDropped(text, kind); }
      if (this.waiting.length > 0) this.writeWaiting();
      if (isWritten && this.bytes < MAX_BYTES.diagnostic) this.reportDropped();
    };
    let written: Promise<void> | void;
    try {
      written = this.output(utf8(text));
    } catch {
      return finish(false);
    }
    if (written === undefined) finish(true);
    else this.writing = written.then(() => finish(true), () => finish(false));
  }

  private countDropped(text: string, kind: LineKind): void {
    this.dropped[kind] += text.split("\n").length - 1;
    this.onDropped();
  }

  private reportDropped(): void {
    const diagnostic = this.dropped.diagnostic - this.reported.diagnostic;
    const audit = this.dropped.audit - this.reported.audit;
    if (diagnostic + audit === 0) return;
    this.reported = { ...this.dropped };
    this.onCaughtUp({ diagnostic, audit });
  }
}
