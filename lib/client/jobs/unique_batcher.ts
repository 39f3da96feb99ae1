/**
 * This module lets concurrent jobs with ids share the requests to one partition. Each job keeps its own
 * identity, deadline and error, so a request can be repeated without those that have given up.
 */

import { type ErrorCode, toTrilogError, type TrilogError } from "../../base/errors.ts";
import { FIRST_SINGLE_BATCH_PRODUCER_ID } from "../../protocol/batch/batch_header.ts";
import { MAX_UNIQUE_MESSAGES } from "../../protocol/mod.ts";
import type { AppendSize } from "../connection/access.ts";
import { AppendAttempts, type AppendWindow } from "../connection/append_window.ts";
import type { Deadline } from "../connection/deadline.ts";
import { PendingAppend } from "../connection/pending_append.ts";
import { underlyingRefusal } from "../connection/unknown_outcomes.ts";
import type { EnqueueAccess } from "./enqueue.ts";
import { appendUniquePrefix, identityOf, type UniqueDelivery, type UniqueJob } from "./job_ids.ts";

const REQUEST_BYTES = 128 * 1024;
/** With this many requests in flight, the next one waits until it is full. */
const BUSY_REQUESTS = 4;
/** These refusals of a request's first job say nothing about its other jobs. */
const JOB_REFUSALS: ReadonlySet<ErrorCode> = new Set([
  "invalid_argument",
  "invalid_batch",
  "message_too_large",
  "storage_full",
]);

interface Entry {
  /** It gets its identity when it leaves the backlog. */
  readonly job: UniqueJob & { identity: number };
  readonly pending: PendingAppend;
  readonly resolve: (delivery: UniqueDelivery) => void;
}

export class UniqueBatcher {
  private readonly waiting = new Set<Entry>();
  private waitingBytes = 0;
  private requests = 0;
  private isScheduled = false;
  private window: AppendWindow | null = null;

  constructor(
    private readonly access: EnqueueAccess,
    private readonly topic: string,
    private readonly currentWindow: () => AppendWindow,
    private readonly onIdle: () => void,
  ) {}

  get lastError(): TrilogError | null {
    return this.window?.lastError ?? null;
  }

  add(job: Omit<UniqueJob, "identity">, deadline: Deadline): Promise<UniqueDelivery> {
    return new Promise((resolve, reject) => {
      const pending = new PendingAppend(deadline, (error) => {
        this.remove(entry);
        reject(error);
      });
      pending.sender = this;
      const { message, id, dueAtMs, uniqueForMs } = job;
      const entry = { job: { message, id, dueAtMs, uniqueForMs, identity: 0 }, pending, resolve };
      this.waiting.add(entry);
      this.waitingBytes += message.sizeBytes;
      this.schedule();
    });
  }

  private get hasFullRequest(): boolean {
    return this.waiting.size >= MAX_UNIQUE_MESSAGES || this.waitingBytes >= REQUEST_BYTES;
  }

  private get isReady(): boolean {
    return this.hasFullRequest || (this.waiting.size > 0 && this.requests < BUSY_REQUESTS);
  }

  private remove(entry: Entry): void {
    if (this.waiting.delete(entry)) this.waitingBytes -= entry.job.message.sizeBytes;
  }

  /** Asks for a slot once the calls of the current event have added their jobs. */
  private schedule(): void {
    if (this.isScheduled) return;
    if (!this.isReady) return this.requests === 0 ? this.onIdle() : undefined;
    this.isScheduled = true;
    const { clock } = this.access;
    if (clock.afterMicrotasks) clock.afterMicrotasks(() => this.awaitSlot());
    else clock.nextTurn(() => this.awaitSlot());
  }

  private awaitSlot(): void {
    const window = this.window = this.currentWindow();
    window.wait(() => {
      const { entries, bytes } = this.takeRequest(window);
      const size = { entries: entries.length, bytes };
      if (entries.length > 0) window.occupy(size, () => this.send(window, size, entries));
      if (this.isReady) return this.awaitSlot();
      this.isScheduled = false;
      this.schedule();
    });
  }

  private takeRequest({ times }: AppendWindow): { entries: Entry[]; bytes: number } {
    const firstIdentity = identityOf(this.access.newRequestId());
    const entries: Entry[] = [];
    let bytes = 0;
    for (const entry of this.waiting) {
      const { job, pending } = entry;
      if (bytes > 0 && bytes + job.message.sizeBytes > REQUEST_BYTES) break;
      this.remove(entry);
      if (this.hasFullRequest && times.isTooLate(pending.deadline)) {
        pending.giveUp();
        continue;
      }
      job.identity = (firstIdentity + entries.length) % FIRST_SINGLE_BATCH_PRODUCER_ID;
      bytes += job.message.sizeBytes;
      if (entries.push(entry) === MAX_UNIQUE_MESSAGES) break;
    }
    return { entries, bytes };
  }

  /** Sends requests until all of the jobs have ended. */
  private async send(
    window: AppendWindow,
    size: AppendSize,
    entries: readonly Entry[],
  ): Promise<void> {
    this.requests += 1;
    const backoff = window.newBackoff();
    let count = MAX_UNIQUE_MESSAGES;
    while (entries.length > 0) {
      const sent = entries.slice(0, count);
      const appends = sent.map(({ pending }) => pending);
      const attempts = new AppendAttempts(window, size, appends, backoff);
      try {
        await this.request(sent, attempts);
        count = MAX_UNIQUE_MESSAGES;
      } catch (thrown) {
        const error = toTrilogError(thrown);
        // The next job goes alone, or a full table of ids would get each job 50 times on average.
        if (JOB_REFUSALS.has(underlyingRefusal(error).code)) count = 1;
        if (!attempts.isWithdrawn) appends.slice(0, count).forEach((one) => one.fail(error));
      }
      entries = entries.filter(({ pending }) => !pending.hasEnded);
    }
    this.requests -= 1;
    this.schedule();
  }

  private async request(entries: readonly Entry[], attempts: AppendAttempts): Promise<void> {
    const { access, topic } = this;
    const [first, ...others] = entries.map(({ job }) => job);
    const endMs = Math.max(...entries.map(({ pending }) => pending.deadline.endMs));
    const isRetry = entries.some(({ pending }) => pending.uncertainSinceMs < Infinity);
    const options = { deadlineMs: endMs - access.clock.monotonicMs(), attempts, isRetry };
    const deliveries = await appendUniquePrefix(access, topic, [first, ...others], options);
    for (const [at, { pending, resolve }] of entries.entries()) {
      if (at >= deliveries.length) pending.attemptEnded(null);
      else if (pending.end()) resolve(deliveries[at]);
    }
  }
}
