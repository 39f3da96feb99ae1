/**
 * Workers report the brokers that are near them. The coordinator weights these reports with the jobs
 * that it has delivered, so a worker that reports nothing still counts, and an idle one does not.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Clock } from "../../../base/time/clock.ts";
import {
  type DeliveredJobs,
  MAX_NEAR_BROKERS,
  reportProximityMethod,
} from "../../../protocol/jobs/proximity.ts";
import type { Worker } from "../dispatch/workers.ts";
import { groupHandler, type JobServiceOptions } from "./group_call.ts";

/** The managers judge each period by itself, so it must hold enough jobs to show their shares. */
const PERIOD_MS = 4_500;

/** A worker is not registered while its long poll outlasts its lease, so its report outlives that. */
const FORGET_MS = 60_000;

interface Report extends Pick<DeliveredJobs, "user" | "near"> {
  seenMs: number;
}

export class ProximityService {
  /** By the key of the worker. */
  private readonly reports = new Map<string, Report>();
  /** The number of each worker's jobs that earlier periods have included. */
  private readonly counted = new WeakMap<Worker, number>();
  private dueMs = 0;

  constructor(private readonly clock: Pick<Clock, "monotonicMs">) {}

  serve(options: JobServiceOptions): void {
    groupHandler(options)(reportProximityMethod, (group, { worker: id, near }) => {
      group.requireToConsume();
      if (near.length > MAX_NEAR_BROKERS) {
        const reason = `the list has more than ${MAX_NEAR_BROKERS} servers`;
        throw new TrilogError("invalid_argument", `Cannot report the nearest servers: ${reason}`);
      }
      const { principal } = group.call;
      const user = principal.kind === "user" ? principal.name : null;
      const worker = group.coordinator.workersOf(group.name).find((one) => one.id === id);
      const seenMs = this.clock.monotonicMs();
      if (worker !== undefined) {
        this.reports.set(worker.key, { user, near: near.toSorted(), seenMs });
      }
      return {};
    });
  }

  /** Returns the deliveries to `workers` in a period that has ended, or null if there are none. */
  takeDeliveries(workers: () => Iterable<Worker>): DeliveredJobs[] | null {
    const nowMs = this.clock.monotonicMs();
    if (nowMs < this.dueMs) return null;
    this.dueMs = nowMs + PERIOD_MS;
    const deliveries = new Map<string, DeliveredJobs>();
    for (const worker of workers()) {
      const { group, receivedJobs } = worker;
      const report = this.reports.get(worker.key);
      if (report !== undefined) report.seenMs = nowMs;
      const jobs = receivedJobs - (this.counted.get(worker) ?? 0);
      if (jobs === 0) continue;
      this.counted.set(worker, receivedJobs);
      const { user = null, near = null } = report ?? {};
      const key = JSON.stringify([group, user, near]);
      deliveries.set(key, { group, user, near, jobs: jobs + (deliveries.get(key)?.jobs ?? 0) });
    }
    for (const [key, { seenMs }] of this.reports) {
      if (nowMs - seenMs > FORGET_MS) this.reports.delete(key);
    }
    return deliveries.size > 0 ? [...deliveries.values()] : null;
  }
}
