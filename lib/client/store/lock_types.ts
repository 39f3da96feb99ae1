/** This module declares the library's locks, which are keys of the key-value store. */

/** Options of `lock`. */
export interface LockOptions {
  /**
   * The text by which others identify the holder, such as its address. The default is the
   * name of the host, the id of the process and a unique id.
   */
  readonly value?: string | undefined;
  /**
   * The time after which the lock expires if its holder stops renewing it. It is at least a second,
   * and defaults to 30 seconds. The lock is renewed six times in this period.
   */
  readonly ttlMs?: number | undefined;
  /**
   * How long to wait while another holder has the lock. By default there is no limit, and with 0
   * there is one attempt. If the store is unavailable, the call takes up to 10 seconds longer.
   */
  readonly waitMs?: number | undefined;
  /** The lock stays taken for at least this long, even if its holder releases it or dies. */
  readonly holdMs?: number | undefined;
  /** Aborting this signal cancels the wait. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `release`. */
export interface LockReleaseOptions {
  /** Whether to free the lock at once, even if `holdMs` has not passed. */
  readonly ignoreHold?: boolean | undefined;
}

/** A lock that was acquired. Pass it as the option `fence` to the writes that it protects. */
export interface Lock {
  /** The name of the lock. */
  readonly name: string;
  /** The lock's key in the store, which is `locks/NAME`. */
  readonly key: string;
  /** The fencing token. It is greater than the token of every earlier holder. */
  readonly token: number;
  /**
   * Aborts when the holder must stop working. The reason has the code `lock_lost` if the lock was not
   * renewed for half of its time to live, if its key was deleted or replaced, or if the client was
   * closed. After `release`, the reason has the code `cancelled`.
   */
  readonly signal: AbortSignal;
  /**
   * Stops renewing the lock and frees it, unless it has another holder by now. It never rejects. The
   * result is false if the store no longer had this holder's lock or did not answer. In the second
   * case, the lock expires.
   */
  release(options?: LockReleaseOptions): Promise<boolean>;
}

/** The current holder of a lock, as others see it. */
export interface LockHolder {
  /** The holder's option `value`. */
  readonly value: string;
  /** The holder's fencing token. */
  readonly token: number;
}

/** Options of `watchLock`. */
export interface WatchLockOptions {
  /** Aborting this signal ends the iteration without an error. */
  readonly signal?: AbortSignal | undefined;
}
