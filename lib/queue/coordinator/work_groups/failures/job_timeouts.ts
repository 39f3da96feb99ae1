/**
 * This module fails the attempts that exceed their group's timeout. Workers that use trilog's
 * client library report a timeout themselves, so this is for other clients and for workers that
 * hang. The time counts from the delivery, and starts again under a new coordinator.
 */

import { formatDuration } from "../../../../base/units.ts";
import type { CoordinatorLeadership } from "../../leadership.ts";
import type { WorkGroup } from "../../machine.ts";
import type { JobChanges } from "../table/changes.ts";
import { changeForOutcome } from "./retries.ts";
import type { LeasedJob, Worker, Workers } from "../dispatch/workers.ts";

export interface JobTimeoutsOptions extends CoordinatorLeadership {
  readonly workers: Workers;
}

/**
 * The time beyond the timeout for which the coordinator waits. A worker may keep a prefetched job
 * for a second before it starts the job, and its own report of the timeout has more detail.
 */
export const TIMEOUT_GRACE_MS = 2_000;

export class JobTimeouts {
  private hasTimedOut = false;

  constructor(private readonly options: JobTimeoutsOptions) {}

  /** Returns whether any attempt has timed out, in which case {@link collect} must be called. */
  check(): boolean {
    return this.hasTimedOut ||= this.options.workers.holdJobs && !this.timedOut().next().done;
  }

  /** Adds the changes and errors that fail the attempts which have timed out. */
  collect(changes: JobChanges): void {
    if (!this.hasTimedOut) return;
    this.hasTimedOut = false;
    const nowMs = this.options.logTimeMs();
    for (const { group: { settings, sharePartitions }, worker, job } of [...this.timedOut()]) {
      const { sharePartition, offset, delivery } = job;
      const table = sharePartitions.values().find(({ number }) => number === sharePartition)?.table;
      const context = { settings, nowMs, delayMs: null };
      const change = changeForOutcome("retry", table?.at(offset) ?? null, delivery, context);
      if (change === null) {
        this.options.workers.unassign(job);
        continue;
      }
      changes.add(sharePartition, change.kind, offset, offset + 1, change);
      const message = `The job timed out after ${formatDuration(settings.timeoutMs)}`;
      changes.failures.add(job, worker, { message, stack: null });
    }
  }

  private *timedOut(): Generator<{ group: WorkGroup; worker: Worker; job: LeasedJob }, void, void> {
    const { clock, machine, workers } = this.options;
    const nowMs = clock.monotonicMs();
    for (const worker of workers.all()) {
      const group = machine.group(worker.group);
      if (group === undefined || group.settings.timeoutMs === 0) continue;
      // A worker's jobs are in the order of their delivery.
      for (const job of worker.jobs.values()) {
        if (nowMs - job.sinceMs < group.settings.timeoutMs + TIMEOUT_GRACE_MS) break;
        yield { group, worker, job };
      }
    }
  }
}
