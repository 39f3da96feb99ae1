/**
 * The server of the HTTP API, on `node:http`, which reads the body of a GET (`Deno.serve` drops
 * it). It limits what a client may send and how long that may take, and is independent of routes.
 */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { createServer as createSecureServer, Server as SecureServer } from "node:https";
import { type AddressInfo, connect, type Server as Listener, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { concatBytes, utf8 } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { formatAddress } from "../../consensus/net/address.ts";
import type { Certificate } from "../../consensus/net/tls.ts";
import { boundHandshakes } from "../../consensus/net/tls_handshakes.ts";
import { type Closable, Connections } from "./connections.ts";
import { failure, type HttpAnswer, type HttpRequest, unreadable } from "./message.ts";

/** How often connections are checked for requests that take too long to arrive. */
const CHECK_MS = 500;
/** How often it is made sure that connections are accepted. */
const WATCH_MS = 2_000;

/** Pieces in which one body may arrive: each takes some time, and some memory beside its bytes. */
const MOST_PIECES = 32 * 1024;
const PIECE_BYTES = 200;

/** Where it listens. */
interface Place {
  readonly host: string;
  /** 0 picks one. */
  readonly port: number;
}

export interface HttpServerOptions {
  /** PEM texts: HTTPS is served, and nothing else. */
  readonly certificate?: Certificate | undefined;
  readonly clock: Clock;
  /** Answers a request; must not reject. */
  readonly handle: (request: HttpRequest) => Promise<HttpAnswer>;
  /** Most open connections; `limits.httpConnections` by default. See {@link Connections}. */
  readonly maxConnections?: number;
  /** Time for a request to arrive whole, in milliseconds; `limits.httpArrivalMs` by default. */
  readonly arrivalMs?: number;
  /** Time for a TLS handshake, in milliseconds; `limits.handshakeMs` by default. */
  readonly handshakeMs?: number;
}

/** A connection that another listener has accepted. */
interface Taken {
  readonly ended: Promise<void>;
  /** Null: a request was under way at the last look. */
  idleSinceMs: number | null;
}

export class HttpServer {
  /** Bytes of bodies that are being received or answered. */
  private bodiesBytes = 0;
  private readonly connections: Connections<Closable>;
  private readonly taken = new Map<Duplex & Closable, Taken>();
  /** Connections whose TLS handshake may be under way; none without TLS. */
  private readonly maxHandshakes: number;
  private closing = false;
  /** Answers without an end: each ends when it is aborted. */
  private readonly streams = new Set<AbortController>();

  private certificate: Certificate | null;
  private server: Server;
  /** That was bound first: it is bound again where the server has lost it. */
  private port = 0;
  private watchTimer: Timer | null = null;
  /** Probes in a row that found no listener at the port. */
  private unanswered = 0;

  /** `place`: null for a server that gets its connections by {@link take}. */
  private constructor(
    private readonly options: HttpServerOptions,
    private readonly place: Place | null,
  ) {
    this.certificate = options.certificate ?? null;
    const { certificate, maxConnections = limits.httpConnections } = options;
    this.maxHandshakes = certificate === undefined ? 0 : Math.ceil(maxConnections / 4);
    this.connections = new Connections(maxConnections - this.maxHandshakes);
    this.server = this.newServer();
  }

  /** Binds the port; rejects with `usage` where that cannot be. */
  static async listen(options: HttpServerOptions & Place): Promise<HttpServer> {
    const server = new HttpServer(options, options);
    await server.bind(options.port);
    ({ port: server.port } = server.server.address() as AddressInfo);
    server.watchLater();
    return server;
  }

  /** A server without a port, for connections that another listener accepts. */
  static behind(options: Omit<HttpServerOptions, "certificate">): HttpServer {
    const server = new HttpServer(options, null);
    // Else it would not look for requests that take too long to arrive.
    server.server.emit("listening");
    server.watchLater();
    return server;
  }

  /** Serves an accepted connection until it ends. */
  async take(stream: Duplex & Closable): Promise<void> {
    const ended = new Promise<void>((resolve) => stream.once("close", () => resolve()));
    this.taken.set(stream, { ended, idleSinceMs: null });
    this.server.emit("connection", stream);
    await ended;
    this.taken.delete(stream);
  }

  /** Whether no request of a connection waits for its answer. */
  isIdle(stream: Closable): boolean {
    return this.connections.isIdle(stream);
  }

  /** Uses another certificate for new connections. */
  renew(certificate: Certificate): void {
    this.certificate = certificate;
    if (this.server instanceof SecureServer) this.server.setSecureContext({ ...certificate });
  }

  private newServer(): Server {
    const arrivalMs = this.options.arrivalMs ?? limits.httpArrivalMs;
    const options = {
      headersTimeout: arrivalMs,
      requestTimeout: arrivalMs,
      connectionsCheckingInterval: CHECK_MS,
      keepAliveTimeout: limits.httpIdleMs,
      maxHeaderSize: limits.httpHeaderBytes,
    };
    const server = this.certificate === null ? createServer(options) : createSecureServer({
      ...options,
      ...this.certificate,
      handshakeTimeout: this.options.handshakeMs ?? limits.handshakeMs,
    });
    const opened = (socket: Socket) => {
      this.connections.add(socket);
      socket.on("close", () => this.connections.remove(socket));
    };
    if (this.certificate === null) server.on("connection", opened);
    else {
      boundHandshakes(server, this.maxHandshakes);
      server.on("secureConnection", opened);
    }
    server.on("request", (request, response) => void this.serve(request, response));
    server.on("clientError", refuseBytes);
    return server;
  }

  private bind(port: number): Promise<void> {
    const { host } = this.place!;
    return new Promise((resolve, reject) => {
      this.server.once("error", (error: Error & { code?: string }) => {
        const state = error.code === "EADDRINUSE" ? "the address is in use" : error.message;
        reject(new TrilogError("usage", `Cannot serve HTTP on ${host}:${port}: ${state}`));
      });
      this.server.listen(port, host, () => resolve());
    });
  }

  /**
   * The runtime's listener may stop accepting for good when the process had no file descriptor for
   * a connection. Probes of the own port find that out, and the port is bound again.
   */
  private watchLater(): void {
    if (this.closing) return;
    this.watchTimer = this.options.clock.after(WATCH_MS, async () => {
      this.connections.closeSlow(this.options.clock.monotonicMs());
      this.closeIdle(this.options.clock.monotonicMs());
      if (this.place !== null) await this.watch();
      this.watchLater();
    });
  }

  /** The runtime does this for sockets of its own only. */
  private closeIdle(nowMs: number): void {
    for (const [stream, taken] of this.taken) {
      taken.idleSinceMs = this.isIdle(stream) ? taken.idleSinceMs ?? nowMs : null;
      if (nowMs - (taken.idleSinceMs ?? nowMs) > limits.httpIdleMs) stream.destroy();
    }
  }

  private async watch(): Promise<void> {
    // Null: the port could not be bound again.
    if (this.server.address() !== null) {
      const accepts = await isAccepting(this.server, this.options.clock);
      this.unanswered = accepts ? 0 : this.unanswered + 1;
      if (this.closing || this.unanswered < 2) return;
      this.unanswered = 0;
      this.server.close();
    }
    this.server = this.newServer();
    // A port that cannot be had at once is tried again next time.
    await this.bind(this.port).catch(() => {});
  }

  /** Address really bound. */
  get address(): string {
    const { address: hostname, port } = this.server.address() as AddressInfo;
    return formatAddress({ hostname, port });
  }

  /** Takes no more requests; those under way are answered unless that takes longer than asked. */
  async close(): Promise<void> {
    this.closing = true;
    this.watchTimer?.cancel();
    const closed = new Promise<void>((resolve) => this.server.close(() => resolve()));
    this.server.closeIdleConnections();
    for (const stream of this.taken.keys()) if (this.isIdle(stream)) stream.destroy();
    for (const stream of this.streams) stream.abort();
    await Promise.all([closed, ...[...this.taken.values()].map(({ ended }) => ended)]);
  }

  /** Ends connections whatever they do. */
  closeNow(): void {
    this.server.closeAllConnections();
    for (const stream of this.taken.keys()) stream.destroy();
  }

  /** Reads the request at once, and answers it when those before it on the connection are. */
  private async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!this.connections.takes(request.socket)) return;
    const gone = new AbortController();
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const end = () => {
      if (!response.writableFinished) gone.abort();
      resolve();
    };
    response.on("close", end);
    let held = 0;
    const hold = (bytes: number) => {
      held += bytes;
      this.bodiesBytes += bytes;
      return this.bodiesBytes <= limits.httpBodiesBytes;
    };
    const body = bodyOf(request, hold);
    // Rejections are answered in turn; until then the promise needs a handler.
    body.catch(() => {});
    const answer = async () => {
      try {
        const answer = await this.options.handle(requestOf(request, await body, gone.signal));
        const isWhole = answer.parts === undefined || request.method === "HEAD";
        if (isWhole) this.send(response, answer);
        else await this.stream(response, answer, answer.parts!, gone);
      } catch (thrown) {
        // What is left of the body is not read: the connection cannot be used again.
        response.shouldKeepAlive = false;
        // An answer that has begun breaks off: its client must not take it for whole.
        if (response.headersSent) response.destroy();
        else this.send(response, failure(toTrilogError(thrown)));
      }
      await ended;
      this.connections.sent(request.socket);
      // What waits behind the last answer of a connection gets none, and must not be carried out.
      if (!response.shouldKeepAlive) this.connections.remove(request.socket);
    };
    // A response that waits behind others does not hear that its connection has closed.
    await this.connections.inTurn(request.socket, answer, end);
    this.bodiesBytes -= held;
  }

  /** Sends the parts of an answer; the next is asked for when the system has taken the last. */
  private async stream(
    response: ServerResponse,
    { status, headers, body }: HttpAnswer,
    parts: AsyncIterable<string>,
    gone: AbortController,
  ): Promise<void> {
    const { socket } = response;
    response.shouldKeepAlive = false;
    response.writeHead(status, { ...headers, "cache-control": "no-store" });
    response.write(body);
    this.streams.add(gone);
    let settle = () => {};
    response.once("close", () => settle());
    try {
      for await (const part of parts) {
        if (response.destroyed || socket === null) break;
        const bytes = utf8(part);
        this.connections.sending(socket, bytes.length, this.options.clock.monotonicMs());
        await new Promise<void>((resolve) => {
          settle = resolve;
          response.write(bytes, () => resolve());
        });
        this.connections.sent(socket);
      }
    } finally {
      this.streams.delete(gone);
    }
    response.end();
  }

  private send(response: ServerResponse, { status, headers, body }: HttpAnswer): void {
    if (response.destroyed) return;
    if (this.closing) response.shouldKeepAlive = false;
    const bytes = utf8(body);
    const { socket } = response;
    if (socket !== null) {
      this.connections.sending(socket, bytes.length, this.options.clock.monotonicMs());
    }
    response.writeHead(status, {
      ...headers,
      "content-length": bytes.length,
      "cache-control": "no-store",
    });
    response.end(bytes);
  }
}

function requestOf(request: IncomingMessage, body: Uint8Array, signal: AbortSignal): HttpRequest {
  const hosts = request.headersDistinct.host ?? [];
  if (hosts.length > 1) throw unreadable("it has more than one Host");
  // A proxy may ask for a whole address, whose host then counts (RFC 9112, section 3.2.2).
  const [, authority = hosts[0], target] = /^(?:https?:\/\/([^/?]*))?(.*)$/is.exec(
    request.url ?? "",
  )!;
  const url = target.startsWith("/") || target === "*" ? target : `/${target}`;
  const mark = url.indexOf("?");
  const { remoteAddress = "", remotePort = 0 } = request.socket;
  return {
    from: formatAddress({ hostname: remoteAddress, port: remotePort }),
    method: request.method ?? "",
    path: mark < 0 ? url : url.slice(0, mark),
    query: mark < 0 ? "" : url.slice(mark + 1),
    headers: { ...request.headers, host: authority },
    body,
    signal,
  };
}

/**
 * Rejects with what makes the request fail: its body is too large, or did not come whole. The rest
 * stays unread then (an iteration would end the connection before there is an answer). `hold` counts
 * bytes, and says whether there is room for them.
 */
function bodyOf(request: IncomingMessage, hold: (bytes: number) => boolean): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  return new Promise((resolve, reject) => {
    const fail = (state: string, code?: ErrorCode) => {
      request.pause();
      reject(unreadable(state, code));
    };
    const tooLarge = () =>
      fail(`its body exceeds the limit of ${limits.httpBodyBytes} bytes`, "message_too_large");
    if (Number(request.headers["content-length"] ?? 0) > limits.httpBodyBytes) return tooLarge();
    request.on("data", (chunk: Uint8Array) => {
      size += chunk.length;
      if (size > limits.httpBodyBytes) return tooLarge();
      if (chunks.length === MOST_PIECES) {
        return fail(`its body comes in more than ${MOST_PIECES} pieces`);
      }
      if (hold(PIECE_BYTES + chunk.length)) chunks.push(chunk);
      else fail("too many others are being read", "overloaded");
    });
    request.on("end", () => resolve(chunks.length === 1 ? chunks[0] : concatBytes(chunks)));
    const broken = () => reject(unreadable("it broke off", "cancelled"));
    request.on("error", broken);
    request.on("close", broken);
  });
}

/** By the parser's code. */
const REFUSALS: Readonly<Record<string, readonly [status: string, state: string]>> = {
  ERR_HTTP_REQUEST_TIMEOUT: ["408 Request Timeout", "it did not arrive in time"],
  HPE_HEADER_OVERFLOW: [
    "431 Request Header Fields Too Large",
    `its line and headers exceed ${limits.httpHeaderBytes} bytes`,
  ],
};

/** Bytes that are no HTTP, headers without end, or a request that dribbles. */
function refuseBytes(error: Error & { code?: string }, socket: Socket): void {
  if (!socket.writable || error.code === "ECONNRESET") return void socket.destroy();
  const [status, state] = REFUSALS[error.code ?? ""] ??
    ["400 Bad Request", "its bytes are not HTTP/1.1"];
  const { body } = failure(unreadable(state));
  socket.end(
    `HTTP/1.1 ${status}\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n` +
      `Connection: close\r\n\r\n${body}`,
    () => socket.destroy(),
  );
}

/** Time for a connection to be taken. */
const PROBE_MS = 1_000;
/** A timer that is later than this says that the process was held up. */
const LATE_MS = 100;

/** Whether a connection to the server's port is taken, or closed because there are too many. */
function isAccepting(server: Listener, clock: Clock): Promise<boolean> {
  const { address, port } = server.address() as AddressInfo;
  const beganMs = clock.monotonicMs();
  return new Promise((resolve) => {
    const probe = connect(port, address);
    // Either side may hear of the connection first.
    const ports = new Set<number | undefined>();
    const settle = (accepting: boolean) => {
      timer.cancel();
      server.off("connection", taken);
      probe.destroy();
      resolve(accepting);
    };
    const taken = (socket: Socket) => {
      ports.add(socket.remotePort);
      if (ports.has(probe.localPort)) settle(true);
    };
    const timer = clock.after(PROBE_MS, () => {
      // A process that got no processor has heard of no connection, either.
      settle(clock.monotonicMs() - beganMs > PROBE_MS + LATE_MS);
    });
    server.on("connection", taken);
    probe.on("connect", () => ports.has(probe.localPort) && settle(true));
    probe.on("end", () => settle(true));
    probe.on("error", () => settle(true));
  });
}
