/**
 * This module defines the interface between the replicas of a process and the network. `peers.ts`
 * implements it over TCP. `lib/verify/sim/network/network.ts` implements it over a virtual network that
 * loses, delays, reorders and duplicates frames.
 */

import type { Packable } from "../../base/encoding/msgpack.ts";
import type { ReplicaId } from "../raft/types.ts";

/**
 * Receives network events. Handlers must not throw, and must reject malformed bodies themselves.
 */
export interface PeerHandler {
  /**
   * Handles a frame for this process. The sender is an authenticated peer of the same cluster, and
   * its identity was not removed or replaced. The handler must look up `group` and ignore an
   * unknown group.
   */
  frame(from: ReplicaId, group: string, body: Packable): void;
  /** Called whenever this process has established a connection to the peer. */
  connected(peer: ReplicaId): void;
  /**
   * Called once when the last connection has closed and a redial was refused or closed immediately,
   * so that the peer has most likely exited. It is never called for a peer that merely does not
   * respond.
   */
  unreachable(peer: ReplicaId): void;
}

export interface PeerTransport {
  /** This process's replica id, which is the sender of all its frames. */
  readonly self: ReplicaId;
  /** Sets the receiver of incoming frames. Call it once, before the first frame. */
  setHandler(handler: PeerHandler): void;
  /**
   * Sets or replaces the `host:port` to dial for a peer. If that address fails, `others` are tried
   * in order, because the peer may have moved.
   */
  setAddress(peer: ReplicaId, address: string, others?: readonly string[]): void;
  /** Closes the connections to a peer and stops redialling. */
  forget(peer: ReplicaId): void;
  /**
   * Queues a frame. All frames of one event-loop turn are sent in one write. The frame is silently
   * dropped if there is no connection or the peer's queue is full, because Raft retries what it
   * needs. The binary values in `body` must never change, because large ones are not copied.
   */
  send(to: ReplicaId, group: string, body: Packable): void;
  /** Returns the number of bytes queued for a peer. Bulk senders use it for backpressure. */
  queuedBytes(to: ReplicaId): number;
}
