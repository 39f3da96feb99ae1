/**
 * This module defines the storage for what a server must recover after a crash: its Raft state and
 * the latest snapshot of its service. The state is a byte sequence that `append` extends and
 * `replace` overwrites.
 */

import { concatBytes, EMPTY_BYTES } from "../../base/encoding/bytes.ts";

/**
 * The storage of one server. Every call returns only when its effect is durable. A crash during
 * `append` may leave a prefix of the appended bytes. A crash during `replace` leaves either the old
 * or the new content.
 */
export interface Persister {
  /**
   * Returns the bytes of the last `replace` and everything appended since. The result is empty if
   * the server never ran.
   */
  readState(): Uint8Array;
  /** Returns the latest snapshot, or an empty array if there is none. */
  readSnapshot(): Uint8Array;
  /** Adds bytes to the end of the state. */
  append(state: Uint8Array): void;
  /** Atomically replaces the state and, if one is given, the snapshot. */
  replace(state: Uint8Array, snapshot?: Uint8Array): void;
  /** The size of the state. A service can use it to decide when to take a snapshot. */
  readonly stateBytes: number;
  /** The size of the latest snapshot. */
  readonly snapshotBytes: number;
}

/** An in-memory persister for tests and exercises. */
export class MemoryPersister implements Persister {
  private parts: Uint8Array[] = [];
  private size = 0;
  private snapshot: Uint8Array = EMPTY_BYTES;

  readState(): Uint8Array {
    return concatBytes(this.parts);
  }

  readSnapshot(): Uint8Array {
    return this.snapshot;
  }

  append(state: Uint8Array): void {
    this.parts.push(state);
    this.size += state.length;
  }

  replace(state: Uint8Array, snapshot?: Uint8Array): void {
    this.parts = [state];
    this.size = state.length;
    if (snapshot !== undefined) this.snapshot = snapshot;
  }

  get stateBytes(): number {
    return this.size;
  }

  get snapshotBytes(): number {
    return this.snapshot.length;
  }

  /**
   * Returns the state that a restart would find, as a copy that the crashed server cannot modify.
   */
  copy(): MemoryPersister {
    const copy = new MemoryPersister();
    copy.parts = [...this.parts];
    copy.size = this.size;
    copy.snapshot = this.snapshot;
    return copy;
  }
}
