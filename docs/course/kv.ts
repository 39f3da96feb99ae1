/**
 * This file is the skeleton of your key-value service, which runs on top of a Raft server. Fill it
 * in, then run its scenarios with `trilog grade . --assignment key-value`. Requests and responses
 * are JSON in UTF-8.
 */

import type { ApplyMessage, Clock, Persister, RaftServer } from "./trilog.d.ts";

/**
 * A client request. A retry has the same `client` and `sequence`, and must take effect only once.
 */
export interface KvRequest {
  readonly client: string;
  /**
   * The sequence number, which starts at 1 and increases by one with each new request of the
   * client.
   */
  readonly sequence: number;
  readonly kind: "get" | "put" | "append";
  readonly key: string;
  readonly value: string;
}

/**
 * The response to a request. If `done` is false, this server could not complete the request, and
 * the client retries here or at another server.
 */
export interface KvAnswer {
  /** For a `get`, the stored value, or "" if there is none. For other requests it is null. */
  readonly value: string | null;
  readonly done: boolean;
}

export class KvServer {
  constructor(
    protected readonly clock: Clock,
    protected readonly persister: Persister,
    /**
     * Take a snapshot when `persister.stateBytes` exceeds this value. If it is null, never take
     * one.
     */
    protected readonly snapshotAtBytes: number | null,
  ) {}

  /** Receives the underlying Raft server. It is called once, before any other method. */
  serve(_raft: Pick<RaftServer, "start" | "getState" | "snapshot">): void {
    throw new Error("serve is not written yet");
  }

  /** Applies a committed command, or replaces the state with a snapshot. */
  apply(_message: ApplyMessage): void {
    throw new Error("apply is not written yet");
  }

  /** Handles a client's request and returns the response. */
  handle(_request: Uint8Array): Promise<Uint8Array> {
    throw new Error("handle is not written yet");
  }
}
