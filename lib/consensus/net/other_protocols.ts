/**
 * Other protocols on the same port. A connection shows in its first five bytes what it speaks. HTTP
 * begins with a letter, TLS with 0x16. All others begin with a length of 4 bytes, of which the first is
 * 0 since no frame has 16 MiB; then comes in our protocol the beginning of a MessagePack array (0x90 to
 * 0x9f), in Kafka's a 0.
 *
 * HTTP and Kafka get the socket if they are registered (`Mux.register`); other connections are
 * closed. A connection that has sent less than five bytes may belong to a slow client, so it has a
 * minute.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { deferred } from "../../base/deferred.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { ClientOrigin } from "./client_origin.ts";
import type { Client, Clients } from "./clients.ts";
import type { Principal, UserDirectory } from "./credentials.ts";
import { FRAME_HEADER_BYTES } from "./frame.ts";
import { type LoginAttempts, networkAt } from "./login_attempts.ts";
import { type Socket, wrappedSocket } from "./socket.ts";

/** Bytes that decide which protocol a connection speaks. */
const FIRST_BYTES = 5;

const TLS_HANDSHAKE = 0x16;

export function isTls([first]: Uint8Array): boolean {
  return first === TLS_HANDSHAKE;
}

/** Whether a connection begins with a word, such as the method of an HTTP request. */
export function isWord([first]: Uint8Array): boolean {
  return (first >= 0x41 && first <= 0x5a) || (first >= 0x61 && first <= 0x7a);
}

/** What a connection speaks that begins with `bytes`; null: more bytes are needed. */
export function protocolOf(bytes: Uint8Array): "trilog" | "other" | "none" | null {
  if (isWord(bytes) || isTls(bytes)) return "other";
  if (bytes.length > 0 && bytes[0] !== 0) return "none";
  if (bytes.length < FIRST_BYTES) {
    return bytes.length === FRAME_HEADER_BYTES && bytes.every((byte) => byte === 0) ? "none" : null;
  }
  return (bytes[4] & 0xf0) === 0x90 ? "trilog" : "other";
}

/** What a server requires of clients, for protocols with a log-in of their own. */
export interface ClientAccess {
  readonly users: UserDirectory;
  readonly attempts: LoginAttempts;
  /** The token for clients: it gives all rights that clients can have. */
  readonly token: string;
  /** Whether a client may go on without proving anything. */
  readonly anonymous: boolean;
}

/** A connection of another protocol, as its handler gets it. */
export interface OtherConnection {
  /** The handler alone reads and writes it. It is closed when `serve` settles. */
  readonly socket: Socket;
  /** All that was read from the socket so far: at least {@link FIRST_BYTES}, or one letter. */
  readonly firstBytes: Uint8Array;
  readonly access: ClientAccess;
  readonly origin: ClientOrigin;
  /** Aborted when the socket is closed by this side: also where other clients need its memory. */
  readonly signal: AbortSignal;
  /**
   * Says what the other side has proved, or `anonymous`. It must be called within
   * `limits.strangerMs`; the connection counts as a client's from then on. A later call replaces
   * the principal. Throws `overloaded` where there is no room for another client.
   */
  admit(principal: Principal): void;
  /**
   * Says how many bytes its handler holds now for the client: of unfinished requests, and of answers
   * that it has not read. The clients that hold most are dropped where all hold too much.
   */
  hold(bytes: number): void;
  /**
   * For a handler that reads while requests run: it says itself whether any does. Otherwise a client is
   * idle while it is read from.
   */
  judgeIdle(isIdle: () => boolean): void;
}

export interface OtherProtocol {
  /** For a protocol that announces addresses: that of this server, for a client of this origin. */
  announcedAddress?(origin: ClientOrigin): string;
  /** Whether a connection that begins so is this protocol's. It must decide by these bytes. */
  accepts(firstBytes: Uint8Array): boolean;
  /** Serves until the connection ends; what is thrown or rejected closes it and is logged. */
  serve(connection: OtherConnection): Promise<void>;
}

/** What a {@link ForeignConnection} needs of its port. */
export interface ForeignContext {
  readonly clock: Clock;
  readonly access: ClientAccess;
  readonly clients: Clients;
  /** Throws `overloaded`. */
  admitted(connection: ForeignConnection): void;
  left(connection: ForeignConnection, failure: unknown): void;
}

/** One connection of another protocol, from its first bytes to its end. */
export class ForeignConnection implements OtherConnection, Client {
  principal: Principal | null = null;
  readonly network: string;
  heardAt = 0;
  private isRead = false;
  private idleJudge = (): boolean => this.isRead;
  heldBytes = 0;
  readonly socket: Socket;
  readonly access: ClientAccess;
  private readonly timer: Timer;
  private readonly gone = deferred<void>();
  /** Resolves when its handler is done with it. */
  readonly ended = this.gone.promise;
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
    this.network = networkAt(socket.remote);
    this.timer = context.clock.after(limits.strangerMs, () => this.abort());
  }

  admit(principal: Principal): void {
    if (this.signal.aborted) {
      throw new TrilogError("connection_closed", "Cannot admit client: it left");
    }
    if (this.principal === null) this.context.admitted(this);
    this.principal = principal;
    this.timer.cancel();
  }

  get isIdle(): boolean {
    return this.idleJudge();
  }

  judgeIdle(isIdle: () => boolean): void {
    this.idleJudge = isIdle;
  }

  hold(bytes: number): void {
    const grown = bytes - this.heldBytes;
    this.heldBytes = bytes;
    if (grown > 0) this.context.clients.grown(grown);
  }

  /** Runs the handler until it is done. */
  async run(protocol: OtherProtocol): Promise<void> {
    let failure: unknown = null;
    try {
      await protocol.serve(this);
    } catch (thrown) {
      failure = thrown;
    }
    this.abort();
    this.context.left(this, failure);
    this.gone.resolve();
  }

  drop(): void {
    this.abort();
  }

  /** Reads show when the other side was heard. */
  private async read(socket: Socket, into: Uint8Array): Promise<number | null> {
    this.heardAt = this.context.clients.now;
    this.isRead = true;
    try {
      return await socket.read(into);
    } finally {
      this.isRead = false;
    }
  }

  /** Closes the socket: the handler's reads and writes fail. */
  abort(): void {
    if (this.signal.aborted) return;
    this.closing.abort();
    this.timer.cancel();
    this.socket.close();
  }

  /** As {@link abort}: a farewell in another protocol is its handler's matter. */
  close(): void {
    this.abort();
  }
}
