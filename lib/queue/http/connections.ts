/**
 * Bounds what connections to the HTTP server may hold: their number, also from one address, the
 * requests that wait on each, and answers that are not read.
 *
 * A connection with more than 32 waiting requests is closed. One address gets at most half of the
 * table; when that is full, the longest idle connection is closed. Unread answers hold at most 32
 * MiB in all.
 */

import { limits } from "../../base/limits.ts";

/** The part of a socket that is needed here. */
export interface Closable {
  readonly remoteAddress?: string | undefined;
  destroy(): unknown;
}

interface Connection {
  /** Requests that have arrived and are not answered yet. */
  requests: number;
  /** Settles when the newest of them is answered. */
  last: Promise<void>;
  /** The answer that is being sent. */
  unread: { readonly sinceMs: number; readonly bytes: number } | null;
  /** Called when the client has gone: one for each request that is not answered yet. */
  readonly unanswered: Set<() => void>;
}

export class Connections<Socket extends Closable> {
  /** The connection whose last answer is the oldest comes first. */
  private readonly open = new Map<Socket, Connection>();
  private unreadBytes = 0;

  /** `most`: open connections; one address may have half of them. */
  constructor(private readonly most: number) {}

  get size(): number {
    return this.open.size;
  }

  isIdle(socket: Socket): boolean {
    return (this.open.get(socket)?.requests ?? 0) === 0;
  }

  /**
   * Takes a new connection. Where there is no room, the connection that has been idle for the
   * longest is closed, or the new one where none is idle.
   */
  add(socket: Socket): void {
    const all = [...this.open.keys()];
    const neighbours = all.filter(({ remoteAddress }) => remoteAddress === socket.remoteAddress);
    const crowded = neighbours.length >= Math.ceil(this.most / 2) ? neighbours : all;
    if (crowded === neighbours || all.length >= this.most) {
      const idle = crowded.find((other) => this.open.get(other)!.requests === 0);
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
    for (const gone of unanswered ?? []) gone();
  }

  /** Whether a new request is taken. Closes a connection on which too many wait. */
  takes(socket: Socket): boolean {
    const waiting = this.open.get(socket)?.requests ?? Infinity;
    if (waiting === limits.httpPipelined) this.close(socket);
    return waiting < limits.httpPipelined;
  }

  /**
   * Runs `answer` when all earlier requests of the connection are answered, unless the connection has
   * closed by then. `answer` must not reject. `gone` is called if the connection closes before the
   * answer is made. Resolves when nothing more is done for the request.
   */
  async inTurn(socket: Socket, answer: () => Promise<void>, gone = () => {}): Promise<void> {
    const connection = this.open.get(socket);
    if (connection === undefined) return gone();
    connection.requests += 1;
    connection.unanswered.add(gone);
    connection.last = connection.last.then(async () => {
      if (this.open.has(socket)) await answer();
      connection.requests -= 1;
      connection.unanswered.delete(gone);
      if (this.open.delete(socket)) this.open.set(socket, connection);
    });
    await connection.last;
  }

  /** Notes an answer that goes out. Closes the slowest readers where too much is unread. */
  sending(socket: Socket, bytes: number, nowMs: number): void {
    const connection = this.open.get(socket);
    if (connection === undefined) return;
    connection.unread = { sinceMs: nowMs, bytes };
    this.unreadBytes += bytes;
    if (this.unreadBytes <= limits.httpUnreadBytes) return;
    const reading = [...this.open].filter(([, { unread }]) => unread !== null)
      .sort(([, left], [, right]) => left.unread!.sinceMs - right.unread!.sinceMs);
    for (const [slowest] of reading) {
      if (this.unreadBytes > limits.httpUnreadBytes) this.close(slowest);
    }
  }

  /** Notes that the system has taken the answer, or that it is given up. */
  sent(socket: Socket): void {
    const connection = this.open.get(socket);
    if (connection === undefined) return;
    this.unreadBytes -= connection.unread?.bytes ?? 0;
    connection.unread = null;
  }

  /** Closes connections that have not taken their answer within `limits.httpReadMs`. */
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
