/**
 * This module implements the locks of one client, on the store of a cluster or of `trilog kv`. A
 * lock is the key `locks/NAME` with a time to live, and the key's revision is its fencing token.
 */

import { TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import { HeldLock } from "./held_lock.ts";
import type { KvRequestOptions } from "./kv_types.ts";
import { LockAcquisition } from "./lock_acquisition.ts";
import { type LockAccess, readHolder, watchHolder } from "./lock_holder.ts";
import { lockKey, lockSettings, signalOption } from "./lock_options.ts";
import type { Lock, LockHolder, LockOptions, WatchLockOptions } from "./lock_types.ts";
import { requireKnownOptions } from "../options.ts";

const CLOSED = "this client was closed";

export class Locks {
  /** The functions that end the waits and the held locks when the client is closed. */
  private readonly onClose = new Set<() => void>();
  private isClosed = false;

  constructor(private readonly access: LockAccess) {}

  async acquire(name: string, options: LockOptions): Promise<Lock> {
    const { access } = this;
    const holderId = [access.processLabel?.(), access.newRequestId()].filter(Boolean).join(" ");
    const settings = lockSettings(name, options, holderId);
    const { signal } = settings;
    const acquisition = new LockAcquisition(access, settings);
    const prefix = `Cannot take lock ${visible(name)}`;
    const cancel = () => {
      const details = { cause: signal?.reason };
      acquisition.cancel(
        new TrilogError("cancelled", `${prefix}: the wait was cancelled`, details),
      );
    };
    if (signal?.aborted) cancel();
    signal?.addEventListener("abort", cancel);
    const unregister = this.whenClosed(() => {
      acquisition.cancel(
        new TrilogError("unavailable", `${prefix}: ${CLOSED}`, { retryable: false }),
      );
    });
    try {
      const lock = new HeldLock(access, settings, await acquisition.run());
      const lose = () => lock.lose(CLOSED);
      if (!lock.signal.aborted) lock.signal.addEventListener("abort", this.whenClosed(lose));
      return lock;
    } finally {
      unregister();
      signal?.removeEventListener("abort", cancel);
    }
  }

  async holder(name: string, options: KvRequestOptions): Promise<LockHolder | null> {
    return await readHolder(this.access.kv, lockKey(name), options);
  }

  watch(name: string, options: WatchLockOptions): AsyncIterableIterator<LockHolder | null> {
    requireKnownOptions(options, ["signal"]);
    const signal = signalOption(options.signal) ?? new AbortController().signal;
    return watchHolder(this.access, lockKey(name), signal);
  }

  /** Ends all waits, and tells all holders to stop. Their keys expire. */
  close(): void {
    this.isClosed = true;
    for (const end of [...this.onClose]) end();
  }

  /** Calls `end` when the client is closed. Returns a function that undoes the registration. */
  private whenClosed(end: () => void): () => void {
    if (this.isClosed) end();
    else this.onClose.add(end);
    return () => void this.onClose.delete(end);
  }
}
