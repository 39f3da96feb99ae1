/**
 * This file is the skeleton of your Raft implementation. Fill it in, then run the first scenarios
 * with `trilog grade . --assignment election`. The grader ignores types, so also run `deno check`.
 * All assignments are described in trilog's docs/course/README.md.
 *
 * Get time only from `options.clock` and randomness only from `options.random`. A simulated minute
 * then takes milliseconds, and a seed that fails once fails every time.
 */

import type {
  ApplyMessage,
  Peer,
  Persister,
  ServerOptions,
  ServerState,
  StartResult,
} from "./trilog.d.ts";

/**
 * Creates and starts server number `me` out of `peers.length`. `persister` contains the state that
 * the server stored before its last crash.
 */
export function make(
  peers: readonly Peer[],
  me: number,
  persister: Persister,
  apply: (message: ApplyMessage) => void,
  options: ServerOptions,
): Server {
  return new Server(peers, me, persister, apply, options);
}

class Server {
  constructor(
    /**
     * `peers[i].call(request)` resolves with the response of server i, or with null if none
     * arrives.
     */
    protected readonly peers: readonly Peer[],
    protected readonly me: number,
    protected readonly persister: Persister,
    /** Call this function exactly once for every committed command, in order. */
    protected readonly apply: (message: ApplyMessage) => void,
    protected readonly options: ServerOptions,
  ) {
    // Read the persisted state and start the election timer here. The initialiser of a field runs
    // too early for that, because the parameters above are not yet assigned.
  }

  /** Proposes a command from the service. Returns immediately, without waiting for the commit. */
  start(_command: Uint8Array): StartResult {
    throw new Error("start is not written yet");
  }

  /** Returns the current term, and whether this server believes that it is the leader. */
  getState(): ServerState {
    throw new Error("getState is not written yet");
  }

  /** Handles a request from another server and returns the response. */
  handle(_request: Uint8Array): Uint8Array | Promise<Uint8Array> {
    throw new Error("handle is not written yet");
  }

  /**
   * Stores a snapshot of the service's state up to and including `index`. The log up to that index
   * may be discarded.
   */
  snapshot(_index: number, _state: Uint8Array): void {
    throw new Error("snapshot is not written yet");
  }

  /**
   * Returns whether this server may answer a read right now without contacting the others. Only the
   * assignment on leases uses it.
   */
  mayRead(): boolean {
    throw new Error("mayRead is not written yet");
  }

  /** Shuts the server down. Stop all timers and send no more requests. */
  kill(): void {}
}
