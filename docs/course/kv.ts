/**
 * Your key-value service on a Raft server. Fill it in; `trilog grade . --assignment key-value`
 * plays its scenarios. Requests and answers are JSON in UTF-8.
 */

import type { ApplyMessage, Clock, Persister, RaftServer } from "./trilog.d.ts";

/** A repeat of a request has the same client and sequence, and must have one effect only. */
export interface KvRequest {
  readonly client: string;
  /** From 1, rising by one with each new request of the client. */
  readonly sequence: number;
  readonly kind: "get" | "put" | "append";
  readonly key: string;
  readonly value: string;
}

/** `done: false`: this server cannot say; the client asks another one, or again. */
export interface KvAnswer {
  /** Of a `get`: what was stored, or "". Else null. */
  readonly value: string | null;
  readonly done: boolean;
}

export class KvServer {
  constructor(
    protected readonly clock: Clock,
    protected readonly persister: Persister,
    /** Take a snapshot when `persister.stateBytes` is larger; null: never. */
    protected readonly snapshotAtBytes: number | null,
  ) {}

  /** The Raft server below; called once, before anything else. */
  serve(_raft: Pick<RaftServer, "start" | "getState" | "snapshot">): void {
    throw new Error("serve is not written yet");
  }

  /** A command was committed, or a snapshot replaces the state. */
  apply(_message: ApplyMessage): void {
    throw new Error("apply is not written yet");
  }

  /** A client's request. */
  handle(_request: Uint8Array): Promise<Uint8Array> {
    throw new Error("handle is not written yet");
  }
}
