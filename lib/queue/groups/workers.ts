/**
 * Which worker has which jobs, as far as this leader knows. Leases are here and not in the log, so that
 * to renew one writes nothing. A new leader gives all jobs that are out a whole new lease: workers
 * that live report what they hold, the other leases expire.
 */

import type { BatchRecord } from "../batch/batch_reader.ts";
import type { Delivery, WorkAnswer, WorkJob } from "../protocol/work.ts";
import type { Lane } from "./machine.ts";

export interface Held extends Delivery {
  readonly sinceMs: number;
  /** Number of the worker's call that got it. */
  readonly turn: number;
}

export class Worker {
  heardMs = 0;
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
    sinceMs: number,
    turn: number,
  ): void {
    const key = keyOf({ lane, offset });
    // Its lease begins when it gets them, however long it has waited.
    const worker = this.heard(receiver.id, sinceMs, () => receiver);
    this.owners.get(key)?.jobs.delete(key);
    this.owners.set(key, worker);
    worker.jobs.set(key, { lane, offset, delivery, sinceMs, turn });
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
  remove(worker: Worker): Held[] {
    const held = [...worker.jobs.values()];
    for (const job of held) this.takes(job);
    this.workers.delete(worker.id);
    return held;
  }
}
