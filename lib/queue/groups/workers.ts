/**
 * Which worker has which jobs, as far as this leader knows. Leases are here and not in the log, so that
 * to renew one writes nothing. A new leader gives all jobs that are out a whole new lease: workers
 * that live report what they hold, the other leases expire.
 *
 * A lease keeps the length that its worker was told, because the worker renews by that length. A
 * shorter setting applies to a running job only when the worker renews that job.
 */

import type { BatchRecord } from "../batch/batch_reader.ts";
import type { Delivery, WorkAnswer, WorkJob } from "../protocol/work.ts";
import type { Lane } from "./machine.ts";

export interface Held extends Delivery {
  readonly sinceMs: number;
  /** Number of the worker's call that got it. */
  readonly turn: number;
  /** The job is delivered again when its worker has been silent for this long. */
  leaseMs: number;
}

export class Worker {
  heardMs = 0;
  /** None of its jobs has a shorter lease. Null before the worker has been told a length. */
  leaseMs: number | null = null;
  /** It has left the group: a call that still waits for jobs gets none. */
  hasLeft = false;
  /** By lane and offset. */
  readonly jobs = new Map<string, Held>();
  /** The answer to its last call for jobs: a repeat gets the same. */
  last: { readonly turn: number; readonly answer: Promise<WorkAnswer> } | null = null;

  constructor(
    readonly id: string,
    readonly group: string,
    readonly client: string,
    readonly host: string,
  ) {}
}

/** What a worker gets; the delivery and its number are known when the entry is committed. */
export function jobOf({ number: lane, topic, partition }: Lane, record: BatchRecord): WorkJob {
  const { offset, timestampMs, key, value, headers } = record;
  const place = { lane, topic, partition, offset, delivery: 0, attempt: 0 };
  return { ...place, timestampMs, key, value, headers };
}

function keyOf({ lane, offset }: Pick<Delivery, "lane" | "offset">): string {
  return `${lane}/${offset}`;
}

export class Workers {
  private readonly workers = new Map<string, Worker>();
  /** The holder of each job, by lane and offset. */
  private readonly owners = new Map<string, Worker>();

  of(group: string): Worker[] {
    return [...this.workers.values()].filter((worker) => worker.group === group);
  }

  all(): IterableIterator<Worker> {
    return this.workers.values();
  }

  /** The worker of that name, heard now. */
  heard(id: string, nowMs: number, make: () => Worker): Worker {
    const worker = this.workers.get(id) ?? make();
    this.workers.set(id, worker);
    worker.heardMs = nowMs;
    return worker;
  }

  /** A worker whose lease expired while it waited for jobs is registered again. */
  gives(
    receiver: Worker,
    { lane, offset, delivery }: Delivery,
    { sinceMs, turn, leaseMs }: Omit<Held, keyof Delivery>,
  ): void {
    const key = keyOf({ lane, offset });
    // Its lease begins when it gets them, however long it has waited.
    const worker = this.heard(receiver.id, sinceMs, () => receiver);
    this.owners.get(key)?.jobs.delete(key);
    this.owners.set(key, worker);
    worker.jobs.set(key, { lane, offset, delivery, sinceMs, turn, leaseMs });
    worker.leaseMs = Math.min(worker.leaseMs ?? leaseMs, leaseMs);
  }

  /**
   * Records the lease length in a response. A longer one applies to all jobs of the worker, which may
   * renew less often from now on. A shorter one applies only to the `renewed` jobs: HTTP clients and
   * share consumers keep a deadline for each job.
   */
  tell(id: string, leaseMs: number, renewed: readonly Delivery[] = []): void {
    const worker = this.workers.get(id);
    if (worker === undefined) return;
    if (leaseMs > (worker.leaseMs ?? 0)) {
      for (const job of worker.jobs.values()) job.leaseMs = Math.max(job.leaseMs, leaseMs);
    }
    for (const one of renewed) {
      const job = worker.jobs.get(keyOf(one));
      if (job?.delivery === one.delivery) job.leaseMs = leaseMs;
    }
    worker.leaseMs = leaseMs;
  }

  /**
   * Removes and returns the jobs whose leases are shorter than `silentMs`. A worker that is left
   * without jobs is forgotten.
   */
  expire(worker: Worker, silentMs: number): Held[] {
    const expired = [...worker.jobs.values()].filter(({ leaseMs }) => leaseMs < silentMs);
    for (const job of expired) this.takes(job);
    if (worker.jobs.size === 0) {
      this.remove(worker);
    } else {
      const leases = worker.jobs.values().map(({ leaseMs }) => leaseMs);
      worker.leaseMs = leases.reduce((shortest, leaseMs) => Math.min(shortest, leaseMs));
    }
    return expired;
  }

  /** The longest lease among the jobs that workers of the group hold; 0 if they hold none. */
  longestLeaseMs(group: string): number {
    const jobs = this.of(group).values().flatMap(({ jobs }) => jobs.values());
    return jobs.reduce((longest, { leaseMs }) => Math.max(longest, leaseMs), 0);
  }

  /** No worker holds the job any more. */
  takes(job: Pick<Delivery, "lane" | "offset">): void {
    const key = keyOf(job);
    this.owners.get(key)?.jobs.delete(key);
    this.owners.delete(key);
  }

  isHeld(job: Pick<Delivery, "lane" | "offset">): boolean {
    return this.owners.has(keyOf(job));
  }

  leaves(worker: Worker): void {
    worker.hasLeft = true;
    this.remove(worker);
  }

  /** Forgets a worker that has gone, and the jobs that it had. */
  remove(worker: Worker): void {
    for (const job of [...worker.jobs.values()]) this.takes(job);
    this.workers.delete(worker.id);
  }
}
