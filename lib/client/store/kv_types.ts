/** This module declares the interface of the key-value store, which `client.kv` implements. */

import type { RevisionSet } from "../../base/collections/revision_set.ts";
import type { BytesOrText } from "../producer/outgoing.ts";
import type { ValueOptions } from "../values/value_options.ts";

/** Options of every request to the store. */
export interface KvRequestOptions {
  /**
   * How long the request may take, including all retries. Defaults to 10 seconds, which a request
   * whose bytes are still moving may exceed.
   */
  readonly timeoutMs?: number | undefined;
}

/** The proof that the caller holds a lock. The result of `client.lock` is a fence. */
export interface KvFence {
  /** The key of the lock. */
  readonly key: BytesOrText;
  /** The revision that the lock's key must have. */
  readonly token: number;
}

/** Options of every write. A write whose conditions do not hold changes nothing. */
export interface KvWriteOptions extends KvRequestOptions {
  /**
   * The revision that the key must have, or 0 if the key must not exist. Otherwise the write rejects
   * with `revision_differs`.
   */
  readonly ifRevision?: number | undefined;
  /**
   * The revisions that the key may have, instead of `ifRevision`.
   *
   * @internal
   */
  readonly ifRevisionIn?: RevisionSet | undefined;
  /** A lock that must still be held. Otherwise the write rejects with `fenced`. */
  readonly fence?: KvFence | undefined;
  /**
   * An id of up to 249 letters, digits, dots, dashes and underscores, unique among all clients. A
   * repeat of the same write with the same id gets the first result, as long as it is among the last
   * 65,536 writes of the store. The library's own retries need no explicit id. A time to live counts from
   * the first write, not from a repeat.
   */
  readonly requestId?: string | undefined;
}

/** Options of `set`. */
export interface KvSetOptions extends KvWriteOptions {
  /** The time to live, of at most ten years. Without it, the key no longer expires. */
  readonly ttlMs?: number | undefined;
}

/** Options of `renew`. */
export interface KvRenewOptions extends KvWriteOptions {
  /** The new time to live, from now on. */
  readonly ttlMs: number;
}

/** A key with its value. */
export interface KvEntry {
  /** The key as text. */
  readonly key: string;
  /** The key as bytes, for keys that are not valid UTF-8. */
  readonly keyBytes: Uint8Array;
  /** The value. */
  readonly value: Uint8Array;
  /** The revision of the write that set the value. */
  readonly revision: number;
  /** The expiry time in milliseconds since the Unix epoch, or null if the key does not expire. */
  readonly expiresAtMs: number | null;
  /** Returns the value as text. Throws `malformed` if it is not valid UTF-8. */
  text(): string;
  /** Returns the value parsed as JSON, without checking it against `T`. Throws `malformed`. */
  json<T = unknown>(options?: Pick<ValueOptions, "exactIntegers">): T;
}

/** Options of `list`. */
export interface KvListOptions extends KvRequestOptions {
  /** The list starts after this key. */
  readonly after?: BytesOrText | undefined;
  /** The maximum number of entries. By default, all are returned. */
  readonly limit?: number | undefined;
  /**
   * Whether the list also ends after about 1 MiB, so that it takes one request.
   *
   * @internal
   */
  readonly isOnePart?: boolean | undefined;
}

/** The result of `list`. */
export interface KvPage {
  /** The entries, sorted by the bytes of their keys. */
  readonly entries: KvEntry[];
  /** Whether `limit` left out further keys. */
  readonly more: boolean;
  /**
   * The revision at which the store had exactly these keys and values. A watch after it continues
   * with the next change.
   */
  readonly revision: number;
}

/** A change to a key. */
export interface KvChange {
  /** Whether the key was set, was deleted or expired. */
  readonly type: "set" | "delete" | "expire";
  /** The key as text. */
  readonly key: string;
  /** The key as bytes, for keys that are not valid UTF-8. */
  readonly keyBytes: Uint8Array;
  /** The new value, or null if the key was deleted or expired. */
  readonly value: Uint8Array | null;
  /** The revision of the change. */
  readonly revision: number;
  /** Returns the new value as text, or "" if there is none. Throws `malformed`. */
  text(): string;
  /** Returns the new value parsed as JSON, or null if there is none. Throws `malformed`. */
  json<T = unknown>(options?: Pick<ValueOptions, "exactIntegers">): T | null;
}

/** Options of `watch`. */
export interface KvWatchOptions {
  /** The revision after which to start. Defaults to the revision when the iteration begins. */
  readonly after?: number | undefined;
  /** Whether to watch only the key that equals the prefix. */
  readonly exact?: boolean | undefined;
  /** Aborting this signal ends the iteration without an error. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `changes`. `timeoutMs` applies in addition to `waitMs`. */
export interface KvChangesOptions extends KvRequestOptions {
  /** The revision after which to start. */
  readonly after: number;
  /** Whether to return only the changes to the key that equals the prefix. */
  readonly exact?: boolean | undefined;
  /** The longest wait for a change, up to a minute. The call may return sooner. Defaults to 0. */
  readonly waitMs?: number | undefined;
}

/** The result of `changes`. */
export interface KvChanges {
  /** The changes, oldest first. */
  readonly changes: KvChange[];
  /** The revision up to which the changes are complete. Pass it as `after` to the next call. */
  readonly revision: number;
}

/**
 * A linearizable key-value store. A key has 1 byte to 4 KiB, and a value has up to 1 MiB. Every
 * change gets a revision that is higher than all earlier ones.
 *
 * A write takes effect at most once, even if the library has to retry. After `outcome_unknown` it may
 * have taken effect, and after any other error it has not.
 */
export interface KeyValueStore {
  /** Returns a key's entry, or null if the key does not exist. */
  get(key: BytesOrText, options?: KvRequestOptions): Promise<KvEntry | null>;
  /**
   * Sets a value and returns its revision. Text and bytes are stored as they are, and any other value
   * as JSON. Rejects with `storage_full` if the store has reached its size limit.
   */
  set(
    key: BytesOrText,
    value: unknown,
    options?: KvSetOptions,
  ): Promise<{ readonly revision: number }>;
  /** Deletes a key and returns whether it existed. */
  delete(key: BytesOrText, options?: KvWriteOptions): Promise<boolean>;
  /**
   * Gives a key a new time to live, and returns its revision. The revision stays the same, and
   * watchers see no change. Rejects with `no_such_key` if the conditions hold but the key is missing.
   */
  renew(key: BytesOrText, options: KvRenewOptions): Promise<{ readonly revision: number }>;
  /** Returns the entries whose keys start with `prefix`. */
  list(prefix?: BytesOrText, options?: KvListOptions): Promise<KvPage>;
  /**
   * Yields the changes to the keys that start with `prefix`, in order and each once. It waits while
   * the store is unavailable. It throws `changes_forgotten` if the store no longer has the changes,
   * because it keeps only the last 10,000, up to 8 MiB. List the keys and watch again in that case.
   */
  watch(prefix?: BytesOrText, options?: KvWatchOptions): AsyncIterableIterator<KvChange>;
  /** Returns the next changes after a revision. This is one step of `watch`. */
  changes(prefix: BytesOrText, options: KvChangesOptions): Promise<KvChanges>;
  /** Returns the revision of the latest change to any key. */
  revision(options?: KvRequestOptions): Promise<number>;
  /**
   * Returns a new id for the option `requestId`. If the store may have forgotten a write with such an
   * id, a repeat rejects with `outcome_unknown` instead of taking effect again.
   */
  newRequestId(options?: KvRequestOptions): Promise<string>;
}
