/**
 * This module collects small appends to a segment in a write buffer, so that the segment is written
 * in large parts. The journal makes the data durable in the meantime (journaled_disk.ts), and reads
 * of the newest entries are served from the buffer.
 *
 * A buffer may hold acknowledged entries, so the disk must have space for it later. The file
 * `journal/reserve` therefore holds one slot of disk space for each buffer in use. If the disk is
 * full when a buffer is flushed, the file is shortened by a slot. The next start removes the file
 * before it replays the journal. A log that gets no buffer writes each append immediately.
 */

import { type Disk, type DiskFile, lacksSpace, tryWrite, withFile } from "../disks/disk.ts";
import { FileLayer } from "../disks/disk_layer.ts";
import { PAGE_BYTES } from "./journal_batch.ts";
import { JOURNAL_DIRECTORY, JOURNAL_RESERVE_FILE } from "../directory/layout.ts";
import { filler } from "../disks/reserve.ts";

export const MAX_BUFFER_BYTES = 32 * 1024;
/** The limit on the buffers of one process, which thus take at most 8 MiB of memory. */
export const MAX_BUFFERS = 256;
/** A small journal gets smaller and fewer buffers, in these proportions to its size. */
const BUFFER_SHARE_OF_JOURNAL = 1 / 64;
const POOL_SHARE_OF_JOURNAL = 1 / 16;
/** The largest fraction of the free disk space that the reserve file may take. */
export const SHARE_OF_DISK = 1 / 128;
/** The number of requests for a buffer after which a refused slot is tried again. */
const REQUESTS_BETWEEN_ATTEMPTS = 256;
/**
 * A segment gets a buffer once it has received this fraction of one. Logs that only hold elections
 * therefore take neither memory nor slots.
 */
const WARM_UP_FRACTION = 1 / 8;

/** The write buffers of one process, and the disk space that is reserved for them. */
export class WriteBufferPool {
  readonly bufferBytes: number;
  private readonly maxBuffers: number;
  /** An append may begin a new block of the file system, so a slot is a page larger. */
  private readonly slotBytes: number;
  private readonly unused: Uint8Array[] = [];
  private buffersInUse = 0;
  private slots = 0;
  private requestsUntilAttempt = 0;

  constructor(private readonly disk: Disk, journalBytes: number) {
    const proportionalBytes = Math.ceil(journalBytes * BUFFER_SHARE_OF_JOURNAL);
    this.bufferBytes = Math.max(1, Math.min(MAX_BUFFER_BYTES, proportionalBytes));
    const buffers = Math.floor(journalBytes * POOL_SHARE_OF_JOURNAL / this.bufferBytes);
    this.maxBuffers = Math.min(MAX_BUFFERS, buffers);
    this.slotBytes = this.bufferBytes + PAGE_BYTES;
  }

  /** Whether every buffer in use still has its slot. */
  get isCovered(): boolean {
    return this.buffersInUse <= this.slots;
  }

  /** Returns a buffer, or null if all are in use or no disk space can be reserved for another. */
  acquire(): Uint8Array | null {
    if (this.buffersInUse >= this.slots && !this.addSlot()) return null;
    this.buffersInUse += 1;
    return this.unused.pop() ?? new Uint8Array(this.bufferBytes);
  }

  release(buffer: Uint8Array): void {
    this.buffersInUse -= 1;
    this.unused.push(buffer);
  }

  /**
   * Writes buffered bytes, and frees slots while the disk is full. Throws `disk_full` if other
   * writers have taken the space of all slots, or if the file cannot be opened.
   */
  write(file: DiskFile, position: number, bytes: Uint8Array): void {
    for (;;) {
      try {
        return file.writeAt(position, bytes);
      } catch (thrown) {
        if (!lacksSpace(thrown) || this.slots === 0) throw thrown;
        this.withReserve((reserve) => reserve.truncate((this.slots - 1) * this.slotBytes));
        this.slots -= 1;
        this.requestsUntilAttempt = REQUESTS_BETWEEN_ATTEMPTS;
      }
    }
  }

  private addSlot(): boolean {
    if (this.slots >= this.maxBuffers || !this.isCovered) return false;
    this.requestsUntilAttempt -= 1;
    if (this.requestsUntilAttempt > 0) return false;
    const size = this.slots * this.slotBytes;
    const mayGrow = size + this.slotBytes <= (this.disk.freeBytes() ?? Infinity) * SHARE_OF_DISK;
    const isAdded = mayGrow && tryWrite(() => {
      if (this.slots === 0) this.disk.makeDirectory(JOURNAL_DIRECTORY);
      this.withReserve((reserve) => reserve.writeAt(size, filler(this.slotBytes, size)));
    });
    if (isAdded) this.slots += 1;
    this.requestsUntilAttempt = isAdded ? 0 : REQUESTS_BETWEEN_ATTEMPTS;
    return isAdded;
  }

  private withReserve(change: (reserve: DiskFile) => void): void {
    withFile(this.disk, JOURNAL_RESERVE_FILE, "either", change);
  }
}

/**
 * A file whose last bytes may be in a write buffer. Reads include those bytes, and every other
 * write or sync flushes them first.
 */
export class BufferedFile extends FileLayer {
  private buffer: Uint8Array | null = null;
  /** The range of the file that the buffer holds. */
  private start = 0;
  private end = 0;
  private appendedBytes = 0;

  constructor(file: DiskFile, private readonly pool: WriteBufferPool) {
    super(file);
  }

  /** See `DiskFile.appendBuffered`. */
  appendBuffered(position: number, bytes: Uint8Array): void {
    const { pool } = this;
    const end = position + bytes.length;
    if (end - this.start > pool.bufferBytes || !pool.isCovered) this.flushBuffer();
    if (this.buffer === null) {
      // Copying a large append would not save a write.
      const isWorthwhile = bytes.length <= pool.bufferBytes / 2 &&
        this.appendedBytes >= pool.bufferBytes * WARM_UP_FRACTION;
      this.appendedBytes += bytes.length;
      this.buffer = isWorthwhile ? pool.acquire() : null;
      if (this.buffer === null) return this.file.writeAt(position, bytes);
      this.start = position;
    }
    this.buffer.set(bytes, position - this.start);
    this.end = end;
  }

  /** See `DiskFile.flushBuffer`. */
  flushBuffer(): void {
    if (this.buffer === null) return;
    this.pool.write(this.file, this.start, this.buffer.subarray(0, this.end - this.start));
    this.releaseBuffer();
  }

  private releaseBuffer(): void {
    if (this.buffer !== null) this.pool.release(this.buffer);
    this.buffer = null;
  }

  override size(): number {
    return this.buffer === null ? this.file.size() : this.end;
  }

  override readAt(position: number, into: Uint8Array): number {
    const { buffer, start } = this;
    if (buffer === null || position + into.length <= start) return this.file.readAt(position, into);
    const storedBytes = Math.max(0, start - position);
    const count = storedBytes === 0 ? 0 : this.file.readAt(position, into.subarray(0, storedBytes));
    const end = Math.min(position + into.length, this.end);
    if (count < storedBytes || end <= position) return count;
    into.set(buffer.subarray(position + count - start, end - start), count);
    return end - position;
  }

  override writeAt(position: number, bytes: Uint8Array): void {
    this.flushBuffer();
    this.file.writeAt(position, bytes);
  }

  override truncate(size: number): void {
    this.flushBuffer();
    this.file.truncate(size);
  }

  /** Unlike other files, this one may throw before it returns a promise. */
  override sync(): Promise<void> {
    this.flushBuffer();
    return this.file.sync();
  }

  override syncNow(): void {
    this.flushBuffer();
    this.file.syncNow();
  }

  /** Discards the buffered bytes. */
  override close(): void {
    this.releaseBuffer();
    this.file.close();
  }
}
