/**
 * This module limits the appends that a client has in flight for each partition. A request keeps its
 * slot while it retries, so the number of attempts does not grow with the number of callers.
 */

import { Backoff } from "../../base/async/backoff.ts";
import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Random } from "../../base/prng.ts";
import type { AppendSize, AttemptPolicy, RequestOptions } from "./access.ts";
import { AttemptTimes, CONGESTION_BACKOFF, needsBackoff } from "./attempt_times.ts";
import { type Attempt, Congestion, costOf } from "./congestion.ts";
import { Deadline } from "./deadline.ts";
import { PendingAppend } from "./pending_append.ts";

/** These bound what one client makes a fast server hold, however large its window has grown. */
const MAX_REQUESTS = 256;
const MAX_ENTRIES = 1_500;

export class AppendWindows {
  /** The windows that have requests in flight. */
  private readonly windows = new Map<string, AppendWindow>();

  constructor(private readonly clock: Clock, private readonly random: Random) {}

  /** Returns a partition's window, in which the caller must wait at once. */
  of(topic: string, partition: number): AppendWindow {
    const key = `${topic}/${partition}`;
    let window = this.windows.get(key);
    if (window === undefined) {
      window = new AppendWindow(this.clock, this.random, () => this.windows.delete(key));
      this.windows.set(key, window);
    }
    return window;
  }
}

export class AppendWindow {
  readonly congestion = new Congestion();
  readonly times = new AttemptTimes();
  /** The error of the last attempt, or null if it succeeded. */
  lastError: TrilogError | null = null;
  /** The cost of the requests that have slots. */
  load = 0;
  private requests = 0;
  private entries = 0;
  private readonly waiting = new Set<() => void>();
  private isAdmitting = false;

  constructor(
    readonly clock: Clock,
    private readonly random: Random,
    private readonly onIdle: () => void,
  ) {}

  /** Calls `start` when there is room, in the order of arrival. It may then {@link occupy} one slot. */
  wait(start: () => void): void {
    this.waiting.add(start);
    this.admit();
  }

  /** Holds a slot until `send`, which does not reject, has ended. */
  occupy(size: AppendSize, send: () => Promise<void>): void {
    this.requests += 1;
    this.entries += size.entries;
    this.load += costOf(size);
    void send().finally(() => {
      this.requests -= 1;
      this.entries -= size.entries;
      this.load -= costOf(size);
      this.admit();
    });
  }

  /** Sends the request of one caller when there is room. The wait counts towards its timeout. */
  send<T>(
    size: AppendSize,
    options: RequestOptions,
    request: (options: RequestOptions) => Promise<T>,
  ): Promise<T> {
    const deadline = Deadline.orDefault(options.deadline, this.clock, options.deadlineMs);
    return new Promise((resolve, reject) => {
      const pending = new PendingAppend(deadline, (error) => {
        this.waiting.delete(start);
        reject(error);
      });
      pending.sender = this;
      const start = () => {
        const isLate = this.waiting.size > 0 && this.times.isTooLate(deadline);
        if (isLate || options.signal?.aborted) return pending.giveUp();
        const attempts = new AppendAttempts(this, size, [pending], this.newBackoff());
        this.occupy(size, () =>
          request({ ...options, deadlineMs: deadline.remainingMs, attempts })
            .then(resolve, reject).then(() => void pending.end()));
      };
      this.wait(start);
    });
  }

  /** Each request backs off by itself, because an overloaded server always admits some others. */
  newBackoff(): Backoff {
    return new Backoff(this.random, CONGESTION_BACKOFF);
  }

  private admit(): void {
    if (this.isAdmitting) return;
    this.isAdmitting = true;
    for (const start of this.waiting) {
      const isFull = this.load >= this.congestion.window || this.requests >= MAX_REQUESTS ||
        this.entries >= MAX_ENTRIES;
      if (isFull) break;
      this.waiting.delete(start);
      start();
    }
    this.isAdmitting = false;
    if (this.requests === 0) this.onIdle();
  }
}

/** The attempts of a request that has a slot. They stop as soon as one of its appends has ended. */
export class AppendAttempts implements AttemptPolicy {
  /** Whether the request has failed only because one of its appends had ended. */
  isWithdrawn = false;
  private current: { readonly startMs: number; readonly load: number } | null = null;

  constructor(
    private readonly window: AppendWindow,
    private readonly size: AppendSize,
    private readonly appends: readonly PendingAppend[],
    private readonly backoff: Backoff,
  ) {
    for (const append of appends) append.hasSlot = true;
  }

  start(): number {
    const { appends, window: { clock, times, load } } = this;
    const startMs = clock.monotonicMs();
    for (const append of appends) {
      // A later repetition might arrive when the partition has forgotten the request.
      const lastRetryMs = append.uncertainSinceMs + limits.minRequestMemoryMs -
        times.timeoutMs;
      if (startMs > lastRetryMs || append.deadline.isOver) append.giveUp();
    }
    if (appends.some(({ hasEnded }) => hasEnded)) {
      this.isWithdrawn = true;
      const message = "Cannot send request: its caller has given up";
      throw new TrilogError("unavailable", message, { retryable: false });
    }
    for (const append of appends) append.attemptStarted(startMs);
    this.current = { startMs, load };
    return times.timeoutMs;
  }

  succeeded(): void {
    this.window.lastError = null;
    this.window.congestion.recordResponse(this.end());
  }

  failed(error: TrilogError): number {
    if (this.isWithdrawn) return 0;
    const { window } = this;
    // A final refusal concerns only its own caller, who may be another user of a server.
    if (error.retryable) window.lastError = error;
    for (const append of this.appends) append.attemptEnded(error);
    if (this.current === null) return 0;
    const attempt = this.end();
    window.congestion.recordFailure(attempt, error);
    return needsBackoff(error, attempt.tookMs) ? this.backoff.next() : 0;
  }

  private end(): Attempt {
    const { startMs, load } = this.current!;
    const tookMs = this.window.clock.monotonicMs() - startMs;
    this.current = null;
    this.window.times.record(tookMs);
    return { cost: costOf(this.size), load, tookMs };
  }
}
