/**
 * This module serves one connection of a Kafka client. Responses are sent in the order of their
 * requests. Produce requests start as soon as they arrive, so a client can have many in flight.
 * Every other request waits until all earlier ones have been answered, as in Kafka. As a result, a
 * connection holds at most one large response in memory.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import type { AppendQueue } from "../../base/load/append_queue.ts";
import type { Release } from "../../base/load/byte_reservations.ts";
import { concatBytes } from "../../base/encoding/bytes.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { awaitedLater } from "../../base/async/awaited_later.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { UNTHROTTLED_BYTES } from "../../base/load/request_throttle.ts";
import type { Socket } from "../../consensus/net/socket.ts";
import type { Dispatcher, KafkaPeer } from "./dispatcher.ts";
import type { UnreadResponses } from "./fetch/fetching.ts";
import {
  acquireFrameBytes,
  MAX_SMALL_FRAME_BYTES,
  releaseFrameBytes,
} from "./wire/frame_buffers.ts";
import { FrameReader, frameTooLarge } from "./wire/frame_reader.ts";
import { type Reserve, type StartedRequest, streamLargeProduce } from "./produce/large_produce.ts";
import { apis } from "./messages/mod.ts";
import { ConnectionTickets, type RequestTickets } from "./transactions/tickets.ts";
import { BulkPacer } from "../../base/load/bulk_turns.ts";

/** A connection is closed after this long without a request. */
const IDLE_MS = 10 * 60_000;
/** Reading pauses when the number or total size of unanswered requests reaches these limits. */
const MAX_PENDING_REQUESTS = 64;
const MAX_PENDING_BYTES = 2 * limits.kafkaRequestBytes;
/** After a stall, a change must see the end of the stream behind the requests that follow it. */
const MAX_PENDING_AFTER_STALL = 1_024;
/**
 * A request above this size lists thousands of items. Once parsed, such a request occupies about
 * `PARSED_SIZE_FACTOR` times its size in memory.
 */
const LARGE_REQUEST_BYTES = 64 * 1024;
const PARSED_SIZE_FACTOR = 16;
/** The first version of ApiVersions that contains the name of the client software (KIP-511). */
const CLIENT_NAME_MIN_VERSION = 3;
/** A connection's later requests, which may be heartbeats, wait behind a delayed Produce request. */
const MAX_PRODUCE_DELAY_MS = 500;

export interface KafkaConnectionOptions {
  readonly socket: Pick<Socket, "read" | "write">;
  /** The bytes that were already read from the socket. */
  readonly firstBytes: Uint8Array;
  readonly clock: Clock;
  readonly dispatcher: Dispatcher;
  readonly peer: KafkaPeer;
  readonly unreadResponses: UnreadResponses;
  /** Reports how much memory the connection uses. See `OtherConnection.hold`. */
  readonly hold: (bytes: number) => void;
  /** Waits for the memory of a large batch. See `OtherConnection.reserve`. */
  readonly reserve?: Reserve;
  /** Waits until a small server may read a request. A result of null closes the connection. */
  readonly waitForTurn?: Reserve | null;
  readonly appends?: AppendQueue | undefined;
  /** While it returns true, a request ends the connection, after which every client tries again. */
  readonly isClusterClosed?: (() => boolean) | undefined;
}

/** A response frame, or null if the client expects none. */
type Response = Uint8Array | null;

/** A request whose response has not been written yet. */
interface PendingRequest {
  readonly bytes: number;
  /** The response of a request that has started, or the function that starts the request. */
  readonly response: Promise<Response> | (() => Promise<Response>);
  /** The response, if it was complete before those of the earlier requests had been written. */
  ready: Response | undefined;
  readonly endTurn: Release | null;
}

export class KafkaConnection {
  private readonly reader: FrameReader;
  private readonly tickets = new ConnectionTickets();
  private readonly failure = Promise.withResolvers<void>();
  /** The requests in the order of their arrival. */
  private readonly pending: PendingRequest[] = [];
  private pendingBytes = 0;
  /** The memory used by requests that have been read but are still queued. */
  private queuedBytes = 0;
  /** The size of the response that is being written. */
  private unreadBytes = 0;
  /** The total size of the responses that are complete but wait for earlier responses. */
  private readyBytes = 0;
  /** Ends the turn of the request that is being read, if it has been throttled. */
  private endTurn: Release | null = null;
  private resumeReading: (() => void) | null = null;
  private onResponseSent: (() => void) | null = null;
  private isClosed = false;
  private idleTimer: Timer | null = null;
  /**
   * The time at which the last request was read. The idle timer checks this time periodically,
   * because resetting the timer for each request would cost as much as serving a small request.
   */
  private lastRequestMs = 0;
  private readonly bulk: BulkPacer;

  constructor(private readonly options: KafkaConnectionOptions) {
    this.bulk = new BulkPacer(options.clock);
    this.reader = new FrameReader(options.socket, options.firstBytes, () => this.reportMemoryUse());
    // A fetch starts only when all earlier responses have been written.
    const sent = () =>
      new Promise<void>((resolve) => this.isClosed ? resolve() : this.onResponseSent = resolve);
    options.peer.responsePath = { ready: () => Promise.resolve(), sent };
  }

  /**
   * Reports the connection's memory use. A Produce request no longer counts once it has started,
   * because any further delay is caused by the broker and not by the client, and because the
   * connection retains only the response. Other requests count while they are queued, but a
   * well-behaved client queues only small requests.
   */
  private reportMemoryUse(): void {
    const { unreadBytes, readyBytes, queuedBytes, reader } = this;
    this.options.hold(reader.extraBufferBytes + unreadBytes + readyBytes + queuedBytes);
  }

  /**
   * Serves requests until the client disconnects or is idle. Rejects if the client violates the
   * protocol.
   */
  async serve(): Promise<void> {
    try {
      await Promise.race([this.readRequests(), this.failure.promise]);
    } finally {
      this.idleTimer?.cancel();
      this.isClosed = true;
      this.endTurn?.();
      this.onResponseSent?.();
    }
  }

  private async readRequests(): Promise<void> {
    const { peer: { login }, waitForTurn } = this.options;
    this.scheduleIdleCheck(IDLE_MS);
    for (;;) {
      this.lastRequestMs = this.options.clock.monotonicMs();
      const length = await this.reader.nextLength();
      if (length === null || this.options.isClusterClosed?.()) return;
      if (login.isRequired && length > limits.kafkaLoginBytes) {
        throw frameTooLarge(length, limits.kafkaLoginBytes);
      }
      if (waitForTurn && length > UNTHROTTLED_BYTES) {
        this.endTurn = await waitForTurn(length);
        if (this.endTurn === null) return;
      }
      if (length > limits.kafkaRequestBytes) await this.handleLargeRequest(length);
      else {
        const frame = this.reader.takeBuffered(length) ?? await this.reader.take(length);
        if (frame === null) return;
        const starting = this.handleRequest(frame);
        if (starting !== null) await starting;
      }
      this.reportMemoryUse();
      this.bulk.charge(length);
      const pause = this.bulk.pause();
      if (pause !== undefined) await pause;
      while (this.isFull()) {
        await new Promise<void>((resolve) => this.resumeReading = resolve);
      }
    }
  }

  private isFull(): boolean {
    const { isChanging, stalls } = this.options.peer;
    const readsAhead = isChanging && stalls.hasStalledSince(-Infinity);
    const maxRequests = readsAhead ? MAX_PENDING_AFTER_STALL : MAX_PENDING_REQUESTS;
    return this.pending.length >= maxRequests || this.pendingBytes > MAX_PENDING_BYTES;
  }

  /** Returns null, or a promise that must resolve before the connection reads the next request. */
  private handleRequest(frame: Uint8Array): Promise<void> | null {
    const tickets = this.tickets.forNextRequest();
    if (isProduce(frame)) {
      const { dispatcher, peer, appends } = this.options;
      if (appends?.isLimiting) return this.produceInTurn(appends, frame, tickets);
      this.respondInOrder(frame.length, dispatcher.respond(frame, peer, tickets));
      return peer.order.allStarted && this.holdUntilStarted(frame.length);
    }
    this.queueRequest(frame, tickets);
    return null;
  }

  /** A refusal could let a later batch overtake this one, so the connection pauses instead. */
  private async produceInTurn(
    appends: AppendQueue,
    frame: Uint8Array,
    tickets: RequestTickets,
  ): Promise<void> {
    const { dispatcher, peer } = this.options;
    const started = Promise.withResolvers<void>();
    const start = () => {
      started.resolve();
      return dispatcher.respond(frame, peer, tickets);
    };
    this.respondInOrder(frame.length, appends.run({ start, maxWaitMs: MAX_PRODUCE_DELAY_MS }));
    await started.promise;
    await this.holdUntilStarted(frame.length);
  }

  private queueRequest(frame: Uint8Array, tickets: RequestTickets): void {
    const { clock, dispatcher, peer } = this.options;
    const { length } = frame;
    if (hasClientSoftwareName(frame)) this.tickets.recordHandshake(clock.monotonicMs());
    const bytes = length > LARGE_REQUEST_BYTES ? length * PARSED_SIZE_FACTOR : length;
    this.queuedBytes += bytes;
    this.respondInOrder(length, async () => {
      const response = await dispatcher.respond(frame, peer, tickets);
      this.queuedBytes -= bytes;
      return response;
    });
  }

  private async handleLargeRequest(length: number): Promise<void> {
    const tickets = this.tickets.forNextRequest();
    const startRequest = (request: Uint8Array) => this.produce(request, tickets);
    const { reserve } = this.options;
    const { response } = await streamLargeProduce(this.reader, length, startRequest, reserve);
    this.respondInOrder(limits.kafkaRequestBytes, response);
  }

  /**
   * Starts a Produce request and resolves when the broker has started to append all its batches.
   * The connection reads nothing more until then.
   */
  private async produce(frame: Uint8Array, tickets: RequestTickets): Promise<StartedRequest> {
    const { dispatcher, peer } = this.options;
    const response = dispatcher.respond(frame, peer, tickets);
    awaitedLater(response);
    await this.holdUntilStarted(frame.length);
    return { response };
  }

  /** Counts the bytes of a Produce request as queued until all its batches have started. */
  private async holdUntilStarted(bytes: number): Promise<void> {
    const { allStarted } = this.options.peer.order;
    if (allStarted === null) return;
    this.queuedBytes += bytes;
    this.reportMemoryUse();
    await allStarted;
    this.queuedBytes -= bytes;
  }

  /**
   * Sends a response after all earlier requests have been answered. If `response` is a function, it
   * is called only then. `bytes` is the size of the request.
   */
  private respondInOrder(bytes: number, response: PendingRequest["response"]): void {
    const request: PendingRequest = { bytes, response, ready: undefined, endTurn: this.endTurn };
    this.endTurn = null;
    this.pendingBytes += bytes;
    if (this.pending.push(request) === 1) return void this.sendResponses();
    if (typeof response === "function") return;
    response.then((frame) => {
      request.ready = frame;
      this.readyBytes += frame?.length ?? 0;
      this.reportMemoryUse();
    }, ignoreBecause("`sendResponses` handles it"));
  }

  /** Answers the pending requests. After a failure they stay pending, so that none is answered. */
  private async sendResponses(): Promise<void> {
    const { pending, options: { socket } } = this;
    try {
      while (pending.length > 0) {
        const { response } = pending[0];
        const first = await (typeof response === "function" ? response() : response);
        // The next responses are often completed by the same commit, one microtask later.
        if (pending.length > 1) await Promise.resolve();
        const responses = this.takeResponses(first);
        const bytes = joinResponses(responses);
        if (bytes !== null) {
          this.bulk.charge(bytes.length);
          this.setUnreadBytes(bytes.buffer.byteLength);
          let written = await socket.write(bytes);
          while (written < bytes.length) written += await socket.write(bytes.subarray(written));
          releaseFrameBytes(bytes);
          this.setUnreadBytes(0);
        }
        this.onResponseSent?.();
        for (let at = 0; at < responses.length; at += 1) {
          const answered = pending.shift()!;
          this.pendingBytes -= answered.bytes;
          answered.endTurn?.();
        }
        this.resumeReading?.();
      }
    } catch (thrown) {
      this.setUnreadBytes(0);
      for (const { endTurn } of pending) endTurn?.();
      this.failure.reject(thrown);
    }
  }

  /**
   * Returns the response to the first pending request, followed by those that are ready and can
   * share its write. Each write costs both sides a system call.
   */
  private takeResponses(first: Response): Response[] {
    const { pending } = this;
    const responses = [first];
    let bytes = first?.length ?? 0;
    for (let at = 1; at < pending.length; at += 1) {
      const { ready } = pending[at];
      bytes += ready?.length ?? 0;
      if (ready === undefined || bytes > MAX_SMALL_FRAME_BYTES) break;
      responses.push(ready);
    }
    for (let at = 0; at < responses.length; at += 1) {
      this.readyBytes -= pending[at].ready?.length ?? 0;
      this.tickets.countResponse();
    }
    return responses;
  }

  private setUnreadBytes(bytes: number): void {
    this.options.unreadResponses.add(bytes - this.unreadBytes);
    this.unreadBytes = bytes;
    this.reportMemoryUse();
  }

  private scheduleIdleCheck(afterMs: number): void {
    const { clock } = this.options;
    this.idleTimer = clock.after(afterMs, () => {
      const remainingMs = this.lastRequestMs + IDLE_MS - clock.monotonicMs();
      if (remainingMs > 0) return this.scheduleIdleCheck(Math.ceil(remainingMs));
      if (this.pending.length > 0) return this.scheduleIdleCheck(IDLE_MS);
      const message = "Cannot keep the connection open: the Kafka client is idle";
      this.failure.reject(new TrilogError("connection_closed", message));
    });
  }
}

/** Returns the bytes to write for consecutive responses, or null if there are none. */
function joinResponses(responses: readonly Response[]): Uint8Array | null {
  if (responses.length === 1) return responses[0];
  const frames = responses.filter((response) => response !== null);
  if (frames.length === 0) return null;
  const joined = concatBytes(frames, acquireFrameBytes);
  for (const frame of frames) releaseFrameBytes(frame);
  return joined;
}

/** Returns whether a frame is a Produce request. A request begins with its API key, an int16. */
function isProduce(frame: Uint8Array): boolean {
  return frame[0] === 0 && frame[1] === apis.Produce.key;
}

/**
 * Returns whether a frame is an ApiVersions request that names the client software. The version is
 * the int16 after the API key.
 */
function hasClientSoftwareName(frame: Uint8Array): boolean {
  return frame[0] === 0 && frame[1] === apis.ApiVersions.key && frame[3] >= CLIENT_NAME_MIN_VERSION;
}
