/**
 * This module buffers output with back-pressure, so that many small writes become a few large ones.
 */

import { ignoreBecause } from "../base/async/ignored_failures.ts";
import { utf8 } from "../base/encoding/bytes.ts";

/** Writes some of the bytes and returns how many it wrote, like `Deno.stdout.write`. */
export type ByteSink = (bytes: Uint8Array) => Promise<number>;

const BUFFER_BYTES = 128 * 1024;

/**
 * A double-buffered writer. One buffer is filled while the other is being written, and a caller
 * waits only when both are full. Buffered data is flushed automatically at the end of the
 * event-loop turn, so an interactive reader sees it without delay.
 */
export class BufferedOutput {
  private activeBuffer = new Uint8Array(BUFFER_BYTES);
  private spareBuffer = new Uint8Array(BUFFER_BYTES);
  private filledBytes = 0;
  private writing: Promise<void> | null = null;
  private failure: unknown = null;
  private isFlushScheduled = false;
  /**
   * The last write that is waiting for buffer space. Later writes queue behind it to keep their
   * order.
   */
  private lastQueuedWrite: Promise<void> | null = null;

  constructor(
    private readonly sink: ByteSink,
    private readonly nextTurn: (run: () => void) => void,
  ) {}

  write(bytes: Uint8Array): Promise<void> | void {
    if (this.failure !== null) return Promise.reject(this.failure);
    if (this.lastQueuedWrite !== null || this.filledBytes + bytes.length > BUFFER_BYTES) {
      return this.enqueueWrite(bytes);
    }
    this.activeBuffer.set(bytes, this.filledBytes);
    this.filledBytes += bytes.length;
    this.scheduleFlush();
  }

  print(line: string): Promise<void> | void {
    return this.write(utf8(`${line}\n`));
  }

  /** Resolves when all buffered data has been written. Rejects with the sink's error. */
  async flush(): Promise<void> {
    for (;;) {
      if (this.lastQueuedWrite !== null) {
        await this.lastQueuedWrite.catch(ignoreBecause("`failure` records it"));
      } else if (this.failure !== null || (this.filledBytes === 0 && this.writing === null)) break;
      else await (this.writing ?? this.swap());
    }
    if (this.failure !== null) throw this.failure;
  }

  private enqueueWrite(bytes: Uint8Array): Promise<void> {
    const startWrite = () => this.writeWithBackPressure(bytes);
    // If the previous write failed, this one still runs, and rejects with the stored failure.
    const queuedWrite = this.lastQueuedWrite === null
      ? startWrite()
      : this.lastQueuedWrite.then(startWrite, startWrite);
    this.lastQueuedWrite = queuedWrite;
    const clearIfLast = () => {
      if (this.lastQueuedWrite === queuedWrite) this.lastQueuedWrite = null;
    };
    queuedWrite.then(clearIfLast, clearIfLast);
    return queuedWrite;
  }

  private async writeWithBackPressure(bytes: Uint8Array): Promise<void> {
    for (let offset = 0; offset < bytes.length;) {
      const freeBytes = BUFFER_BYTES - this.filledBytes;
      if (freeBytes === 0) {
        await (this.writing ?? this.swap());
        if (this.failure !== null) throw this.failure;
        continue;
      }
      const part = bytes.subarray(offset, offset + freeBytes);
      this.activeBuffer.set(part, this.filledBytes);
      this.filledBytes += part.length;
      offset += part.length;
      if (this.writing === null) void this.swap();
    }
    if (this.failure !== null) throw this.failure;
  }

  private scheduleFlush(): void {
    if (this.isFlushScheduled) return;
    this.isFlushScheduled = true;
    const flush = () => {
      this.isFlushScheduled = false;
      if (this.writing === null && this.filledBytes > 0) void this.swap();
    };
    // A command that flushes its only output itself then needs no timers, which are slow to load.
    queueMicrotask(() => this.filledBytes === 0 ? flush() : this.nextTurn(flush));
  }

  /**
   * Swaps the buffers and writes the filled one. The promise never rejects. A write error is stored
   * and reported by the next call of `write` or `flush`.
   */
  private swap(): Promise<void> {
    const bytes = this.activeBuffer.subarray(0, this.filledBytes);
    [this.activeBuffer, this.spareBuffer] = [this.spareBuffer, this.activeBuffer];
    this.filledBytes = 0;
    this.writing = this.send(bytes).catch((thrown) => {
      this.failure = thrown;
    }).then(() => {
      this.writing = null;
      if (this.filledBytes > 0 && this.failure === null) this.scheduleFlush();
    });
    return this.writing;
  }

  private async send(bytes: Uint8Array): Promise<void> {
    for (let offset = 0; offset < bytes.length;) offset += await this.sink(bytes.subarray(offset));
  }
}
