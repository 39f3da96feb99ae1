/**
 * This module limits the resources that connections to the HTTP server can hold. It limits the
 * number of connections in total and per address, the pending requests per connection, and unread
 * responses.
 *
 * A connection with more than 32 pending requests is closed. A single address may not use all of
 * the connections. At the limit, the connection that has been idle longest is closed. Unread
 * responses may take 32 MiB in total.
 */

import { limits } from "../../../base/limits.ts";

/** The part of a socket that this module uses. */
export interface Closable {
  readonly remoteAddress?: string | undefined;
  destroy(): unknown;
}

interface Connection {
  /** The number of requests that have arrived and have not been answered yet. */
  requests: number;
  /** Settles when the newest request has been answered. */
  last: Promise<void>;
  /** The response that is being sent. */
  unread: { readonly sinceMs: number; readonly bytes: number } | null;
  /** One callback per unanswered request, which is called if the client disconnects. */
  readonly unanswered: Set<() => void>;
}

export class Connections<Socket extends Closable> {
  /** The open connections, ordered by the time of their last response, oldest first. */
  private readonly open = new Map<Socket, Connection>();
  private unreadBytes = 0;
  private readonly maxPerAddress: number;

  /** `maxConnections` is the maximum number of open connections. */
  constructor(private readonly maxConnections: number) {
    const forOthers = Math.min(Math.floor(maxConnections / 2), limits.httpConnectionsOfOthers);
    this.maxPerAddress = maxConnections - forOthers;
  }

  get size(): number {
    return this.open.size;
  }

  isIdle(socket: Socket): boolean {
    return (this.open.get(socket)?.requests ?? 0) === 0;
  }

  /**
   * Accepts a new connection. At the limit, it closes the connection that has been idle longest, or
   * the new one if none is idle.
   */
  add(socket: Socket): void {
    // No limit can have been reached with fewer connections, so they need not be visited.
    const all = this.open.size < this.maxPerAddress ? [] : [...this.open.keys()];
    const sameAddress = all.filter(({ remoteAddress }) => remoteAddress === socket.remoteAddress);
    const candidates = sameAddress.length >= this.maxPerAddress ? sameAddress : all;
    if (candidates === sameAddress || all.length >= this.maxConnections) {
      const idle = candidates.find((other) => this.open.get(other)!.requests === 0);
      if (idle === undefined) return void socket.destroy();
      this.close(idle);
    }
    const unanswered = new Set<() => void>();
    this.open.set(socket, { requests: 0, last: Promise.resolve(), unread: null, unanswered });
  }

  remove(socket: Socket): void {
    this.sent(socket);
    const { unanswered } = this.open.get(socket) ?? {};
    this.open.delete(socket);
    for (const onDisconnect of unanswered ?? []) onDisconnect();
  }

  /**
   * Returns whether a new request is accepted. Closes the connection if it has too many pending
   * requests.
   */
  acceptsRequest(socket: Socket): boolean {
    const waiting = this.open.get(socket)?.requests ?? Infinity;
    if (waiting === limits.httpPipelined) this.close(socket);
    return waiting < limits.httpPipelined;
  }

  /**
   * Runs `respond` after all earlier requests of the connection have been answered, unless the
   * connection has closed by then. `respond` must not reject. `onDisconnect` is called if the connection
   * closes before the response is ready. Resolves when all work on the request has ended.
   */
  async respondInOrder(
    socket: Socket,
    respond: () => Promise<void>,
    onDisconnect = () => {},
  ): Promise<void> {
    const connection = this.open.get(socket);
    if (connection === undefined) return onDisconnect();
    connection.requests += 1;
    connection.unanswered.add(onDisconnect);
    connection.last = connection.last.then(async () => {
      if (this.open.has(socket)) await respond();
      connection.requests -= 1;
      connection.unanswered.delete(onDisconnect);
      if (this.open.delete(socket)) this.open.set(socket, connection);
    });
    await connection.last;
  }

  /**
   * Records that a response is being sent. Closes the slowest readers if too many bytes are unread.
   */
  sending(socket: Socket, bytes: number, nowMs: number): void {
    const connection = this.open.get(socket);
    if (connection === undefined) return;
    connection.unread = { sinceMs: nowMs, bytes };
    this.unreadBytes += bytes;
    if (this.unreadBytes <= limits.httpUnreadBytes) return;
    const withUnreadResponse = [...this.open].filter(([, { unread }]) => unread !== null)
      .sort(([, left], [, right]) => left.unread!.sinceMs - right.unread!.sinceMs);
    for (const [slowest] of withUnreadResponse) {
      if (this.unreadBytes > limits.httpUnreadBytes) this.close(slowest);
    }
  }

  /** Records that the operating system has accepted a part of the response. */
  progressed(socket: Socket, nowMs: number): void {
    const connection = this.open.get(socket);
    if (connection?.unread) connection.unread = { ...connection.unread, sinceMs: nowMs };
  }

  /** Records that the operating system has accepted the response, or that it was abandoned. */
  sent(socket: Socket): void {
    const connection = this.open.get(socket);
    if (connection === undefined) return;
    this.unreadBytes -= connection.unread?.bytes ?? 0;
    connection.unread = null;
  }

  /** Closes connections whose responses have not moved within `limits.httpReadMs`. */
  closeSlow(nowMs: number): void {
    for (const [socket, { unread }] of this.open) {
      if (unread !== null && nowMs - unread.sinceMs > limits.httpReadMs) this.close(socket);
    }
  }

  private close(socket: Socket): void {
    this.remove(socket);
    socket.destroy();
  }
}
