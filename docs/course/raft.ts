/**
 * Your Raft. Fill it in; `trilog grade . --assignment election` plays the first scenarios, and
 * docs/course/README.md of trilog has all assignments.
 *
 * Take time from `options.clock` and randomness from `options.random` only. Then a minute of your
 * servers passes in milliseconds, and a seed that fails once fails always.
 */

import type {
  ApplyMessage,
  Peer,
  Persister,
  ServerOptions,
  ServerState,
  StartResult,
} from "./trilog.d.ts";

/** Makes server `me` of `peers.length` and starts it; `persister` has what its last life stored. */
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
    /** `peers[i].call(request)` resolves with the answer of server i, or with null. */
    protected readonly peers: readonly Peer[],
    protected readonly me: number,
    protected readonly persister: Persister,
    /** Call it with every committed command, in order, each once. */
    protected readonly apply: (message: ApplyMessage) => void,
    protected readonly options: ServerOptions,
  ) {}

  /** A service asks for a command to be committed. Returns at once. */
  start(_command: Uint8Array): StartResult {
    throw new Error("start is not written yet");
  }

  /** The present term, and whether this server leads in it as far as it has heard. */
  getState(): ServerState {
    throw new Error("getState is not written yet");
  }

  /** Another server called this one: returns the answer. */
  handle(_request: Uint8Array): Uint8Array | Promise<Uint8Array> {
    throw new Error("handle is not written yet");
  }

  /** The service's state after the command of this number: the log before it may go. */
  snapshot(_index: number, _state: Uint8Array): void {
    throw new Error("snapshot is not written yet");
  }

  /** For the assignment on leases: whether a read may be answered here, alone, at this moment. */
  mayRead(): boolean {
    throw new Error("mayRead is not written yet");
  }

  /** The end of this life: stop all timers, call no one any more. */
  kill(): void {}
}
