/**
 * The clients of a port: how many there may be, and how much memory they may hold together by frames
 * that they do not finish and answers that they do not read. Peers have places of their own.
 *
 * Without a free place, refused connections go first, then unfinished, then idle ones. Memory may
 * exceed its limit by a sixteenth; then the clients that hold most are dropped.
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";

/** A connection of a client, of whatever protocol. */
export interface Client {
  /** Where it comes from, as `networkAt` gives it. */
  readonly network: string;
  /** {@link Clients.now} when it was heard last. */
  readonly heardAt: number;
  /** Nothing of it runs or waits: it may be dropped and connect again without loss. */
  readonly isIdle: boolean;
  readonly heldBytes: number;
  drop(reason: TrilogError): void;
}

/** Memory is added up each time that it may have grown by this much. */
const CHECK_BYTES = limits.clientsBufferBytes / 16;

export class Clients {
  private readonly all = new Set<Client>();
  private grownBytes = 0;
  /** Connections accepted so far: a clock that costs nothing to read for each frame. */
  now = 0;

  constructor(private readonly maxClients: number) {}

  get count(): number {
    return this.all.size;
  }

  /**
   * What each client may have its socket read into: with it alone, clients that send much never hold
   * so much together that some are dropped. Early ones keep larger shares until they send again.
   */
  get chunkBytes(): number {
    return limits.clientsBufferBytes / 8 / this.all.size;
  }

  /** Where all places are taken, another client {@link makeRoom makes room}; throws `overloaded`. */
  add(client: Client): void {
    if (this.all.size >= this.maxClients && !this.makeRoom(client.network)) {
      throw endReason("overloaded", "too many clients are connected");
    }
    this.all.add(client);
  }

  /**
   * Drops the client that was idle for longest. If none is idle, one of an address that has more than
   * half of all places goes, for a connection from elsewhere. False: there is none to drop.
   */
  makeRoom(network: string): boolean {
    const idle = [...this.all].filter(({ isIdle }) => isIdle);
    const candidates = idle.length > 0 ? idle : this.crowdBeside(network);
    if (candidates.length === 0) return false;
    const oldest = candidates.reduce((a, b) => a.heardAt <= b.heardAt ? a : b);
    this.all.delete(oldest);
    oldest.drop(endReason("overloaded", "other connections need its place"));
    return true;
  }

  /** The clients of the address that has more than half of all places, unless it is this one. */
  private crowdBeside(network: string): readonly Client[] {
    const others = Map.groupBy(this.all, (client) => client.network);
    others.delete(network);
    return [...others.values()].find(({ length }) => length > this.maxClients / 2) ?? [];
  }

  delete(client: Client): void {
    this.all.delete(client);
  }

  /** A client holds `bytes` more. Where all hold too much, those that hold most are dropped. */
  grown(bytes: number): void {
    this.grownBytes += bytes;
    if (this.grownBytes < CHECK_BYTES) return;
    this.grownBytes = 0;
    const clients = [...this.all].map((client) => ({ client, bytes: client.heldBytes }));
    let held = clients.reduce((sum, { bytes }) => sum + bytes, 0);
    if (held <= limits.clientsBufferBytes) return;
    clients.sort((a, b) => b.bytes - a.bytes);
    for (const { client, bytes } of clients) {
      if (held <= limits.clientsBufferBytes / 2) return;
      held -= bytes;
      // Its handler may take a while to end: meanwhile others must not go for what it holds.
      this.all.delete(client);
      client.drop(endReason("overloaded", "clients hold too much memory, and this one the most"));
    }
  }
}

/** Why this side ends a connection. */
export function endReason(code: ErrorCode, state: string): TrilogError {
  return new TrilogError(code, `Cannot keep connection: ${state}`);
}
