/** This module declares the options and the result of `client.enqueue`. */

import type { BytesOrText, OutgoingHeader } from "../producer/outgoing.ts";

/** The options of a job. A duration may be up to 100 years long. */
export interface EnqueueOptions {
  /**
   * The job's id, of up to 512 bytes. While the topic remembers the id, enqueueing it again adds no
   * job and returns the address of the original one. Whenever you repeat an id, pass the same
   * `key`, because each partition remembers only its own ids.
   */
  readonly id?: string | undefined;
  /**
   * Keeps at most one active job for the `id` in a queue. An earlier job that is finished or dead does
   * not count. Otherwise `skip` adds nothing and returns that job, and `replace` cancels it. `follow`
   * cancels it only if it has not started. The new job starts when the earlier one has ended. `replace`
   * and `follow` need the permission `consume`.
   */
  readonly singleton?: "skip" | "replace" | "follow" | undefined;
  /** The key. Jobs with the same key go to the same partition. */
  readonly key?: BytesOrText | null | undefined;
  /** Headers for the worker, as a list or as an object of names and values. */
  readonly headers?:
    | readonly OutgoingHeader[]
    | Readonly<Record<string, BytesOrText | null>>
    | undefined;
  /** The time until the job is due. It must be shorter than the topic's retention time. */
  readonly delayMs?: number | undefined;
  /** Work groups skip the job once it has been due for this long. */
  readonly expiresInMs?: number | undefined;
  /**
   * The priority. While jobs of all three priorities are waiting, `high`, `normal` and `low` jobs
   * are delivered in the ratio 16:4:1. Defaults to `normal`. An ordered queue refuses the others.
   */
  readonly priority?: "high" | "normal" | "low" | undefined;
  /**
   * How long the id is remembered after the job is due, or in a queue after it has finished.
   * Defaults to one hour.
   */
  readonly uniqueForMs?: number | undefined;
}

/**
 * The options that end a call which adds jobs. The call then rejects with `outcome_unknown` if a job
 * may have been stored. After any other code, the job is withdrawn and will never appear.
 */
export interface DeadlineOptions {
  /**
   * How long the call may take, including the creation of its queue, its wait behind other calls and
   * its retries. It does not limit how long the job runs. Defaults to the client's `timeoutMs`.
   * Without either, `add` gives up after 120 seconds, or 30 with an id, and after 15 if it cannot create
   * its queue. Once a request has gone unanswered, it is retried for at most a minute, or five without an id.
   */
  readonly timeoutMs?: number | undefined;
  /** Ends the call when it aborts, with `cancelled` or `outcome_unknown`. It cancels no stored job. */
  readonly signal?: AbortSignal | undefined;
}

/** The result of enqueueing a job. */
export interface Enqueued {
  /** The job's address, in the form `TOPIC/PARTITION/OFFSET`. */
  readonly address: string;
  /** Whether a job with the same id already existed, in which case `address` is that job's. */
  readonly duplicate: boolean;
}
