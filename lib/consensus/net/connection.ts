/**
 * This module implements a connection, which carries frames in both directions over a socket.
 * Frames sent within one event-loop turn are combined into one write. While a write is in flight,
 * later frames wait for the next write.
 *
 * These alternatives were rejected:
 * - One write per frame would take 1.5 us, compared with 0.4 us to encode a small frame, and could
 *   wake the reader more often.
 * - Flushing at the end of each read gains nothing: a 100-byte call takes 31 us, and a bare
 *   exchange of the same bytes takes 24 us.
 * - A new buffer for each read would zero 256 KiB for each small frame, and one reused buffer would
 *   force a copy of every payload.
 *
 * After its last frame, a side half-closes the socket and keeps reading for up to a second, because
 * TCP discards that frame if the socket is closed with unread bytes. A server skips this wait for a
 * client that still has more than 64 KiB of queued output, and closes the socket immediately.
 */

import { AssertionError } from "../../base/assert.ts";
import { type Clock, TIME_SLICE_MS, type Timer, yieldToEventLoop } from "../../base/time/clock.ts";
import { isError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { UNTHROTTLED_BYTES } from "../../base/load/request_throttle.ts";
import type { NetCounters } from "./reports/counters.ts";
import { FrameDecoder, FrameEncoder } from "./frame.ts";
import { isTls, protocolOf } from "./other_protocols.ts";
import type { OutgoingBytes } from "./outgoing_bytes.ts";
import type { Socket } from "./socket.ts";

/**
 * Read buffers ("chunks") start small, because most connections send little, and grow while reads
 * fill them.
 */
const MIN_CHUNK_BYTES = 4 * 1024;
const MAX_CHUNK_BYTES = 256 * 1024;
/**
 * A new chunk is allocated when the free space is less than the chunk's size divided by this
 * number.
 */
const CHUNK_FREE_SPACE_DIVISOR = 4;
/** It is shared, because a stack trace would add much to the cost of each HTTP connection. */
const OTHER_PROTOCOL = connectionClosedError("it speaks another protocol");

/** The number of frames that are handled between two checks of the time slice. */
const CLOCK_CHECK_FRAMES = 8;

/** The time for which a closed connection waits for the other side to read its close frame. */
const LINGER_MS = 1_000;

/**
 * The receiver of a connection's frames: first the handshake, then the handler of the admitted
 * connection.
 */
export interface FrameSink {
  /**
   * Handles one frame's payload. Binary values decoded from it may be kept, but each keeps its
   * whole chunk (up to 256 KiB) alive, so copy small values that live long. If the method returns a
   * promise, the next frame waits for it, which eventually applies backpressure to the sender.
   * Throwing closes the connection.
   */
  frame(payload: Uint8Array): void | Promise<void>;
  /**
   * Called before more of an incomplete frame of `frameBytes` is read, unless the frame is small.
   * If the method returns a promise, reading waits for it.
   */
  beforeReading?(frameBytes: number): void | Promise<void>;
  /** Called after the frames of each read. `isPartial` says that it ended in the middle of one. */
  afterRead?(isPartial: boolean): void;
  /** Returns the last frame to send when this side closes the connection, or null to send none. */
  closeFrame(reason: TrilogError): Packable | null;
  /** Called once when the connection ends for any reason. */
  connectionClosedError(reason: TrilogError): void;
}

export interface ConnectionOptions {
  readonly socket: Socket;
  readonly clock: Clock;
  readonly counters: NetCounters;
  readonly sink: FrameSink;
  /**
   * Called with the number of bytes by which the buffers for incomplete or unsent frames have
   * grown.
   */
  readonly onBuffersGrown?: (bytes: number) => void;
  /** Returns the maximum size of a read chunk, if it differs from the default. */
  readonly largestChunkBytes?: () => number;
  /**
   * Takes over an accepted socket if the bytes read so far belong to another protocol. The
   * connection then no longer uses the socket. Returns false if no handler accepts the protocol.
   */
  readonly takeOver?: (socket: Socket, firstBytes: Uint8Array) => boolean;
  /** Called once the first bytes show that the other side uses trilog's protocol. */
  readonly recognised?: () => void;
}

/**
 * A connection starts with the frame limits of the handshake, and `admit` raises them. Its public
 * fields are read-only for other classes.
 */
export class Connection {
  /** The reason why the connection ended, or null while it is open. */
  closeReason: TrilogError | null = null;
  /** The total size of all frames sent, which is the stream position of the next frame. */
  sentPosition = 0;
  /**
   * The stream position up to which bytes were or will be passed to the socket, and so may reach
   * the other side.
   */
  flushedPosition = 0;
  /** The number of bytes that have been read from the socket. */
  readPosition = 0;
  /** The size of the current read chunk. Delivered frames may keep earlier chunks alive. */
  chunkBytes = MIN_CHUNK_BYTES;
  private readonly encoder = new FrameEncoder(limits.handshakeFrameBytes);
  private readonly decoder: FrameDecoder;
  private sink: FrameSink;
  /** Whether the other side is known, or assumed, to use trilog's protocol. */
  private recognised: boolean;
  private socketClosed = false;
  private writeClosed = false;
  private lingerTimer: Timer | null = null;
  private flushScheduled = false;
  private writing = false;
  private writingBytes = 0;
  /** The frames that are being written. */
  private outgoing: OutgoingBytes | null = null;
  private readonly socketEnded = Promise.withResolvers<void>();
  /** Resolves when the socket itself is closed, after the last bytes. */
  readonly ended = this.socketEnded.promise;
  /** The callers that wait in {@link drained}, with their thresholds. */
  private readonly waiters = new Map<() => void, number>();

  constructor(private readonly options: ConnectionOptions) {
    this.sink = options.sink;
    this.recognised = options.takeOver === undefined;
    this.decoder = new FrameDecoder(limits.handshakeFrameBytes, options.onBuffersGrown);
  }

  /** Starts reading. */
  start(): void {
    void this.readLoop();
  }

  /** Sets new frame size limits and a new sink, effective from the next frame. */
  admit(maxBytesIn: number, maxBytesOut: number, sink: FrameSink): void {
    this.decoder.maxFrameBytes = maxBytesIn;
    this.encoder.maxFrameBytes = maxBytesOut;
    this.sink = sink;
  }

  /** The `host:port` of the other side, or "" if it is unknown. */
  get remote(): string {
    return this.options.socket.remote;
  }

  /** The number of sent bytes that the socket has not accepted yet. */
  get queuedBytes(): number {
    return this.encoder.bytes + this.writingBytes;
  }

  /** The number of bytes held in incomplete incoming frames and in queued outgoing frames. */
  get bufferedBytes(): number {
    return this.queuedBytes + this.decoder.bufferedBytes;
  }

  /**
   * Queues one frame. Returns false without queueing it if the connection has ended or its queue
   * would exceed `queueBytes`. Throws `frame_too_large` if the frame exceeds `maxFrameBytes`, which
   * defaults to the connection's limit. With `mayBorrow`, the frame's large binary values are not
   * copied, so they must never change.
   */
  send(
    frame: Packable,
    queueBytes: number = limits.connectionQueueBytes,
    maxFrameBytes?: number,
    mayBorrow = false,
  ): boolean {
    if (this.closeReason !== null) return false;
    const availableBytes = queueBytes - this.writingBytes;
    if (this.encoder.bytes >= availableBytes) return false;
    const bytes = this.encoder.append(frame, availableBytes, maxFrameBytes, mayBorrow);
    if (bytes === 0) return false;
    this.sentPosition += bytes;
    this.options.counters.framesOut += 1;
    this.options.onBuffersGrown?.(bytes);
    this.scheduleFlush();
    return true;
  }

  /** Like {@link send} with the default limits, for a frame whose binary values never change. */
  sendImmutable(frame: Packable): boolean {
    return this.send(frame, undefined, undefined, true);
  }

  /** The size of the frame that was last passed to {@link send}, whether it was queued or not. */
  get lastFrameBytes(): number {
    return this.encoder.lastPayloadBytes;
  }

  /** Resolves when fewer than `belowBytes` are queued, or the connection has ended. */
  drained(belowBytes: number): Promise<void> {
    if (this.closeReason !== null || this.queuedBytes < belowBytes) return Promise.resolve();
    return new Promise((resolve) => this.waiters.set(resolve, belowBytes));
  }

  /**
   * Closes the connection gracefully. Queued frames and the close frame are delivered if the other
   * side reads them soon. Nothing is sent if the protocol is still unknown, because a client of
   * another protocol would mistake it for a response.
   */
  close(reason: TrilogError): void {
    if (this.closeReason !== null) return;
    if (!this.recognised) return this.abort(reason);
    this.sendCloseFrame(reason);
    this.flushedPosition = this.sentPosition;
    this.lingerTimer = this.options.clock.after(LINGER_MS, () => this.closeSocket());
    this.end(reason);
    if (!this.writing) this.flush();
  }

  /** Closes the connection immediately, without a close frame. */
  abort(reason: TrilogError): void {
    this.end(reason);
    this.closeSocket();
  }

  /** Lets the process exit even though the connection is open. */
  unref(): void {
    this.options.socket.unref();
  }

  /** Returns the size of the next chunk, which is larger if a read filled the previous one. */
  private nextChunkBytes(chunkBytes: number, isFull: boolean): number {
    const maxBytes = Math.floor(this.options.largestChunkBytes?.() ?? Infinity);
    const requested = Math.min(isFull ? chunkBytes * 4 : chunkBytes, MAX_CHUNK_BYTES);
    return Math.min(requested, Math.max(MIN_CHUNK_BYTES, maxBytes));
  }

  private async readLoop(): Promise<void> {
    const { socket, counters } = this.options;
    let chunk = new Uint8Array(MIN_CHUNK_BYTES);
    let usedBytes = 0;
    try {
      while (!this.socketClosed) {
        const count = await socket.read(chunk.subarray(usedBytes));
        if (count === null) return this.abort(connectionClosedError("the other side closed it"));
        // After closing, reads continue only so that a TCP reset does not discard the close frame.
        if (this.closeReason !== null) continue;
        counters.bytesIn += count;
        this.readPosition += count;
        if (this.recognised) this.decoder.push(chunk.subarray(usedBytes, usedBytes + count));
        else if (!this.recognise(chunk.subarray(0, usedBytes + count))) {
          usedBytes += count;
          continue;
        }
        const handling = this.dispatchFrames();
        if (handling !== undefined) await handling;
        const { pendingFrameBytes } = this.decoder;
        this.sink.afterRead?.(pendingFrameBytes > 0);
        if (pendingFrameBytes > UNTHROTTLED_BYTES) {
          const waiting = this.sink.beforeReading?.(pendingFrameBytes);
          if (waiting !== undefined) await waiting;
        }
        usedBytes += count;
        // Delivered frames are views into the chunk, so its filled part is never overwritten.
        if (chunk.length - usedBytes < chunk.length / CHUNK_FREE_SPACE_DIVISOR) {
          const defaultBytes = this.nextChunkBytes(chunk.length, usedBytes === chunk.length);
          chunk = new Uint8Array(Math.max(defaultBytes, this.decoder.expectedBytes));
          if (chunk.length > this.chunkBytes) {
            this.options.onBuffersGrown?.(chunk.length - this.chunkBytes);
          }
          this.chunkBytes = chunk.length;
          usedBytes = this.decoder.moveTo(chunk);
        }
      }
    } catch (thrown) {
      this.fail(thrown);
    }
  }

  /**
   * Detects the protocol from the bytes so far. Returns false if there are too few or they belong
   * to another protocol.
   */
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
      this.closeReason = OTHER_PROTOCOL;
      this.socketEnded.resolve();
      return false;
    }
    const reason = new TrilogError("bad_handshake", "Cannot admit connection: unknown protocol");
    // Any response tells a TLS client that this port has no TLS, whereas silence looks like a crash.
    if (isTls(firstBytes)) this.close(reason);
    else this.abort(reason);
    return false;
  }

  private dispatchFrames(): void | Promise<void> {
    const { clock, counters } = this.options;
    const endMs = clock.monotonicMs() + TIME_SLICE_MS;
    for (let frameCount = 1; this.closeReason === null; frameCount += 1) {
      const payload = this.decoder.next();
      if (payload === null) return;
      counters.framesIn += 1;
      const handling = this.sink.frame(payload);
      if (handling !== undefined) return handling.then(() => this.dispatchFrames());
      if (frameCount % CLOCK_CHECK_FRAMES !== 0 || clock.monotonicMs() < endMs) continue;
      return yieldToEventLoop(clock).then(() => this.dispatchFrames());
    }
  }

  private scheduleFlush(): void {
    if (this.flushScheduled || this.writing) return;
    this.flushScheduled = true;
    queueMicrotask(this.onFlushDue);
  }

  private readonly onFlushDue = (): void => {
    this.flushScheduled = false;
    if (!this.writing) this.flush();
  };

  /**
   * Starts the next write, whose end calls this method again. As an asynchronous function, this loop
   * would allocate a kilobyte for each write.
   */
  private flush(): void {
    const { socket, counters } = this.options;
    this.writing = true;
    try {
      const bytes = this.nextBytes();
      if (bytes !== null) {
        counters.writes += 1;
        socket.write(bytes).then(this.onWritten, this.onWriteFailed);
        return;
      }
      this.writing = false;
      if (this.closeReason === null || this.socketClosed || this.writeClosed) return;
      this.writeClosed = true;
      socket.closeWrite().catch(this.onWriteFailed);
    } catch (thrown) {
      this.onWriteFailed(thrown);
    }
  }

  private nextBytes(): Uint8Array | null {
    const unwritten = this.outgoing?.unwritten ?? null;
    if (unwritten !== null) return unwritten;
    this.outgoing?.release();
    this.outgoing = null;
    if (this.encoder.bytes === 0 || this.socketClosed) return null;
    this.writingBytes = this.encoder.bytes;
    this.outgoing = this.encoder.take();
    this.flushedPosition = this.sentPosition;
    return this.outgoing.unwritten;
  }

  private readonly onWritten = (count: number): void => {
    this.outgoing!.advance(count);
    this.options.counters.bytesOut += count;
    this.writingBytes -= count;
    if (this.waiters.size > 0) this.wakeWaiters();
    this.flush();
  };

  private readonly onWriteFailed = (thrown: unknown): void => {
    this.outgoing = null;
    this.fail(thrown);
    this.writing = false;
  };

  /**
   * Sends the close frame. It is omitted if it is too large, because nothing may prevent a
   * connection from closing.
   */
  private sendCloseFrame(reason: TrilogError): void {
    const closeFrame = this.sink.closeFrame(reason);
    if (closeFrame === null) return;
    try {
      this.send(closeFrame);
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
   * Closes the connection after an error. A `TrilogError` is reported to the other side, while a
   * failed socket is only closed. A broken invariant in a frame handler ends the process.
   */
  fail(thrown: unknown): void {
    if (thrown instanceof TrilogError) return this.close(thrown);
    if (thrown instanceof AssertionError) throw thrown;
    this.abort(
      connectionClosedError(isError(thrown) ? thrown.message : String(thrown), thrown),
    );
  }

  private end(reason: TrilogError): void {
    if (this.closeReason !== null) return;
    this.closeReason = reason;
    this.wakeWaiters();
    this.sink.connectionClosedError(reason);
  }

  private closeSocket(): void {
    if (this.socketClosed) return;
    this.socketClosed = true;
    this.lingerTimer?.cancel();
    this.options.socket.close();
    this.socketEnded.resolve();
  }
}

export function connectionClosedError(reason: string, cause?: unknown): TrilogError {
  return new TrilogError("connection_closed", `Cannot use connection: ${reason}`, { cause });
}
