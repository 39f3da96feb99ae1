/**
 * This module tracks which jobs are leased to which worker. A worker is said to hold those jobs.
 * Leases are kept in the leader's memory and not in the log, so a renewal needs no write. A new
 * leader gives every running job a full new lease. Live workers then report the jobs that they
 * hold, and the remaining leases expire.
 *
 * A lease keeps the length that was sent to its worker, because the worker bases its renewals on
 * that length. A shorter setting applies to a running job only when the worker renews that job.
 */

import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { Delivery, WorkJob, WorkRequest, WorkResponse } from "../../../protocol/jobs/work.ts";
import type { SharePartition } from "../table/work_group.ts";
import { IDENTIFIED_PREFIX, type Receiver } from "../../../protocol/mod.ts";
import { assert } from "../../../base/assert.ts";
import { workerKeyOf } from "../worker_ids.ts";

export interface LeasedJob extends Delivery {
  readonly worker: Worker;
  readonly sinceMs: number;
  /** The time from which the group's timeout counts. */
  timedFromMs: number;
  /** The sequence number of the request that received the job. */
  readonly sequence: number;
  /** Whether the worker held other jobs when it received this one, which may have to wait for them. */
  readonly isBehindOthers: boolean;
  /** The job is redelivered if its worker sends no request for this long. */
  leaseMs: number;
  /** The producer's timestamp, or null if an earlier leader delivered the job. */
  readonly timestampMs: number | null;
  /**
   * The job's idempotency key, or the job itself until that key is needed. It is null if the group
   * does not have steps, or if an earlier leader delivered the job.
   */
  keySource: string | WorkJob | null;
  /** The JSON text of the progress that the worker has last reported. */
  progress: string | null;
}

interface SharedResponse {
  readonly sequence: number;
  readonly response: Promise<WorkResponse>;
  /** For each retry that awaits the response, whether its caller has stopped waiting. */
  readonly retries: Set<() => boolean>;
}

export class Worker {
  readonly key: string;
  lastContactMs = 0;
  /**
   * A lower bound for the leases of the worker's jobs, or null before it has received a lease
   * length.
   */
  leaseMs: number | null = null;
  /** Whether the worker has left the group. If it has, its waiting requests get no jobs. */
  hasLeft = false;
  /** Whether the last response allowed the worker to prefetch jobs. */
  mayPrefetch = true;
  /** The number of jobs that the worker has ever received. */
  receivedJobs = 0;
  /** The jobs that the worker holds, in the order of their `timedFromMs`. */
  readonly jobs = new Set<LeasedJob>();
  /** The response to the worker's last request for jobs. A retry gets the same response. */
  lastResponse: SharedResponse | null = null;
  private highestSequence = 0;

  constructor(
    readonly id: string,
    readonly group: string,
    readonly client: string,
    readonly host: string,
    /** Whether it uses trilog's client library, whose event loop any code of its process can block. */
    readonly isLibrary: boolean = false,
  ) {
    this.key = workerKeyOf(group, id);
  }

  /** Records a request's sequence number. A worker that has left may return with a higher one. */
  recordSequence({ sequence, maxJobs }: Pick<WorkRequest, "sequence" | "maxJobs">): void {
    if (sequence <= this.highestSequence) return;
    this.highestSequence = sequence;
    if (maxJobs > 0) this.hasLeft = false;
  }

  /** Returns the response's `highestSequence`, for a request that has not been recorded yet. */
  sequenceReaching({ sequence }: WorkRequest): number {
    const isUsed = sequence > 0 && sequence <= this.highestSequence;
    return isUsed && this.id.startsWith(IDENTIFIED_PREFIX) ? this.highestSequence : 0;
  }

  /**
   * Returns whether the worker has sent a later request. It then no longer reads the response to
   * this one, which must therefore end without jobs.
   */
  hasSuperseded({ sequence }: WorkRequest): boolean {
    return sequence > 0 && sequence < this.highestSequence;
  }

  /** Returns whether a request says that the worker neither holds nor wants jobs. */
  leavesWith(request: WorkRequest): boolean {
    return request.maxJobs === 0 && request.leased?.length === 0 && !this.hasSuperseded(request);
  }
}

export function deliveryKeyOf({ sharePartition, offset, delivery }: Delivery): string {
  return `${sharePartition}/${offset}/${delivery}`;
}

/** A job whose delivery id, attempt number and steps are filled in when its entry is committed. */
export type AssignedJob = WorkJob & {
  delivery: number;
  attempt: number;
  steps: string | null;
  isInWait: boolean;
  interruptedAfter: number | null;
  versioned: WorkJob["versioned"];
  largeValues: WorkJob["largeValues"];
};

export function jobOf(
  { number: sharePartition, topic, partition }: SharePartition,
  record: BatchRecord,
  isSuspect: boolean,
): AssignedJob {
  const { offset, timestampMs, key, value, headers } = record;
  return {
    sharePartition,
    topic,
    partition,
    offset,
    delivery: 0,
    attempt: 0,
    timestampMs,
    key,
    value,
    headers,
    isSuspect,
    steps: null,
    isInWait: false,
    interruptedAfter: null,
    versioned: null,
    largeValues: null,
  };
}

export class Workers {
  private readonly workers = new Map<string, Worker>();
  /**
   * The leased jobs by share partition and offset. No inner map is empty. The keys are numbers,
   * because building and hashing strings would be the largest cost of a job.
   */
  private readonly leases = new Map<number, Map<number, LeasedJob>>();

  of(group: string): Worker[] {
    return [...this.workers.values()].filter((worker) => worker.group === group);
  }

  get holdJobs(): boolean {
    return this.leases.size > 0;
  }

  all(): IterableIterator<Worker> {
    return this.workers.values();
  }

  /** Records contact with a worker and returns it. An unknown worker is created with `make`. */
  recordContact(key: string, nowMs: number, make: () => Worker): Worker {
    let worker = this.workers.get(key);
    if (worker === undefined) this.workers.set(key, worker = make());
    worker.lastContactMs = nowMs;
    return worker;
  }

  /**
   * Records that a worker holds some jobs. A worker whose lease expired while it waited for jobs is
   * registered again.
   */
  assign(
    receiver: Worker,
    deliveries: readonly (Delivery & Partial<Pick<LeasedJob, "timestampMs" | "keySource">>)[],
    { sinceMs, sequence, leaseMs }: Pick<LeasedJob, "sinceMs" | "sequence" | "leaseMs">,
  ): void {
    if (deliveries.length === 0) return;
    // The lease starts when the worker receives the job, however long its request has waited.
    const worker = this.recordContact(receiver.key, sinceMs, () => receiver);
    worker.leaseMs = Math.min(worker.leaseMs ?? leaseMs, leaseMs);
    worker.receivedJobs += deliveries.length;
    for (const one of deliveries) {
      const { sharePartition, offset, delivery, timestampMs = null, keySource = null } = one;
      let leases = this.leases.get(sharePartition);
      if (leases === undefined) this.leases.set(sharePartition, leases = new Map());
      const former = leases.get(offset);
      former?.worker.jobs.delete(former);
      const job = {
        sharePartition,
        offset,
        delivery,
        worker,
        sinceMs,
        timedFromMs: sinceMs,
        sequence,
        isBehindOthers: worker.jobs.size > 0,
        leaseMs,
        timestampMs,
        keySource,
        progress: null,
      };
      leases.set(offset, job);
      worker.jobs.add(job);
    }
  }

  restartTimeout(delivery: Delivery, nowMs: number): void {
    const job = this.leaseOf(delivery);
    if (job?.delivery !== delivery.delivery) return;
    job.timedFromMs = nowMs;
    job.worker.jobs.delete(job);
    job.worker.jobs.add(job);
  }

  /**
   * Records the lease length that a response contains. A longer length applies to all jobs of the
   * worker, because the worker may renew less often from now on. A shorter length applies only to
   * the `renewed` jobs, because HTTP clients and share consumers keep a deadline for each job.
   */
  recordLeaseLength(key: string, leaseMs: number, renewed: readonly Delivery[] = []): void {
    const worker = this.workers.get(key);
    if (worker === undefined) return;
    if (leaseMs > (worker.leaseMs ?? 0)) {
      for (const job of worker.jobs.values()) job.leaseMs = Math.max(job.leaseMs, leaseMs);
    }
    for (const delivery of renewed) {
      const job = this.leases.get(delivery.sharePartition)?.get(delivery.offset);
      if (job?.worker === worker && job.delivery === delivery.delivery) job.leaseMs = leaseMs;
    }
    worker.leaseMs = leaseMs;
  }

  /**
   * Removes and returns the jobs whose leases are shorter than `idleMs`. A worker that has no
   * jobs left is removed.
   */
  expire(worker: Worker, idleMs: number): LeasedJob[] {
    const expired = [...worker.jobs.values()].filter(({ leaseMs }) => leaseMs < idleMs);
    for (const job of expired) this.unassign(job);
    if (worker.jobs.size === 0) {
      this.remove(worker);
    } else {
      const leases = worker.jobs.values().map(({ leaseMs }) => leaseMs);
      worker.leaseMs = leases.reduce((shortest, leaseMs) => Math.min(shortest, leaseMs));
    }
    return expired;
  }

  /**
   * Returns the longest lease among the jobs that workers of the group hold, or 0 if they hold
   * none.
   */
  longestLeaseMs(group: string): number {
    const jobs = this.of(group).values().flatMap(({ jobs }) => jobs.values());
    return jobs.reduce((longest, { leaseMs }) => Math.max(longest, leaseMs), 0);
  }

  /** Removes a job from the worker that holds it. */
  unassign({ sharePartition, offset }: Pick<Delivery, "sharePartition" | "offset">): void {
    const leases = this.leases.get(sharePartition);
    const job = leases?.get(offset);
    if (leases === undefined || job === undefined) return;
    job.worker.jobs.delete(job);
    leases.delete(offset);
    if (leases.size === 0) this.leases.delete(sharePartition);
  }

  /** Returns the leased jobs at the offsets [from, to) of a share partition, with their workers. */
  *leasedIn(sharePartition: number, from: number, to: number): Generator<[Worker, LeasedJob]> {
    const leases = this.leases.get(sharePartition);
    if (leases === undefined) return;
    const offsets = to - from <= leases.size
      ? Array.from({ length: to - from }, (_, at) => from + at)
      : leases.keys();
    for (const offset of offsets) {
      const job = leases.get(offset);
      if (job !== undefined && offset >= from && offset < to) yield [job.worker, job];
    }
  }

  /** Removes the jobs at the offsets [from, to) of a share partition from their workers. */
  unassignRange(sharePartition: number, from: number, to: number): void {
    if (to - from <= (this.leases.get(sharePartition)?.size ?? 0)) {
      for (let offset = from; offset < to; offset += 1) this.unassign({ sharePartition, offset });
      return;
    }
    for (const [, job] of this.leasedIn(sharePartition, from, to)) this.unassign(job);
  }

  leaseOf({ sharePartition, offset }: Job): LeasedJob | undefined {
    return this.leases.get(sharePartition)?.get(offset);
  }

  isLeased({ sharePartition, offset }: Pick<Delivery, "sharePartition" | "offset">): boolean {
    return this.leases.get(sharePartition)?.has(offset) ?? false;
  }

  checkInvariants(): void {
    for (const leases of this.leases.values()) {
      assert(leases.size > 0, "no share partition has an empty map of leases");
      for (const job of leases.values()) {
        assert(job.worker.jobs.has(job), "a leased job is listed by its worker");
        assert(this.workers.get(job.worker.key) === job.worker, "the lease of a job can expire");
      }
    }
    for (const job of this.workers.values().flatMap(({ jobs }) => jobs)) {
      assert(this.leaseOf(job) === job, "a job is leased to one worker");
    }
  }

  markLeft(worker: Worker): void {
    worker.hasLeft = true;
    this.remove(worker);
  }

  remove(worker: Worker): void {
    for (const job of [...worker.jobs.values()]) this.unassign(job);
    this.workers.delete(worker.key);
  }
}

const MAX_RECENT_DELIVERIES = 10_000;

type Job = Pick<Delivery, "sharePartition" | "offset">;

interface RecentDelivery extends Job, Pick<Receiver, "client" | "host"> {
  readonly atMs: number;
}

/**
 * Remembers which workers received the most recent jobs, so that operators can see the earlier
 * deliveries of a job.
 */
export class RecentDeliveries {
  /** A ring buffer. Once it is full, the oldest entry is at `next`. */
  private readonly entries: RecentDelivery[] = [];
  private next = 0;

  record(
    { sharePartition, offset }: Job,
    { client, host }: Pick<Receiver, "client" | "host">,
    atMs: number,
  ) {
    this.entries[this.next] = { sharePartition, offset, client, host, atMs };
    this.next = (this.next + 1) % MAX_RECENT_DELIVERIES;
  }

  /** Returns the recorded deliveries of a job, oldest first. */
  of({ sharePartition, offset }: Job): Receiver[] {
    return [...this.entries.slice(this.next), ...this.entries.slice(0, this.next)]
      .filter((entry) => entry.sharePartition === sharePartition && entry.offset === offset)
      .map(({ client, host, atMs }) => ({ client, host, fromMs: atMs, toMs: atMs }));
  }
}
