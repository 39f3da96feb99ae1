/**
 * This module implements the HTTP server. It uses `node:http` because `Deno.serve` drops the body
 * of a GET request. It limits what a client may send and how long that may take, and knows nothing
 * about routes.
 */

import { Buffer } from "node:buffer";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createSecureServer, Server as SecureServer } from "node:https";
import { type AddressInfo, connect, type Server as Listener, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { type Logger, silentLogger } from "../../../base/logging/logger.ts";
import { awaitedLater } from "../../../base/async/awaited_later.ts";
import { logFailure } from "../../../base/logging/failure_log.ts";
import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { utf8 } from "../../../base/encoding/bytes.ts";
import { type Clock, sleep, type Timer, yieldToEventLoop } from "../../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import { ByteReservations, type Release } from "../../../base/load/byte_reservations.ts";
import { limits } from "../../../base/limits.ts";
import { requestThrottle, UNTHROTTLED_BYTES } from "../../../base/load/request_throttle.ts";
import { formatAddress } from "../../../consensus/net/addresses/address.ts";
import type { Certificate } from "../../../consensus/net/tls/tls.ts";
import { limitHandshakes } from "../../../consensus/net/tls/tls_handshakes.ts";
import { type Closable, Connections } from "./connections.ts";
import {
  type BodyRules,
  type EntryRefusal,
  failure,
  type HttpRequest,
  type HttpResponse,
  mayHaveLargeBody,
  requestError,
  type RequestHead,
  unreadableRequestError,
} from "../message.ts";
import { bodyOf, discardBody, LATE_REQUEST_REASON, LateBodyError } from "./system_body.ts";

/** How often connections are checked for headers that take too long to arrive. */
const SLOW_REQUEST_CHECK_MS = 500;
/** How often the server checks that it still accepts connections. */
const LISTENER_CHECK_MS = 2_000;

/** The maximum number of concurrent TLS handshakes, which count as connections. */
const MAX_HANDSHAKES = 256;

const DEFAULT_BODY_RULES: BodyRules = { maxBytes: limits.httpBodyBytes, refuse: failure };
const LARGE_BODY_RULES: BodyRules = { maxBytes: limits.httpMessagesBodyBytes, refuse: failure };
/**
 * Larger bodies and responses wait for each other. Otherwise a few of them would exhaust the memory
 * of all requests, and would cause each other's failure.
 */
export const LARGE_BYTES = 8 * 1024 * 1024;
/**
 * A throttled body delays others for at most this time. It is long because a handler keeps its
 * copies while it retries, which it does for several seconds when the memory is full.
 */
const THROTTLE_EXPIRY_MS = 5_000;
/** This leaves time for the handler within the 30 s after which Java's SDK for SQS gives up. */
const THROTTLE_WAIT_MS = 15_000;
/**
 * One change can wake all streams at once. Their parts therefore wait for each other, so that they
 * use only half of the limit on unread responses. Parts up to this size need not wait, because those
 * of all connections fit into the other half.
 */
const SMALL_PART_BYTES = limits.httpUnreadBytes / 2 / limits.httpConnections;
/** A client that has not read a part after this long no longer delays the other streams. */
const PART_RESERVATION_MS = 1_000;
/** A client must read this much of a response within `limits.httpReadMs`. */
const RESPONSE_PART_BYTES = 256 * 1024;
/** The time of a slower upload does not count towards the age of its request. */
const SLOW_UPLOAD_MS = 10_000;
const CLOSE_WAIT_MS = 250;

/** The address to listen on. */
interface ListenAddress {
  readonly host: string;
  /** The port, or 0 to let the system choose one. */
  readonly port: number;
}

export interface HttpServerOptions {
  /** The certificate and key in PEM format. If they are set, only HTTPS is served. */
  readonly certificate?: Certificate | undefined;
  readonly clock: Clock;
  /** Receives the failures of the listener. */
  readonly logger?: Logger;
  /** Answers a request. It must not reject. */
  readonly handle: (request: HttpRequest) => Promise<HttpResponse>;
  /** Returns the rules for a request of another API on this port, or null for the usual ones. */
  readonly bodyRules?: ((head: RequestHead) => BodyRules | null) | undefined;
  /** Is asked before the body of a request is read. A result of null lets the request in. */
  readonly refuseAtEntry?: ((head: RequestHead) => EntryRefusal | null) | undefined;
  /**
   * The maximum number of open connections. Defaults to `limits.httpConnections`. See
   * {@link Connections}.
   */
  readonly maxConnections?: number;
  /** Lowers the total size of the bodies that are being received or handled, and throttles them. */
  readonly maxBodiesBytes?: number | undefined;
  /** Returns whether the process has memory for a throttled body above `limits.httpBodyBytes`. */
  readonly makeRoomForBody?: ((bytes: number) => boolean) | undefined;
  /**
   * The time within which the headers of a request must arrive, and then its body, in
   * milliseconds. Defaults to `limits.httpArrivalMs`.
   */
  readonly arrivalMs?: number;
  /** The timeout of a TLS handshake, in milliseconds. Defaults to `limits.handshakeMs`. */
  readonly handshakeMs?: number;
}

/** A connection that another listener has accepted. */
interface AdoptedConnection {
  readonly ended: Promise<void>;
  /**
   * The time since which the connection has been idle, or null if it has had a request at or since
   * the last check.
   */
  idleSinceMs: number | null;
}

export class HttpServer {
  /** The total size of the request bodies that are being received or processed. */
  private bodiesBytes = 0;
  /** The total final size of those that have taken longer than `arrivalMs`. */
  private slowBodiesBytes = 0;
  private readonly connections: Connections<Closable>;
  private readonly adoptedConnections = new Map<Duplex & Closable, AdoptedConnection>();
  /** The maximum number of concurrent TLS handshakes, or 0 without TLS. */
  private readonly maxHandshakes: number;
  private readonly usedSockets = new WeakSet<Socket>();
  private closing = false;
  /** The controllers that end the streaming responses and the longest polls. */
  private readonly streams = new Set<AbortController>();

  private readonly largeBodies: ByteReservations;
  private readonly throttle: ByteReservations | null;
  private readonly largeResponses: ByteReservations;
  private readonly streamedParts: ByteReservations;

  private certificate: Certificate | null;
  private server: Server;
  /** The port that was first bound. The server binds it again if it loses the listener. */
  private port = 0;
  private checkTimer: Timer | null = null;
  /** The number of consecutive probes that the listener did not accept. */
  private failedProbes = 0;
  private readonly maxBodiesBytes: number;

  /** `listenAddress` is null for a server that receives its connections through {@link adopt}. */
  private constructor(
    private readonly options: HttpServerOptions,
    private readonly listenAddress: ListenAddress | null,
  ) {
    this.certificate = options.certificate ?? null;
    const { certificate, maxConnections = limits.httpConnections } = options;
    this.maxHandshakes = certificate === undefined
      ? 0
      : Math.min(MAX_HANDSHAKES, Math.ceil(maxConnections / 4));
    this.connections = new Connections(maxConnections - this.maxHandshakes);
    this.maxBodiesBytes = Math.min(limits.httpBodiesBytes, options.maxBodiesBytes ?? Infinity);
    const largeBytes = Math.min(2 * limits.httpMessagesBodyBytes, this.maxBodiesBytes);
    this.largeBodies = new ByteReservations(options.clock, largeBytes);
    this.throttle = requestThrottle(options.clock, options.maxBodiesBytes, THROTTLE_EXPIRY_MS);
    // Only one large response is sent at a time.
    this.largeResponses = new ByteReservations(options.clock, 0);
    this.streamedParts = new ByteReservations(
      options.clock,
      limits.httpUnreadBytes / 2,
      PART_RESERVATION_MS,
    );
    this.server = this.newServer();
  }

  /** Starts a server on a port. Rejects with `usage` if the port cannot be bound. */
  static async listen(options: HttpServerOptions & ListenAddress): Promise<HttpServer> {
    const server = new HttpServer(options, options);
    await server.bind(options.port);
    ({ port: server.port } = server.server.address() as AddressInfo);
    server.scheduleCheck();
    return server;
  }

  /** Creates a server without a port, for connections that another listener accepts. */
  static withoutListener(options: Omit<HttpServerOptions, "certificate">): HttpServer {
    const server = new HttpServer(options, null);
    // Node starts checking for slow requests only after this event.
    server.server.emit("listening");
    // The runtime closes each connection after its response unless the server is listening, although
    // the response has promised to keep it open. The client's next request would then fail.
    Object.defineProperty(server.server, "listening", { get: () => !server.closing });
    // The runtime's idle timer works only on its own sockets, so `closeIdle` replaces it.
    server.server.keepAliveTimeout = 0;
    server.scheduleCheck();
    return server;
  }

  /** Serves an accepted connection until it ends. */
  async adopt(stream: Duplex & Closable): Promise<void> {
    const ended = new Promise<void>((resolve) => stream.once("close", () => resolve()));
    this.adoptedConnections.set(stream, { ended, idleSinceMs: null });
    this.server.emit("connection", stream);
    await ended;
    this.adoptedConnections.delete(stream);
  }

  /** Returns whether a connection has no pending request. */
  isIdle(stream: Closable): boolean {
    return this.connections.isIdle(stream);
  }

  /** Uses another certificate for new connections. */
  renewCertificate(certificate: Certificate): void {
    this.certificate = certificate;
    if (this.server instanceof SecureServer) this.server.setSecureContext({ ...certificate });
  }

  private newServer(): Server {
    const arrivalMs = this.options.arrivalMs ?? limits.httpArrivalMs;
    const options = {
      headersTimeout: arrivalMs,
      // The runtime would count the time for which a large body waits for its turn.
      requestTimeout: 0,
      connectionsCheckingInterval: SLOW_REQUEST_CHECK_MS,
      keepAliveTimeout: limits.httpIdleMs,
      maxHeaderSize: limits.httpHeaderBytes,
    };
    const server = this.certificate === null ? createServer(options) : createSecureServer({
      ...options,
      ...this.certificate,
      handshakeTimeout: this.options.handshakeMs ?? limits.handshakeMs,
    });
    const onConnection = (socket: Socket) => {
      this.connections.add(socket);
      socket.on("close", () => this.connections.remove(socket));
    };
    if (this.certificate === null) server.on("connection", onConnection);
    else {
      limitHandshakes(server, this.maxHandshakes);
      server.on("secureConnection", onConnection);
    }
    server.on("request", (request, response) => this.receive(request, response));
    server.on("clientError", refuseInvalidInput);
    return server;
  }

  private bind(port: number): Promise<void> {
    const { host } = this.listenAddress!;
    return new Promise((resolve, reject) => {
      this.server.once("error", (error: Error & { code?: string }) => {
        const reason = error.code === "EADDRINUSE" ? "the address is in use" : error.message;
        reject(new TrilogError("usage", `Cannot serve HTTP on ${host}:${port}: ${reason}`));
      });
      this.server.listen(port, host, () => resolve());
    });
  }

  /**
   * Schedules the next periodic check. The runtime's listener may stop accepting permanently after
   * the process runs out of file descriptors. The server detects that by probing its own port, and
   * then binds the port again.
   */
  private scheduleCheck(): void {
    if (this.closing) return;
    this.checkTimer = this.options.clock.after(LISTENER_CHECK_MS, async () => {
      this.connections.closeSlow(this.options.clock.monotonicMs());
      this.closeIdle(this.options.clock.monotonicMs());
      if (this.listenAddress !== null) await this.checkListener();
      this.scheduleCheck();
    });
  }

  /**
   * Closes idle connections that other listeners have accepted. The runtime does that only for
   * connections that this server has accepted itself.
   */
  private closeIdle(nowMs: number): void {
    for (const [stream, connection] of this.adoptedConnections) {
      connection.idleSinceMs = this.isIdle(stream) ? connection.idleSinceMs ?? nowMs : null;
      if (nowMs - (connection.idleSinceMs ?? nowMs) > limits.httpIdleMs) stream.destroy();
    }
  }

  private async checkListener(): Promise<void> {
    // The address is null if the last attempt to bind the port failed.
    if (this.server.address() !== null) {
      const accepts = await isAccepting(this.server, this.options.clock);
      this.failedProbes = accepts ? 0 : this.failedProbes + 1;
      if (this.closing || this.failedProbes < 2) return;
      this.failedProbes = 0;
      this.server.close();
    }
    this.server = this.newServer();
    const { logger = silentLogger } = this.options;
    // If binding fails, the next check tries again.
    await this.bind(this.port).catch(
      logFailure(logger, "cannot listen for HTTP again yet", {}, "warn"),
    );
  }

  /** The address that is actually bound. */
  get address(): string {
    const { address: hostname, port } = this.server.address() as AddressInfo;
    return formatAddress({ hostname, port });
  }

  /** Stops accepting requests, ends streaming responses, and waits for the requests in flight. */
  async close(): Promise<void> {
    this.closing = true;
    this.checkTimer?.cancel();
    const closed = new Promise<void>((resolve) => this.server.close(() => resolve()));
    this.server.closeIdleConnections();
    for (const stream of this.adoptedConnections.keys()) if (this.isIdle(stream)) stream.destroy();
    for (const stream of this.streams) stream.abort();
    await Promise.all([closed, ...[...this.adoptedConnections.values()].map(({ ended }) => ended)]);
  }

  /** Closes all connections immediately. */
  closeNow(): void {
    this.server.closeAllConnections();
    for (const stream of this.adoptedConnections.keys()) stream.destroy();
  }

  private receive(request: IncomingMessage, response: ServerResponse): void {
    if (!this.connections.acceptsRequest(request.socket)) return;
    const adopted = this.adoptedConnections.get(request.socket);
    if (adopted !== undefined) adopted.idleSinceMs = null;
    const isReused = this.usedSockets.has(request.socket);
    this.usedSockets.add(request.socket);
    const head = headOf(request);
    // The shortcut bypasses the limits on bodies and on unread responses, so it must need neither.
    const isSimple = Number(request.headers["content-length"]) <= UNTHROTTLED_BYTES &&
      response.socket !== null && response.shouldKeepAlive && !this.closing;
    const refusal = isSimple ? this.options.refuseAtEntry?.(head) : null;
    if (!refusal) return void this.serve(request, head, response);
    const { status, headers, body } = refusal.response;
    const allHeaders = { ...headers, "content-length": Buffer.byteLength(body) };
    const send = () => response.writeHead(status, allHeaders).end(body);
    request.resume();
    // A new connection may already have waited for seconds before it was accepted.
    if (isReused) void refusal.turn().then(send);
    else send();
  }

  /** Reads a request immediately, and answers it after all earlier requests on its connection. */
  private async serve(
    request: IncomingMessage,
    head: RequestHead,
    response: ServerResponse,
  ): Promise<void> {
    const disconnected = new AbortController();
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const end = () => {
      if (!response.writableFinished) disconnected.abort();
      resolve();
    };
    response.on("close", end);
    const { reserve, free } = this.bodyMemory();
    const rules = this.options.bodyRules?.(head) ??
      (mayHaveLargeBody(head) ? LARGE_BODY_RULES : DEFAULT_BODY_RULES);
    const declaredBytes = Number(request.headers["content-length"] ?? 0);
    const { clock, arrivalMs = limits.httpArrivalMs } = this.options;
    const { maxBytes } = rules;
    const admitSlow = () => this.admitSlowBody(declaredBytes || maxBytes, body);
    const readBody = () => bodyOf(request, { clock, maxBytes, arrivalMs, reserve, admitSlow });
    const mayWait = declaredBytes > UNTHROTTLED_BYTES || "transfer-encoding" in request.headers;
    const releases: Release[] | null = mayWait && declaredBytes <= rules.maxBytes ? [] : null;
    const body: Promise<Uint8Array> = releases === null
      ? readBody()
      : this.readInTurn(declaredBytes, readBody, releases, disconnected.signal);
    awaitedLater(body);
    const startMs = clock.monotonicMs();
    // A shared port accepts connections until the process ends. The handler may already be closed,
    // and its failure would not tell the client that nothing was executed.
    const arrivedClosing = this.closing;
    const answer = async () => {
      try {
        const bytes = await body;
        if (arrivedClosing) throw requestError("shutting_down", "the server is shutting down");
        const isSlow = head.headers["trilog-sent-at"] !== undefined &&
          clock.monotonicMs() - startMs > SLOW_UPLOAD_MS;
        const answer = await this.options.handle(requestOf(request, head, bytes, {
          uploadMs: isSlow ? await this.awaitedUploadMs(startMs, disconnected.signal) : 0,
          signal: disconnected.signal,
          isServerStopping: () => this.closing,
          stopSignal: () => this.stopSignalUntil(ended),
        }));
        const isSingleResponse = answer.parts === undefined || request.method === "HEAD";
        if (isSingleResponse && answer.body.length > LARGE_BYTES) {
          const release = await this.largeResponses.reserve(1, disconnected.signal);
          void ended.then(release);
        }
        if (isSingleResponse) this.send(response, answer);
        else await this.stream(response, answer, answer.parts!, disconnected);
      } catch (thrown) {
        await this.refuse(request, response, rules, toTrilogError(thrown));
      }
      await ended;
      this.connections.sent(request.socket);
      // The runtime only half-closes an adopted connection, which would leave its sender blocked.
      if (!request.complete) request.socket.destroy();
      // Requests that are pipelined after the last response would get no response, so they must not
      // be executed.
      if (!response.shouldKeepAlive) this.connections.remove(request.socket);
    };
    // A queued response gets no `close` event when its connection closes, so `end` is also passed
    // as the callback for a disconnect.
    await this.connections.respondInOrder(request.socket, answer, end);
    free();
    if (releases !== null) {
      void body.catch(ignoreBecause("the response has reported it")).then(() =>
        releases.forEach((end) => end())
      );
    }
  }

  /** Returns the functions that count the memory of one body. */
  private bodyMemory(): { reserve(bytes: number): boolean; free(): void } {
    let reservedBytes = 0;
    const reserve = (bytes: number) => {
      reservedBytes += bytes;
      this.bodiesBytes += bytes;
      if (this.bodiesBytes <= this.maxBodiesBytes) return true;
      // Bodies arrive interleaved, so all would fail if a refused one kept its memory until its end.
      this.bodiesBytes -= reservedBytes;
      reservedBytes = 0;
      return false;
    };
    return { reserve, free: () => void (this.bodiesBytes -= reservedBytes) };
  }

  /** Slow bodies keep their memory for minutes, so they must leave half of it to the others. */
  private admitSlowBody(bytes: number, arrival: Promise<unknown>): boolean {
    if (this.slowBodiesBytes + bytes > this.maxBodiesBytes / 2) return false;
    this.slowBodiesBytes += bytes;
    const release = () => void (this.slowBodiesBytes -= bytes);
    arrival.then(release, release);
    return true;
  }

  /**
   * Reads a body when it has its reservations, which are added to `releases`. A body of unknown
   * length is read first, and then waits before it is handled.
   */
  private async readInTurn(
    declaredBytes: number,
    read: () => Promise<Uint8Array>,
    releases: Release[],
    disconnected: AbortSignal,
  ): Promise<Uint8Array> {
    const body = declaredBytes === 0 ? await read() : null;
    const bytes = body?.length ?? declaredBytes;
    const reserve = async (reservations: ByteReservations, maxWaitMs: number) => {
      const release = await reservations.reserveWithin(maxWaitMs, bytes, disconnected);
      if (release !== null) return void releases.push(release);
      throw unreadableRequestError("the server is receiving too many large requests", "overloaded");
    };
    if (declaredBytes > LARGE_BYTES) await reserve(this.largeBodies, limits.httpUploadWaitMs);
    if (this.throttle !== null && bytes > UNTHROTTLED_BYTES) {
      await reserve(this.throttle, THROTTLE_WAIT_MS);
      if (bytes > limits.httpBodyBytes && this.options.makeRoomForBody?.(bytes) === false) {
        const reason = `the server has too little free memory for a body of ${bytes} bytes. ` +
          "Send smaller requests, or give the server more memory";
        throw unreadableRequestError(reason, "overloaded");
      }
    }
    return body ?? await read();
  }

  /** Answers a request whose body may be unread, so that its connection cannot be reused. */
  private async refuse(
    request: IncomingMessage,
    response: ServerResponse,
    rules: BodyRules,
    error: TrilogError,
  ): Promise<void> {
    response.shouldKeepAlive = false;
    // Abort a response that has already started, so that the client does not mistake it for a
    // complete one.
    if (response.headersSent) return void response.destroy();
    const refusal = rules.refuse(error);
    if (error instanceof LateBodyError) return this.send(response, { ...refusal, status: 408 });
    if (response.destroyed) return;
    response.write(this.sendHead(response, refusal));
    await discardBody(request, this.options.clock);
    response.end();
  }

  /**
   * Streams a response. It requests the next chunk when the operating system has accepted the
   * previous one.
   */
  private async stream(
    response: ServerResponse,
    { status, headers, body }: HttpResponse,
    parts: AsyncIterable<string>,
    disconnected: AbortController,
  ): Promise<void> {
    const { socket } = response;
    response.shouldKeepAlive = false;
    response.writeHead(status, { ...headers, "cache-control": "no-store" });
    response.write(body);
    this.streams.add(disconnected);
    let settle = () => {};
    response.once("close", () => settle());
    try {
      for await (const part of parts) {
        if (response.destroyed || socket === null) break;
        const release = await this.reservePart(Buffer.byteLength(part), disconnected.signal);
        if (release === null || response.destroyed) {
          release?.();
          break;
        }
        const bytes = utf8(part);
        this.recordSending(socket, bytes);
        await new Promise<void>((resolve) => {
          settle = resolve;
          response.write(bytes, () => resolve());
        });
        this.connections.sent(socket);
        release();
      }
    } finally {
      this.streams.delete(disconnected);
    }
    response.end();
  }

  /** Resolves when a stream may send a part, or with null if `signal` aborts first. */
  private reservePart(bytes: number, signal: AbortSignal): Promise<Release | null> {
    if (bytes <= SMALL_PART_BYTES) return Promise.resolve(() => {});
    return bytes > LARGE_BYTES
      ? this.largeResponses.reserve(1, signal)
      : this.streamedParts.reserve(bytes, signal);
  }

  private recordSending(socket: Socket, { length }: Uint8Array): void {
    // Escapes can make one large message exceed the limit for all unread responses.
    const countedBytes = Math.min(length, limits.httpMessagesBodyBytes);
    this.connections.sending(socket, countedBytes, this.options.clock.monotonicMs());
  }

  private send(response: ServerResponse, answer: HttpResponse): void {
    if (!response.destroyed) this.sendBody(response, this.sendHead(response, answer));
  }

  /** Writes a long body in parts, because the runtime reports no progress within one write. */
  private sendBody(response: ServerResponse, bytes: Uint8Array): void {
    const { socket } = response;
    if (bytes.length <= RESPONSE_PART_BYTES || socket === null || response.req.method === "HEAD") {
      return void response.end(bytes);
    }
    response.write(bytes.subarray(0, RESPONSE_PART_BYTES), (error) => {
      if (error || response.destroyed) return;
      this.connections.progressed(socket, this.options.clock.monotonicMs());
      this.sendBody(response, bytes.subarray(RESPONSE_PART_BYTES));
    });
  }

  /**
   * Returns how long a slow body took, or 0 if its caller has gone. A caller that has given up has closed
   * its connection, and that close arrives directly after the body.
   */
  private async awaitedUploadMs(startMs: number, disconnected: AbortSignal): Promise<number> {
    const { clock } = this.options;
    await sleep(clock, CLOSE_WAIT_MS);
    await yieldToEventLoop(clock);
    return disconnected.aborted ? 0 : clock.monotonicMs() - startMs;
  }

  /** Each request has its own signal, because a shared one would retain those derived from it. */
  private stopSignalUntil(ended: Promise<unknown>): AbortSignal {
    if (this.closing) return AbortSignal.abort();
    const stop = new AbortController();
    this.streams.add(stop);
    void ended.then(() => this.streams.delete(stop));
    return stop.signal;
  }

  /** Begins a response, and returns the bytes of its body. */
  private sendHead(response: ServerResponse, answer: HttpResponse): Uint8Array {
    if (this.closing) response.shouldKeepAlive = false;
    const { status, headers } = answer;
    const bytes = answer.sharedBytes ?? utf8(answer.body);
    const { socket } = response;
    if (socket !== null) this.recordSending(socket, bytes);
    const all: Record<string, string | number> = Object.assign({}, headers);
    // In a 304, this header would state the length of the content that is not sent.
    if (status !== 304) all["content-length"] = bytes.length;
    all["cache-control"] = "no-store";
    response.writeHead(status, all);
    return bytes;
  }
}

type RequestEndings = Required<
  Pick<HttpRequest, "signal" | "isServerStopping" | "stopSignal" | "uploadMs">
>;

/** It names each field, because V8 is slow to add fields to an object that a spread has copied. */
function requestOf(
  request: IncomingMessage,
  { method, path, query, headers }: RequestHead,
  body: Uint8Array,
  { signal, isServerStopping, stopSignal, uploadMs }: RequestEndings,
): HttpRequest {
  const isHost = (text: string, at: number) =>
    at % 2 === 0 && text.length === 4 && text.toLowerCase() === "host";
  if (request.rawHeaders.filter(isHost).length > 1) {
    throw unreadableRequestError("it has more than one Host");
  }
  const { remoteAddress = "", remotePort = 0 } = request.socket;
  return {
    method,
    path,
    query,
    headers,
    rawHeaders: request.rawHeaders,
    from: formatAddress({ hostname: remoteAddress, port: remotePort }),
    isEncrypted: "encrypted" in request.socket && request.socket.encrypted === true,
    body,
    signal,
    isServerStopping,
    uploadMs,
    stopSignal,
  };
}

function headOf(request: IncomingMessage): RequestHead {
  // A proxy may send an absolute URL, whose host then takes precedence (RFC 9112, section 3.2.2).
  const [, authority = request.headers.host, target] = /^(?:https?:\/\/([^/?]*))?(.*)$/is.exec(
    request.url ?? "",
  )!;
  const url = target.startsWith("/") || target === "*" ? target : `/${target}`;
  const queryStart = url.indexOf("?");
  return {
    method: request.method ?? "",
    path: queryStart < 0 ? url : url.slice(0, queryStart),
    query: queryStart < 0 ? "" : url.slice(queryStart + 1),
    headers: { ...request.headers, host: authority },
  };
}

/** The status and reason for each error code of the HTTP parser. */
const REFUSALS: Readonly<Record<string, readonly [status: string, state: string]>> = {
  ERR_HTTP_REQUEST_TIMEOUT: ["408 Request Timeout", LATE_REQUEST_REASON],
  HPE_HEADER_OVERFLOW: [
    "431 Request Header Fields Too Large",
    `its line and headers exceed ${limits.httpHeaderBytes} bytes`,
  ],
};

/** Refuses input that is not HTTP, has oversized headers, or arrives too slowly. */
function refuseInvalidInput(error: Error & { code?: string }, socket: Socket): void {
  if (!socket.writable || error.code === "ECONNRESET") return void socket.destroy();
  const [status, reason] = REFUSALS[error.code ?? ""] ??
    ["400 Bad Request", "it is not valid HTTP/1.1"];
  const { body } = failure(unreadableRequestError(reason));
  socket.end(
    `HTTP/1.1 ${status}\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n` +
      `Connection: close\r\n\r\n${body}`,
    () => socket.destroy(),
  );
}

/** The time within which a probe's connection must be accepted. */
const PROBE_MS = 1_000;
/** A timer that fires this late indicates that the process was stalled. */
const LATE_MS = 100;

/**
 * Returns whether a connection to the server's port is accepted, or closed because of the
 * connection limit.
 */
function isAccepting(server: Listener, clock: Clock): Promise<boolean> {
  const { address, port } = server.address() as AddressInfo;
  const startMs = clock.monotonicMs();
  return new Promise((resolve) => {
    const probe = connect(port, address);
    // Either side may see the connection first.
    const ports = new Set<number | undefined>();
    const settle = (accepting: boolean) => {
      timer.cancel();
      server.off("connection", onConnection);
      probe.destroy();
      resolve(accepting);
    };
    const onConnection = (socket: Socket) => {
      ports.add(socket.remotePort);
      if (ports.has(probe.localPort)) settle(true);
    };
    const timer = clock.after(PROBE_MS, () => {
      // If the process was stalled, it could not have accepted the probe, so this is no failure.
      settle(clock.monotonicMs() - startMs > PROBE_MS + LATE_MS);
    });
    server.on("connection", onConnection);
    probe.on("connect", () => ports.has(probe.localPort) && settle(true));
    probe.on("end", () => settle(true));
    probe.on("error", () => settle(true));
  });
}
