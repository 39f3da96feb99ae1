/**
 * This module defines the types that a service passes to the embedded Raft server and receives from
 * it.
 *
 * The service is the application that uses Raft to replicate its state.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { Random } from "../../base/prng.ts";

/** The connection to one other server. */
export interface Peer {
  /**
   * Sends a request to the server's {@link RaftServer.handle} and resolves with its response. If no
   * response arrives, it resolves with null, possibly after a long time. It never rejects, and it
   * may deliver requests out of order or more than once.
   */
  call(request: Uint8Array): Promise<Uint8Array | null>;
}

/**
 * A message from the server to its service. Messages are delivered in order, exactly once per
 * server start. A `command` has been committed, and the service executes it. Commands are numbered
 * consecutively from 1. A `snapshot` replaces the state of the service, and includes all commands up
 * to `index`.
 */
export type ApplyMessage =
  | {
    readonly kind: "command";
    /** The number of the command. Commands are numbered consecutively from 1. */
    readonly index: number;
    /** The term of the leader that appended the command. */
    readonly term: number;
    readonly command: Uint8Array;
  }
  | {
    readonly kind: "snapshot";
    /**
     * The number of the last command in the snapshot. The snapshot replaces the service's whole
     * state.
     */
    readonly index: number;
    readonly term: number;
    readonly snapshot: Uint8Array;
  };

/** The result of {@link RaftServer.start}. */
export interface StartResult {
  /**
   * The number that the command will have if it is committed, or 0 if this server is not the
   * leader.
   */
  readonly index: number;
  /** The current term of the server. */
  readonly term: number;
  /** If false, the command was not accepted. Even if true, a newer leader may already exist. */
  readonly isLeader: boolean;
}

/** The result of {@link RaftServer.getState}. */
export interface ServerState {
  /** The current term of the server. */
  readonly term: number;
  /** Whether the server believes that it is the leader. A newer leader may already exist. */
  readonly isLeader: boolean;
}

/** The options of {@link make}. All are optional. */
export interface ServerOptions {
  /** The default is the system clock. */
  readonly clock?: Clock;
  /** Randomizes the election timeouts. The default is the system's random source. */
  readonly random?: Random;
  /**
   * A follower campaigns after one to two times this long without a leader's message (Raft paper §5.2).
   * The default is 500 milliseconds.
   */
  readonly electionTimeoutMs?: number;
  /**
   * The default is 65 milliseconds. Several heartbeats must fit into an election timeout, because
   * some may be lost.
   */
  readonly heartbeatMs?: number;
  /**
   * How long a leader may answer reads locally after a majority has responded to it (thesis 6.4.1).
   * It must not exceed the election timeout. The default of 0 disables leases.
   */
  readonly leaseMs?: number;
  /**
   * The largest difference between the clock rates of two servers. Leases are shortened by this
   * fraction. The default is 0.01. No value protects against a clock that stops, such as that of a
   * suspended machine.
   */
  readonly clockErrorRatio?: number;
  /**
   * The feature level whose formats are used for calls and stored state. It determines which
   * releases of this module the other servers may run. The default is 1, which every release can
   * read. From 8 on, the stored state and the snapshot have checksums.
   */
  readonly level?: number;
  /**
   * Set it at every start of a server but its first. An empty persister is then refused with
   * `malformed`, because a server that has forgotten its votes and its log can undo committed commands.
   */
  readonly restart?: boolean;
}
