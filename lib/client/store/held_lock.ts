/**
 * This module renews a lock that was acquired, and tells its holder when to stop.
 *
 * The store counts the time to live from when it applies a request, and the holder counts from when
 * it first sent that request. The holder gives up after half of the time to live. The other half
 * allows for steps of the servers' clocks, and lets the holder end its work. The holder renews every
 * sixth of the time to live, so only a third may be left when an outage begins.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { afterLongDelay, type Timer } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { formatDuration } from "../../base/text/units.ts";
import { visible } from "../../base/text/visible.ts";
import { LOCK_RETRY_DELAY_MS, type LockAccess } from "./lock_holder.ts";
import type { LockSettings } from "./lock_options.ts";
import type { Lock, LockReleaseOptions } from "./lock_types.ts";
import { requireKnownFields } from "../known_fields.ts";

const RENEWALS_PER_TTL = 6;
const RELEASE_TIMEOUT_MS = 10_000;
/** The timeout for releasing a lost lock. It is short, because the store is probably unavailable. */
const LOST_RELEASE_TIMEOUT_MS = 1_000;

/** The store's confirmation that a token is that of the lock's key. */
export interface LockGrant {
  readonly token: number;
  /** The monotonic time at which the confirmed request was first sent. */
  readonly sentAtMs: number;
}

export class HeldLock implements Lock {
  readonly name: string;
  readonly key: string;
  readonly token: number;
  private readonly controller = new AbortController();
  /** The monotonic time until which the lock must stay taken because of `holdMs`. */
  private readonly holdUntilMs: number;
  /** The monotonic time at which the holder gives up, unless a renewal is acknowledged before. */
  private validUntilMs = 0;
  private deadlineTimer: Timer | null = null;
  private renewalTimer: Timer | null = null;
  /** The latest renewal, which may still be in flight. It never rejects. */
  private renewal: Promise<void> = Promise.resolve();
  private renewalError: TrilogError | null = null;
  private released: Promise<boolean> | null = null;

  constructor(
    private readonly access: LockAccess,
    private readonly settings: LockSettings,
    { token, sentAtMs }: LockGrant,
  ) {
    this.name = settings.name;
    this.key = settings.key;
    this.token = token;
    this.holdUntilMs = access.clock.monotonicMs() + settings.holdMs;
    this.extend(sentAtMs);
  }

  /** After a pause of the process, the caller's code may run before the overdue timer does. */
  get signal(): AbortSignal {
    if (this.access.clock.monotonicMs() >= this.validUntilMs) this.expire();
    return this.controller.signal;
  }

  release(options: LockReleaseOptions = {}): Promise<boolean> {
    requireKnownFields("the options of lock.release", options, { ignoreHold: true });
    const { ignoreHold = false } = options;
    if (this.released !== null) return this.released;
    const timeoutMs = this.signal.aborted ? LOST_RELEASE_TIMEOUT_MS : RELEASE_TIMEOUT_MS;
    this.end(
      new TrilogError("cancelled", `Cannot keep lock ${visible(this.name)}: it was released`),
    );
    // A listener of the signal may have called this method meanwhile.
    return this.released ??= this.free(ignoreHold, timeoutMs).then(
      () => true,
      ignoreBecause("the lock expires instead", false),
    );
  }

  /** Tells the holder to stop. The key stays, because the holder needs time to end its work. */
  lose(reason: string, cause?: unknown): void {
    const message = `Cannot keep lock ${visible(this.name)}: ${reason}`;
    this.end(new TrilogError("lock_lost", message, { cause }));
  }

  private get remainingHoldMs(): number {
    return Math.ceil(this.holdUntilMs - this.access.clock.monotonicMs());
  }

  private extend(sentAtMs: number): void {
    const { access: { clock }, settings: { ttlMs } } = this;
    this.validUntilMs = sentAtMs + ttlMs / 2;
    this.renewalError = null;
    this.deadlineTimer?.cancel();
    const nowMs = clock.monotonicMs();
    const validForMs = Math.max(0, this.validUntilMs - nowMs);
    this.deadlineTimer = afterLongDelay(clock, validForMs, () => this.expire());
    this.renewAfter(Math.max(0, sentAtMs + ttlMs / RENEWALS_PER_TTL - nowMs));
  }

  private renewAfter(delayMs: number): void {
    this.renewalTimer = afterLongDelay(this.access.clock, delayMs, () => {
      if (!this.signal.aborted) this.renewal = this.renew();
    });
  }

  private async renew(): Promise<void> {
    const { kv, clock } = this.access;
    const sentAtMs = clock.monotonicMs();
    const ttlMs = Math.max(this.settings.ttlMs, this.remainingHoldMs);
    // The request ends just before the deadline, so that the holder learns why it failed.
    const timeoutMs = Math.max(1, this.validUntilMs - sentAtMs - LOCK_RETRY_DELAY_MS / 2);
    try {
      await kv.renew(this.key, { ttlMs, ifRevision: this.token, timeoutMs });
      if (!this.signal.aborted) this.extend(sentAtMs);
    } catch (thrown) {
      const error = this.renewalError = toTrilogError(thrown);
      if (error.code === "revision_differs") {
        this.lose(
          "its key has expired, or was deleted or replaced. Stop the protected work",
          error,
        );
      }
      if (!this.signal.aborted) this.renewAfter(LOCK_RETRY_DELAY_MS);
    }
  }

  private expire(): void {
    if (this.controller.signal.aborted) return;
    const { renewalError } = this;
    const reason = `it was not renewed for ${formatDuration(Math.round(this.settings.ttlMs / 2))}`;
    if (renewalError === null) this.lose(reason);
    else this.lose(`${reason}: ${errorReason(renewalError)}`, renewalError);
  }

  private end(reason: TrilogError): void {
    this.deadlineTimer?.cancel();
    this.renewalTimer?.cancel();
    this.controller.abort(reason);
  }

  /** Deletes the key, or lets it expire when `holdMs` has passed. */
  private async free(ignoreHold: boolean, timeoutMs: number): Promise<void> {
    const { access: { kv }, key } = this;
    const conditions = { ifRevision: this.token, timeoutMs };
    const mustHold = () => !ignoreHold && this.remainingHoldMs > 0;
    // A renewal that arrived after the last one would extend the lock to its whole time to live.
    if (mustHold()) await this.renewal;
    if (!mustHold()) await kv.delete(key, conditions);
    else await kv.renew(key, { ttlMs: Math.max(1, this.remainingHoldMs), ...conditions });
  }
}
