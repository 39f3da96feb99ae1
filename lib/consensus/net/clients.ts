/**
 * This module limits the clients of a port: how many may connect, and how much memory they may hold
 * together in incomplete requests and unread responses. Peers have reserved connection slots.
 *
 * When no slot is free, refused connections are closed first, then those still in the handshake,
 * then idle ones. Memory use may exceed its limit by a sixteenth before the clients that hold the
 * most are dropped.
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";

/** A client connection of any protocol. */
export interface Client {
  /** The client's source network, as returned by `networkAt`. */
  readonly network: string;
  /** The value of {@link Clients.logicalTime} when the client last sent data. */
  readonly lastActivityAt: number;
  /**
   * Whether the client has no request in progress, so that it can be dropped and reconnect without
   * loss.
   */
  readonly isIdle: boolean;
  readonly bufferedBytes: number;
  drop(reason: TrilogError): void;
}

/** Total memory use is recomputed whenever it may have grown by this fraction of its limit. */
const CHECK_FRACTION = 1 / 16;
/** A lowered limit is divided among this many consumers that have unread responses. */
const BUSY_CONSUMERS = 64;

export class Clients {
  private readonly all = new Set<Client>();
  private grownBytes = 0;
  /**
   * The number of connections accepted so far. It serves as a logical clock that is cheap to read
   * for every frame.
   */
  logicalTime = 0;

  readonly maxBytes: number;

  /** `maxBufferBytes` can only lower `limits.clientsBufferBytes`. */
  constructor(private readonly maxClients: number, maxBufferBytes = Infinity) {
    this.maxBytes = Math.min(limits.clientsBufferBytes, maxBufferBytes);
  }

  get count(): number {
    return this.all.size;
  }

  /**
   * The size of each client's read buffer. It is small enough that read buffers alone never cause
   * clients to be dropped. Clients that connected earlier keep a larger buffer until they send
   * again.
   */
  get chunkBytes(): number {
    return this.maxBytes / 8 / this.all.size;
  }

  /**
   * The size of the responses that one client may leave unread before its next fetch waits. If the
   * limit has been lowered, a few consumers of a backlog would otherwise be dropped.
   */
  get unreadBytesEach(): number {
    return this.maxBytes < limits.clientsBufferBytes ? this.maxBytes / BUSY_CONSUMERS : Infinity;
  }

  /**
   * Adds a client. If all slots are taken, another client is {@link evictForNewClient evicted}.
   * Throws `overloaded` if no client can be evicted.
   */
  add(client: Client): void {
    if (this.all.size >= this.maxClients && !this.evictForNewClient(client.network)) {
      throw closeError("overloaded", "too many clients are connected");
    }
    this.all.add(client);
  }

  /**
   * Drops the client that has been idle longest. If none is idle, drops a client of a network that
   * holds more than half of all slots, unless the new connection is from that `network`. Returns
   * false if no client can be dropped.
   */
  evictForNewClient(network: string): boolean {
    const idle = [...this.all].filter(({ isIdle }) => isIdle);
    const candidates = idle.length > 0 ? idle : this.clientsOfDominantNetwork(network);
    if (candidates.length === 0) return false;
    const oldest = candidates.reduce((a, b) => a.lastActivityAt <= b.lastActivityAt ? a : b);
    this.all.delete(oldest);
    oldest.drop(
      closeError(
        "overloaded",
        "the server is at its connection limit and needs this slot for another connection",
      ),
    );
    return true;
  }

  /**
   * Returns the clients of the network that holds more than half of all slots, unless that network
   * is `network`.
   */
  private clientsOfDominantNetwork(network: string): readonly Client[] {
    const others = Map.groupBy(this.all, (client) => client.network);
    others.delete(network);
    return [...others.values()].find(({ length }) => length > this.maxClients / 2) ?? [];
  }

  delete(client: Client): void {
    this.all.delete(client);
  }

  /**
   * Records that a client holds `bytes` more. If the total exceeds the limit, the clients that hold
   * the most are dropped.
   */
  onBuffersGrown(bytes: number): void {
    this.grownBytes += bytes;
    if (this.grownBytes < this.maxBytes * CHECK_FRACTION) return;
    this.grownBytes = 0;
    const clients = [...this.all].map((client) => ({ client, bytes: client.bufferedBytes }));
    let totalBytes = clients.reduce((sum, { bytes }) => sum + bytes, 0);
    if (totalBytes <= this.maxBytes) return;
    clients.sort((a, b) => b.bytes - a.bytes);
    for (const { client, bytes } of clients) {
      if (totalBytes <= this.maxBytes / 2) return;
      totalBytes -= bytes;
      // The client's handler may take a while to finish. The client is removed now, so that its
      // memory does not cause other clients to be dropped meanwhile.
      this.all.delete(client);
      client.drop(
        closeError("overloaded", "clients hold too much memory, and this client holds the most"),
      );
    }
  }
}

/** Returns the error with which this side closes a connection. */
export function closeError(code: ErrorCode, reason: string): TrilogError {
  return new TrilogError(code, `Cannot keep connection: ${reason}`);
}
