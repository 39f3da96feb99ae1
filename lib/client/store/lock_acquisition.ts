/**
 * This module acquires a lock. It creates the lock's key if that is absent, and otherwise watches
 * the key and tries again. Waiters form no queue.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { unlessAborted } from "../../base/async/abort.ts";
import { sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import { visible } from "../../base/text/visible.ts";
import type { LockGrant } from "./held_lock.ts";
import {
  LOCK_RETRY_DELAY_MS,
  type LockAccess,
  type Observation,
  observe,
  waitForChange,
} from "./lock_holder.ts";
import type { LockSettings } from "./lock_options.ts";
import type { LockHolder } from "./lock_types.ts";

/**
 * How long a failed call waits for the removal of a key that it may have created. A program that
 * exits right after the failure would otherwise leave the lock taken.
 */
const CLEANUP_WAIT_MS = 1_000;
/** A grant that is older than this fraction of the time to live is renewed before it is used. */
const MAX_GRANT_AGE = 1 / 4;

/** A request to create the key. All repeats have the same id, so they get the first response. */
interface CreateRequest {
  readonly requestId: string;
  readonly sentAtMs: number;
}

export class LockAcquisition {
  private readonly cancellation = new AbortController();
  /** The request that has created the key or may have, or null if there is none. */
  private request: CreateRequest | null = null;

  constructor(private readonly access: LockAccess, private readonly settings: LockSettings) {}

  /** Makes {@link run} reject with an error. */
  cancel(error: TrilogError): void {
    this.cancellation.abort(error);
  }

  async run(): Promise<LockGrant> {
    const { signal } = this.cancellation;
    const attempts = this.attemptUntilDeadline();
    try {
      const grant = await unlessAborted(attempts, signal);
      if (grant === null || signal.aborted) throw signal.reason;
      return grant;
    } catch (thrown) {
      if (this.request === null) throw thrown;
      const cleanup = attempts.catch(ignoreBecause("the first error is thrown"))
        .then(() => this.removeOwnKey()).catch(ignoreBecause("the key expires instead"));
      await resolvesWithin(this.access.clock, CLEANUP_WAIT_MS, cleanup);
      throw thrown;
    }
  }

  private async attemptUntilDeadline(): Promise<LockGrant> {
    const { access, access: { clock }, settings: { key, waitMs }, cancellation: { signal } } = this;
    const endMs = clock.monotonicMs() + waitMs;
    for (;;) {
      try {
        const result = await this.attempt();
        if ("token" in result) return result;
        const { holder, revision } = result;
        const mayBeFree = holder === null
          ? clock.monotonicMs() < endMs
          : await waitForChange(access, key, revision, signal, endMs);
        if (!mayBeFree) throw this.takenError(holder);
      } catch (thrown) {
        const isRetryable = toTrilogError(thrown).retryable && !signal.aborted;
        if (!isRetryable || clock.monotonicMs() >= endMs) throw thrown;
        await sleep(clock, LOCK_RETRY_DELAY_MS);
      }
    }
  }

  /** Returns the grant, or what was seen of the lock after another holder was found to have it. */
  private async attempt(): Promise<LockGrant | Observation> {
    const { access: { kv, clock }, cancellation: { signal } } = this;
    if (this.request === null) {
      signal.throwIfAborted();
      const requestId = await kv.newRequestId();
      signal.throwIfAborted();
      this.request = { requestId, sentAtMs: clock.monotonicMs() };
    }
    const { sentAtMs } = this.request;
    const result = await this.create(this.request);
    if (typeof result !== "number") return result;
    const grant = { token: result, sentAtMs };
    return this.isRecent(grant) ? grant : await this.confirm(grant.token);
  }

  /** Sends a request and returns the token, or an observation if the key is not this caller's. */
  private async create({ requestId }: CreateRequest): Promise<number | Observation> {
    const { access: { kv }, settings: { key, value, isValueUnique } } = this;
    try {
      const options = { ifRevision: 0, ttlMs: this.firstTtlMs, requestId };
      return (await kv.set(key, value, options)).revision;
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.retryable && !isForgotten(error)) throw error;
      if (!isForgotten(error)) this.request = null;
      if (!isForgotten(error) && error.code !== "revision_differs") throw error;
    }
    const observation = await observe(kv, key);
    // Only a unique value shows whether a request that the store has forgotten created the key.
    const { holder } = observation;
    if (this.request !== null && isValueUnique && holder?.value === value) return holder.token;
    this.request = null;
    return observation;
  }

  /** Renews a lock whose response came late, because the lock may have expired since. */
  private async confirm(token: number): Promise<LockGrant> {
    const { access: { kv, clock }, settings: { key, name } } = this;
    const grant = { token, sentAtMs: clock.monotonicMs() };
    try {
      await kv.renew(key, { ttlMs: this.firstTtlMs, ifRevision: token });
      if (this.isRecent(grant)) return grant;
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "revision_differs") throw thrown;
      this.request = null;
    }
    const reason = "the store answered too slowly for the lock's time to live. Try again, or " +
      "raise ttlMs";
    throw new TrilogError("unavailable", `Cannot take lock ${visible(name)}: ${reason}`);
  }

  /** Deletes the key if the last request has created it. Repeating that request reveals the token. */
  private async removeOwnKey(): Promise<void> {
    const result = this.request && await this.create(this.request);
    if (typeof result !== "number") return;
    await this.access.kv.delete(this.settings.key, { ifRevision: result });
  }

  private get firstTtlMs(): number {
    return Math.max(this.settings.ttlMs, this.settings.holdMs);
  }

  private isRecent({ sentAtMs }: LockGrant): boolean {
    return this.access.clock.monotonicMs() - sentAtMs < this.settings.ttlMs * MAX_GRANT_AGE;
  }

  private takenError(holder: LockHolder | null): TrilogError {
    const reason = holder === null ? "it had another holder" : `${visible(holder.value)} holds it`;
    const message = `Cannot take lock ${visible(this.settings.name)}: ${reason}`;
    return new TrilogError("lock_taken", message, { answered: true });
  }
}

/** Returns whether a write's outcome is unknown because the store no longer remembers its id. */
function isForgotten({ cause }: TrilogError): boolean {
  return cause instanceof TrilogError && cause.code === "session_expired";
}
