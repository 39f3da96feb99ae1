/**
 * A lease keeps the idempotency key of its job, because the messages that the job sends need it, and
 * finding it later would take a read of the partition. Most jobs send nothing and soon end, so their
 * keys are never hashed. The lease refers to the message until its key is needed, or until the next
 * sweep, after which a long job no longer keeps its message in memory.
 */

import { idempotencyKeyOf } from "../../protocol/jobs/idempotency_key.ts";
import type { Delivery, WorkJob } from "../../protocol/jobs/work.ts";
import type { LeasedJob, Workers } from "../jobs/dispatch/workers.ts";
import type { Collaborator } from "../jobs/life_cycle.ts";

/** A larger value is hashed at once, because no memory budget covers what leases refer to. */
const MAX_DEFERRED_BYTES = 1_024;

export class LeaseKeys implements Collaborator {
  private hasDeferred = false;

  constructor(private readonly workers: Workers) {}

  /** Returns the `keySource` for the lease of a job, whose headers must be those of its delivery. */
  sourceOf(group: string, job: WorkJob): string | WorkJob {
    if (job.versioned?.idempotencyKey) return job.versioned.idempotencyKey;
    if ((job.value?.length ?? 0) > MAX_DEFERRED_BYTES) return idempotencyKeyOf(group, job);
    this.hasDeferred = true;
    return job;
  }

  /** Returns the key of a running job, or null if an earlier leader delivered it. */
  keyOf(job: Delivery): string | null {
    const lease = this.workers.leaseOf(job);
    return lease === undefined ? null : hashedKeyOf(lease);
  }

  check(isSweep: boolean): void {
    if (!isSweep || !this.hasDeferred) return;
    this.hasDeferred = false;
    for (const { jobs } of this.workers.all()) jobs.forEach(hashedKeyOf);
  }
}

function hashedKeyOf(lease: LeasedJob): string | null {
  const { keySource, worker } = lease;
  if (keySource === null || typeof keySource === "string") return keySource;
  return lease.keySource = idempotencyKeyOf(worker.group, keySource);
}
