/**
 * One connection: frames in both directions over a socket. What is sent within one turn of the
 * event loop leaves in one write; while a write is under way, later frames wait for the next one.
 *
 * - A write for each frame would take 1.5 us, where encoding a small frame takes 0.4 us, and might
 *   wake the reader once more.
 * - Flushing by `queueMicrotask` would split the answers of one turn. Flushing at the end of each
 *   read gained nothing: a call of 100 B takes 31 us, a bare exchange of the same bytes 24 us.
 * - A buffer for each read would clear 256 KiB for each small frame, and one overwritten buffer
 *   would force a copy of every payload.
 *
 * After its last frame a side half-closes the socket and reads for up to a second, since TCP
 * discards that frame if bytes are unread. Clients for which more than 64 KiB wait are cut off at
 * once.
 */

import { InvariantError } from "../../base/assert.ts";
import { releaseBuffer } from "../../base/buffer_pool.ts";
import { type Clock, giveWay, STRETCH_MS, type Timer } from "../../base/clock.ts";
import { deferred } from "../../base/deferred.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { NetCounters } from "./counters.ts";
import { FrameDecoder, FrameEncoder } from "./frame.ts";
import { protocolOf } from "./other_protocols.ts";
import type { Socket } from "./socket.ts";

/** Read chunks start small, since most connections say little, and grow while reads fill them. */
const SMALLEST_CHUNK_BYTES = 4 * 1024;
const LARGEST_CHUNK_BYTES = 256 * 1024;
/** Less room than this part of a chunk is not read into: a new chunk is taken instead. */
const CHUNK_REST_DIVISOR = 4;

/** While frames are taken at a stretch, the clock is read after each so many. */
const LOOK_EVERY = 8;

/** How long a closed connection may take to read its farewell. */
const LINGER_MS = 1_000;

/** What a connection's frames go to: first the handshake, then what it agreed on. */
export interface FrameSink {
  /**
   * Takes one frame's payload. Binary parts decoded from it may be kept, but each keeps its whole
   * chunk (up to 256 KiB) alive: copy what is small and kept for long. The next frame waits for a
   * returned promise, and so does the sender once the socket's buffers are full. What is thrown
   * closes the connection.
   */
  frame(payload: Uint8Array): void | Promise<void>;
  /** The last frame for the other side when this one closes the connection; null for none. */
  farewell(reason: TrilogError): Packable | null;
  /** Called once, whatever ended the connection. */
  closed(reason: TrilogError): void;
}

export interface ConnectionOptions {
  readonly socket: Socket;
  readonly clock: Clock;
  readonly counters: NetCounters;
  readonly sink: FrameSink;
  /** Called with the growth of the buffers for what the other side has not sent or read yet. */
  readonly grown?: (bytes: number) => void;
  /** How large the chunks may be that the socket is read into, where that is not the usual size. */
  readonly largestChunkBytes?: () => number;
  /**
   * On accepted connections: takes over the socket, with all that was read, where the first bytes
   * are of another protocol. The connection never touches it again. False: there is no handler.
   */
  readonly takeOver?: (socket: Socket, firstBytes: Uint8Array) => boolean;
  /** Called once the first bytes have shown that the other side speaks our protocol. */
  readonly recognised?: () => void;
}

/** Starts with the limits of the handshake; `admit` raises them. Others only read its fields. */
export class Connection {
  /** Why the connection ended, or null while it is open. */
  closeReason: TrilogError | null = null;
  /** Bytes of all frames ever sent: the position in the stream where the next one begins. */
  sentPosition = 0;
  /** Position up to which bytes were, or still will be, given to the socket: they may arrive. */
  handedOverPosition = 0;
  /** Bytes into which the socket is read; a frame handed out may keep more of them. */
  chunkBytes = SMALLEST_CHUNK_BYTES;
  private readonly encoder = new FrameEncoder(limits.handshakeFrameBytes);
  private readonly decoder: FrameDecoder;
  private sink: FrameSink;
  /** The first bytes have shown that the other side speaks our protocol, or were not awaited. */
  private recognised: boolean;
  private socketClosed = false;
  private writeClosed = false;
  private lingering: Timer | null = null;
  private flushScheduled = false;
  private writing = false;
  private writingBytes = 0;
  private readonly gone = deferred<void>();
  /** Resolves when the socket itself is closed, after the last bytes. */
  readonly ended = this.gone.promise;
  /** Callers of {@link drained}, with their bounds. */
  private readonly waiters = new Map<() => void, number>();

  constructor(private readonly options: ConnectionOptions) {
    this.sink = options.sink;
    this.recognised = options.takeOver === undefined;
    this.decoder = new FrameDecoder(limits.handshakeFrameBytes, options.grown);
  }

  /** Starts reading. */
  start(): void {
    void this.readLoop();
  }

  /** From the next frame on other limits hold, in bytes, and frames go to `sink`. */
  admit(maxBytesIn: number, maxBytesOut: number, sink: FrameSink): void {
    this.decoder.maxFrameBytes = maxBytesIn;
    this.encoder.maxFrameBytes = maxBytesOut;
    this.sink = sink;
  }

  /** Address of the other side, `host:port`; "" where it is not known. */
  get remote(): string {
    return this.options.socket.remote;
  }

  /** Bytes sent and not yet taken by the socket. */
  get queuedBytes(): number {
    return this.encoder.bytes + this.writingBytes;
  }

  /** Bytes held for frames that are not whole yet, and for those that the other side has not read. */
  get heldBytes(): number {
    return this.queuedBytes + this.decoder.heldBytes;
  }

  /**
   * Queues one frame. False: the connection has ended, or its queue would exceed `queueBytes`,
   * and nothing was queued. Throws `frame_too_large`.
   */
  send(frame: Packable, queueBytes: number = limits.connectionQueueBytes): boolean {
    if (this.closeReason !== null) return false;
    const room = queueBytes - this.writingBytes;
    if (this.encoder.bytes >= room) return false;
    const bytes = this.encoder.append(frame, room);
    if (bytes === 0) return false;
    this.sentPosition += bytes;
    this.options.counters.framesOut += 1;
    this.options.grown?.(bytes);
    this.scheduleFlush();
    return true;
  }

  /** Resolves when fewer than `belowBytes` are queued, or the connection has ended. */
  drained(belowBytes: number): Promise<void> {
    if (this.closeReason !== null || this.queuedBytes < belowBytes) return Promise.resolve();
    return new Promise((resolve) => this.waiters.set(resolve, belowBytes));
  }

  /**
   * Ends the connection; what is queued and the sink's farewell leave if they are taken soon. One that
   * has not shown what it speaks gets no word: a client of another protocol would take it for its answer.
   */
  close(reason: TrilogError): void {
    if (this.closeReason !== null) return;
    if (!this.recognised) return this.abort(reason);
    this.sayFarewell(reason);
    this.handedOverPosition = this.sentPosition;
    this.lingering = this.options.clock.after(LINGER_MS, () => this.closeSocket());
    this.end(reason);
    if (!this.writing) void this.flush();
  }

  /** Ends the connection at once, without a word. */
  abort(reason: TrilogError): void {
    this.end(reason);
    this.closeSocket();
  }

  /** The open connection alone no longer keeps the process running. */
  unref(): void {
    this.options.socket.unref();
  }

  /** The size of the next chunk: larger after one that a read filled. */
  private nextChunkBytes(chunkBytes: number, isFull: boolean): number {
    const allowed = Math.floor(this.options.largestChunkBytes?.() ?? Infinity);
    const wanted = Math.min(isFull ? chunkBytes * 4 : chunkBytes, LARGEST_CHUNK_BYTES);
    return Math.min(wanted, Math.max(SMALLEST_CHUNK_BYTES, allowed));
  }

  private async readLoop(): Promise<void> {
    const { socket, counters } = this.options;
    let chunk = new Uint8Array(SMALLEST_CHUNK_BYTES);
    let used = 0;
    try {
      while (!this.socketClosed) {
        const count = await socket.read(chunk.subarray(used));
        if (count === null) return this.abort(closed("the other side closed it"));
        // After the end, reading on only lets the farewell arrive before a reset would.
        if (this.closeReason !== null) continue;
        counters.bytesIn += count;
        if (this.recognised) this.decoder.push(chunk.subarray(used, used + count));
        else if (!this.recognise(chunk.subarray(0, used + count))) {
          used += count;
          continue;
        }
        const waiting = this.takeFrames();
        if (waiting !== undefined) await waiting;
        used += count;
        // Frames handed out are views: the part of a chunk that was filled is never written again.
        if (chunk.length - used < chunk.length / CHUNK_REST_DIVISOR) {
          const usualBytes = this.nextChunkBytes(chunk.length, used === chunk.length);
          chunk = new Uint8Array(Math.max(usualBytes, this.decoder.expectedBytes));
          if (chunk.length > this.chunkBytes) this.options.grown?.(chunk.length - this.chunkBytes);
          this.chunkBytes = chunk.length;
          used = this.decoder.moveTo(chunk);
        }
      }
    } catch (thrown) {
      this.fail(thrown);
    }
  }

  /** Looks at all bytes so far; false while they are too few, and where they are not ours. */
  private recognise(firstBytes: Uint8Array): boolean {
    const protocol = protocolOf(firstBytes);
    if (protocol === null) return false;
    this.recognised = true;
    if (protocol === "trilog") {
      this.options.recognised?.();
      this.decoder.push(firstBytes);
      return true;
    }
    const { socket, takeOver } = this.options;
    if (protocol === "other" && takeOver!(socket, firstBytes)) {
      this.socketClosed = true;
      this.closeReason = closed("it speaks another protocol");
      this.gone.resolve();
      return false;
    }
    this.abort(new TrilogError("bad_handshake", "Cannot admit connection: unknown protocol"));
    return false;
  }

  private takeFrames(): void | Promise<void> {
    const { clock, counters } = this.options;
    const endMs = clock.monotonicMs() + STRETCH_MS;
    for (let taken = 1; this.closeReason === null; taken += 1) {
      const payload = this.decoder.next();
      if (payload === null) return;
      counters.framesIn += 1;
      const waiting = this.sink.frame(payload);
      if (waiting !== undefined) return waiting.then(() => this.takeFrames());
      if (taken % LOOK_EVERY !== 0 || clock.monotonicMs() < endMs) continue;
      return giveWay(clock).then(() => this.takeFrames());
    }
  }

  private scheduleFlush(): void {
    if (this.flushScheduled || this.writing) return;
    this.flushScheduled = true;
    queueMicrotask(() => {
      this.flushScheduled = false;
      if (!this.writing) void this.flush();
    });
  }

  private async flush(): Promise<void> {
    this.writing = true;
    try {
      while (this.encoder.bytes > 0 && !this.socketClosed) await this.writeOnce();
      if (this.closeReason !== null) await this.closeWrite();
    } catch (thrown) {
      this.fail(thrown);
    }
    this.writing = false;
  }

  private async closeWrite(): Promise<void> {
    if (this.socketClosed || this.writeClosed) return;
    this.writeClosed = true;
    await this.options.socket.closeWrite();
  }

  private async writeOnce(): Promise<void> {
    const { socket, counters } = this.options;
    const bytes = this.encoder.take();
    this.handedOverPosition = this.sentPosition;
    this.writingBytes = bytes.length;
    while (this.writingBytes > 0) {
      counters.writes += 1;
      const count = await socket.write(bytes.subarray(bytes.length - this.writingBytes));
      counters.bytesOut += count;
      this.writingBytes -= count;
      if (this.waiters.size > 0) this.wakeWaiters();
    }
    releaseBuffer(bytes);
  }

  /** One that is too long for a frame is left out: nothing may keep a connection from closing. */
  private sayFarewell(reason: TrilogError): void {
    const farewell = this.sink.farewell(reason);
    if (farewell === null) return;
    try {
      this.send(farewell);
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
    }
  }

  private wakeWaiters(): void {
    for (const [resolve, belowBytes] of this.waiters) {
      if (this.closeReason === null && this.queuedBytes >= belowBytes) continue;
      this.waiters.delete(resolve);
      resolve();
    }
  }

  /**
   * The other side gets a refusal of ours; a socket that failed is only closed. A broken invariant
   * in the handler of a frame ends the process.
   */
  private fail(thrown: unknown): void {
    if (thrown instanceof TrilogError) return this.close(thrown);
    if (thrown instanceof InvariantError) throw thrown;
    this.abort(closed(thrown instanceof Error ? thrown.message : String(thrown), thrown));
  }

  private end(reason: TrilogError): void {
    if (this.closeReason !== null) return;
    this.closeReason = reason;
    this.wakeWaiters();
    this.sink.closed(reason);
  }

  private closeSocket(): void {
    if (this.socketClosed) return;
    this.socketClosed = true;
    this.lingering?.cancel();
    this.options.socket.close();
    this.gone.resolve();
  }
}

export function closed(state: string, cause?: unknown): TrilogError {
  return new TrilogError("connection_closed", `Cannot use connection: ${state}`, { cause });
}
