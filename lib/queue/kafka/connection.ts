/**
 * This module serves one connection of a Kafka client. Responses are sent in the order of their
 * requests. Produce requests start as soon as they arrive, so a client can have many in flight.
 * Every other request waits until all earlier ones have been answered, as in Kafka. As a result, a
 * connection holds at most one large response in memory.
 */

import { releaseBuffer } from "../../base/buffer_pool.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { deferred } from "../../base/deferred.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Socket } from "../../consensus/net/socket.ts";
import type { Dispatcher, KafkaPeer } from "./dispatcher.ts";
import type { UnreadResponses } from "./fetching.ts";
import { FrameReader, frameTooLarge } from "./frame_reader.ts";
import { type Reserve, type StartedRequest, streamLargeProduce } from "./large_produce.ts";
import { apis } from "./messages/mod.ts";
import { ConnectionTickets, type RequestTickets } from "./tickets.ts";

/** A connection is closed after this long without a request. */
const IDLE_MS = 10 * 60_000;
/** Reading pauses when the number or total size of unanswered requests reaches these limits. */
const MAX_PENDING_REQUESTS = 64;
const MAX_PENDING_BYTES = 2 * limits.kafkaRequestBytes;
/**
 * A request above this size lists thousands of items. Once parsed, such a request occupies about
 * `PARSED_SIZE_FACTOR` times its size in memory.
 */
const LARGE_REQUEST_BYTES = 64 * 1024;
const PARSED_SIZE_FACTOR = 16;
/** The first version of ApiVersions that contains the name of the client software (KIP-511). */
const CLIENT_NAME_MIN_VERSION = 3;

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
}

export class KafkaConnection {
  private readonly reader: FrameReader;
  private readonly tickets = new ConnectionTickets();
  private readonly failure = deferred<void>();
  /** Settles when the most recent request has been answered. */
  private lastResponseSent: Promise<void> = Promise.resolve();
  private pendingRequests = 0;
  private pendingBytes = 0;
  /** The memory used by requests that have been read but are still queued. */
  private queuedBytes = 0;
  /** The size of the response that is being written. */
  private unreadBytes = 0;
  /** The total size of the responses that are complete but wait for earlier responses. */
  private readyBytes = 0;
  private resumeReading: (() => void) | null = null;
  private onResponseSent: (() => void) | null = null;
  private isClosed = false;
  private idleTimer: Timer | null = null;
  /**
   * The time at which the last request was read. The idle timer checks this time periodically,
   * because resetting the timer for each request would cost as much as serving a small request.
   */
  private lastRequestMs = 0;

  constructor(private readonly options: KafkaConnectionOptions) {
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
      this.onResponseSent?.();
    }
  }

  private async readRequests(): Promise<void> {
    const { login } = this.options.peer;
    this.scheduleIdleCheck(IDLE_MS);
    for (;;) {
      this.lastRequestMs = this.options.clock.monotonicMs();
      const length = await this.reader.nextLength();
      if (length === null) return;
      if (login.isRequired && length > limits.kafkaLoginBytes) {
        throw frameTooLarge(length, limits.kafkaLoginBytes);
      }
      if (length > limits.kafkaRequestBytes) await this.handleLargeRequest(length);
      else {
        const frame = await this.reader.take(length);
        if (frame === null) return;
        await this.handleRequest(frame);
      }
      this.reportMemoryUse();
      while (
        this.pendingRequests >= MAX_PENDING_REQUESTS || this.pendingBytes > MAX_PENDING_BYTES
      ) {
        await new Promise<void>((resolve) => this.resumeReading = resolve);
      }
    }
  }

  private async handleRequest(frame: Uint8Array): Promise<void> {
    const { dispatcher, peer } = this.options;
    const { length } = frame;
    const tickets = this.tickets.forNextRequest();
    if (isProduce(frame)) {
      return this.queueProduceResponse(length, await this.produce(frame, tickets));
    }
    if (hasClientSoftwareName(frame)) this.tickets.hasClientName = true;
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
    this.queueProduceResponse(
      limits.kafkaRequestBytes,
      await streamLargeProduce(this.reader, length, startRequest, this.options.reserve),
    );
  }

  /**
   * Starts a Produce request and resolves when the broker has started to append all its batches.
   * The connection reads nothing more until then.
   */
  private async produce(frame: Uint8Array, tickets: RequestTickets): Promise<StartedRequest> {
    const { dispatcher, peer } = this.options;
    const response = dispatcher.respond(frame, peer, tickets);
    // A rejection is handled when it is time to send this response.
    response.catch(() => {});
    const { allStarted } = peer.order;
    if (allStarted !== null) {
      this.queuedBytes += frame.length;
      this.reportMemoryUse();
      await allStarted;
      this.queuedBytes -= frame.length;
    }
    return { response };
  }

  /**
   * Queues the response of a Produce request that has started. The closures here must not reference
   * the request, or it would stay in memory until the response is sent.
   */
  private queueProduceResponse(bytes: number, { response }: StartedRequest): void {
    let readyBytes = 0;
    const recordSize = (responseFrame: Uint8Array | null) => {
      readyBytes = responseFrame?.length ?? 0;
      this.readyBytes += readyBytes;
      this.reportMemoryUse();
    };
    // A rejection is handled when it is time to send this response.
    response.then(recordSize, () => {});
    this.respondInOrder(bytes, async () => {
      const responseFrame = await response;
      this.readyBytes -= readyBytes;
      return responseFrame;
    });
  }

  /**
   * Calls `respond` after all earlier requests have been answered, and sends its result. `bytes` is
   * the size of the request.
   */
  private respondInOrder(bytes: number, respond: () => Promise<Uint8Array | null>): void {
    this.pendingRequests += 1;
    this.pendingBytes += bytes;
    this.lastResponseSent = this.lastResponseSent.then(async () => {
      const response = await respond();
      this.tickets.countResponse();
      if (response !== null) await this.write(response);
      this.onResponseSent?.();
      this.pendingRequests -= 1;
      this.pendingBytes -= bytes;
      this.resumeReading?.();
    });
    this.lastResponseSent.catch((thrown) => this.failure.reject(thrown));
  }

  private async write(response: Uint8Array): Promise<void> {
    const { socket, unreadResponses } = this.options;
    const recordSize = (bytes: number) => {
      unreadResponses.add(bytes - this.unreadBytes);
      this.unreadBytes = bytes;
      this.reportMemoryUse();
    };
    recordSize(response.buffer.byteLength);
    try {
      for (let unwritten = response; unwritten.length > 0;) {
        unwritten = unwritten.subarray(await socket.write(unwritten));
      }
      releaseBuffer(response);
    } finally {
      recordSize(0);
    }
  }

  private scheduleIdleCheck(afterMs: number): void {
    const { clock } = this.options;
    this.idleTimer = clock.after(afterMs, () => {
      const remainingMs = this.lastRequestMs + IDLE_MS - clock.monotonicMs();
      if (remainingMs > 0) return this.scheduleIdleCheck(Math.ceil(remainingMs));
      if (this.pendingRequests > 0) return this.scheduleIdleCheck(IDLE_MS);
      const message = "Cannot keep the connection open: the Kafka client is idle";
      this.failure.reject(new TrilogError("connection_closed", message));
    });
  }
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
