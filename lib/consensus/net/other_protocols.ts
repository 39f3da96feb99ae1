/**
 * This module lets other protocols share trilog's port. The first five bytes of a connection
 * identify its protocol. HTTP starts with a letter and TLS with 0x16. All other protocols start
 * with a 4-byte length. The fifth byte starts a MessagePack array (0x90 to 0x9f) in trilog's
 * protocol and is 0 in Kafka's.
 *
 * The HTTP and Kafka handlers get the socket if they are registered (`Mux.register`). Other
 * connections are closed. A connection that has sent fewer than five bytes may belong to a slow
 * client, so the server waits up to a minute for the remaining bytes.
 */

import type { ByteReservations, Release } from "../../base/load/byte_reservations.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { ClientOrigin } from "./addresses/client_origin.ts";
import type { Client, Clients } from "./clients.ts";
import type { Principal, UserDirectory } from "./handshake/credentials.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";
import { type LoginAttempts, networkAt } from "./handshake/login_attempts.ts";
import { type Socket, wrappedSocket } from "./socket.ts";

/** The number of bytes that identify a connection's protocol. */
const FIRST_BYTES = 5;

const TLS_HANDSHAKE = 0x16;
/** The highest first byte of a length. A Kafka client may begin with its largest request. */
export const MAX_LENGTH_BYTE = limits.kafkaProduceBytes >> 24;

export function isTls([first]: Uint8Array): boolean {
  return first === TLS_HANDSHAKE;
}

/** Whether a connection starts with a letter, as the method of an HTTP request does. */
export function startsWithLetter([first]: Uint8Array): boolean {
  return (first >= 0x41 && first <= 0x5a) || (first >= 0x61 && first <= 0x7a);
}

/**
 * Returns the protocol of a connection that starts with `bytes`, or null if more bytes are needed.
 */
export function protocolOf(bytes: Uint8Array): "trilog" | "other" | "none" | null {
  if (startsWithLetter(bytes) || isTls(bytes)) return "other";
  if (bytes.length > 0 && bytes[0] > MAX_LENGTH_BYTE) return "none";
  if (bytes.length < FIRST_BYTES) {
    return bytes.length === FRAME_HEADER_BYTES && bytes.every((byte) => byte === 0) ? "none" : null;
  }
  if (bytes[0] !== 0) return bytes[4] === 0 ? "other" : "none";
  return (bytes[4] & 0xf0) === 0x90 ? "trilog" : "other";
}

/** The data that a protocol with its own login needs to authenticate clients. */
export interface ClientAccess {
  readonly users: UserDirectory;
  readonly attempts: LoginAttempts;
  /** The client token. It grants all permissions that a client can have. */
  readonly token: string;
  /** Whether a client may continue without authenticating. */
  readonly anonymous: boolean;
}

/** A connection of another protocol, as its handler sees it. */
export interface OtherConnection {
  /** The socket, which only the handler reads and writes. It is closed when `serve` settles. */
  readonly socket: Socket;
  /** The bytes read from the socket so far: at least {@link FIRST_BYTES}, or one letter. */
  readonly firstBytes: Uint8Array;
  readonly access: ClientAccess;
  readonly origin: ClientOrigin;
  /**
   * Aborted when this side closes the socket, including when the client is dropped to free memory.
   */
  readonly signal: AbortSignal;
  /**
   * Reports the client's principal, which may be `anonymous`. It must be called within
   * `limits.strangerMs`, and the connection then counts as a client. A later call replaces the
   * principal. Throws `overloaded` if no client slot is free.
   */
  admit(principal: Principal): void;
  /**
   * Reports how many bytes the handler now holds for the client, in incomplete requests and unread
   * responses. If the total is too large, the clients that hold the most are dropped.
   */
  reportBufferedBytes(bytes: number): void;
  /**
   * Waits until a large request may be read. The handler releases the reservation when it no longer
   * holds the request. Resolves with null if the connection ends first.
   */
  reserve(bytes: number): Promise<Release | null>;
  /** The reservations for which requests wait in a small server. See `request_throttle.ts`. */
  readonly throttle: ByteReservations | null;
  /**
   * Sets the idle test, for a handler that keeps reading while requests run. By default a client
   * counts as idle while a read is pending.
   */
  setIdleCheck(isIdle: () => boolean): void;
}

export interface OtherProtocol {
  /**
   * Returns this server's address for a client of the given origin. Only protocols that announce
   * addresses implement this.
   */
  announcedAddress?(origin: ClientOrigin): string;
  /** Whether a connection belongs to this protocol. The decision must use only these bytes. */
  accepts(firstBytes: Uint8Array): boolean;
  /** Serves the connection until it ends. An error closes the connection and is logged. */
  serve(connection: OtherConnection): Promise<void>;
}

/** What a {@link ForeignConnection} needs of its port. */
export interface ForeignContext {
  readonly clock: Clock;
  readonly access: ClientAccess;
  readonly clients: Clients;
  readonly largeRequests: ByteReservations;
  readonly throttle: ByteReservations | null;
  /** Counts the connection as a client. Throws `overloaded` if too many clients are connected. */
  admitted(connection: ForeignConnection): void;
  onEnded(connection: ForeignConnection, failure: unknown): void;
}

/** One connection of another protocol, from its first bytes to its end. */
export class ForeignConnection implements OtherConnection, Client {
  principal: Principal | null = null;
  /** The handler that serves this connection, once it runs. */
  protocol: OtherProtocol | null = null;
  readonly network: string;
  lastActivityAt = 0;
  private isReading = false;
  private idleCheck = (): boolean => this.isReading;
  bufferedBytes = 0;
  readonly socket: Socket;
  readonly access: ClientAccess;
  readonly throttle: ByteReservations | null;
  private readonly timer: Timer;
  private readonly handlerFinished = Promise.withResolvers<void>();
  /** Resolves when the handler has finished. */
  readonly ended = this.handlerFinished.promise;
  private readonly closing = new AbortController();
  readonly signal = this.closing.signal;

  constructor(
    socket: Socket,
    readonly firstBytes: Uint8Array,
    readonly origin: ClientOrigin,
    private readonly context: ForeignContext,
  ) {
    this.socket = wrappedSocket(socket, { read: (into) => this.read(socket, into) });
    this.access = context.access;
    this.throttle = context.throttle;
    this.network = networkAt(socket.remote);
    this.timer = context.clock.after(limits.strangerMs, () => this.abort());
  }

  admit(principal: Principal): void {
    if (this.signal.aborted) {
      throw new TrilogError("connection_closed", "Cannot admit client: it has disconnected");
    }
    if (this.principal === null) this.context.admitted(this);
    this.principal = principal;
    this.timer.cancel();
  }

  get isIdle(): boolean {
    return this.idleCheck();
  }

  setIdleCheck(isIdle: () => boolean): void {
    this.idleCheck = isIdle;
  }

  reportBufferedBytes(bytes: number): void {
    const addedBytes = bytes - this.bufferedBytes;
    this.bufferedBytes = bytes;
    if (addedBytes > 0) this.context.clients.onBuffersGrown(addedBytes);
  }

  reserve(bytes: number): Promise<Release | null> {
    return this.context.largeRequests.reserve(bytes, this.signal);
  }

  /** Runs the handler until it is done. */
  async run(protocol: OtherProtocol): Promise<void> {
    this.protocol = protocol;
    let failure: unknown = null;
    try {
      await protocol.serve(this);
    } catch (thrown) {
      failure = thrown;
    }
    this.abort();
    this.context.onEnded(this, failure);
    this.handlerFinished.resolve();
  }

  drop(): void {
    this.abort();
  }

  /** Reads from the socket and records the activity. */
  private async read(socket: Socket, into: Uint8Array): Promise<number | null> {
    this.lastActivityAt = this.context.clients.logicalTime;
    this.isReading = true;
    try {
      return await socket.read(into);
    } finally {
      this.isReading = false;
    }
  }

  /** Closes the socket, which makes the handler's reads and writes fail. */
  abort(): void {
    if (this.signal.aborted) return;
    this.closing.abort();
    this.timer.cancel();
    this.socket.close();
  }

  /** Behaves like {@link abort}, because only the handler can close its protocol gracefully. */
  close(): void {
    this.abort();
  }
}
