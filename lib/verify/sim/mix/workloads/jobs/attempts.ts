/**
 * This module derives from the records of the workers how long each lease certainly lasted, and how
 * many attempts a job may have lost. It follows the rule that a job loses no attempt unless its
 * handler was called or it may have crashed its worker.
 */

import type { Delivery, Job, JobLedger, Poll } from "./ledger.ts";

/** The coordinator ends a delivery this long after its timeout. */
const TIMEOUT_GRACE_MS = 2_000;
/** The clocks of the servers may run this much faster than the true time. */
const CLOCK_RATE = 1.005;
/** The time within which a server notices that a client has gone, unless a fault hides that. */
const DISCONNECT_MS = 1_000;
const LONGEST_POLL_MS = 30_000;
/** The faults that end requests, but delay none. */
const ENDING_FAULTS: readonly string[] = ["crash", "restart", "reset", "transfer"];

export class Attempts {
  private readonly leaseMs: number;
  private readonly timeoutMs: number;
  private readonly doubtfulPolls: readonly Poll[];
  private readonly pollsByResolution: ReadonlyMap<number, readonly Poll[]>;

  constructor(private readonly ledger: JobLedger) {
    this.leaseMs = Math.min(...ledger.valuesOf("leaseMs")) / CLOCK_RATE;
    const timeouts = ledger.valuesOf("timeoutMs").map((timeoutMs) => timeoutMs || Infinity);
    this.timeoutMs = (Math.min(...timeouts) + TIMEOUT_GRACE_MS) / CLOCK_RATE;
    this.doubtfulPolls = ledger.polls.filter((poll) => this.unseenDeliveriesOf(poll, 0) > 0);
    this.pollsByResolution = Map.groupBy(ledger.polls, ({ resolvedMs }) => resolvedMs);
  }

  /**
   * Returns the time at which a worker first requested a delivery. The repetition of a request
   * whose response was lost gets that response, and so the jobs that were leased then.
   */
  requestedMs({ poll, receivedMs }: Delivery): number {
    const lost = this.pollsByResolution.get(receivedMs) ?? [];
    const own = lost.filter(({ session }) => session === poll.session);
    return Math.min(poll.sentMs, ...own.map(({ sentMs }) => sentMs));
  }

  /** Returns the time until which a worker certainly held its job, unless it had reported. */
  leaseEndMs(delivery: Delivery): number {
    const { job, earliestMs, renewedMs, connectedMs } = delivery;
    const lateReports = job.deliveries
      .filter((other) => other !== delivery && other.outcome === "done")
      .filter(({ receivedMs }) => receivedMs <= delivery.receivedMs)
      .filter((other) => !this.isInTime(other));
    return Math.min(
      renewedMs + this.leaseMs,
      connectedMs,
      earliestMs + this.timeoutMs,
      ...this.ledger.commandsFor(job, "cancel_job").map(({ call }) => call.startMs),
      ...lateReports.map(({ reportedMs }) => reportedMs),
    );
  }

  heldUntilMs(delivery: Delivery): number {
    return Math.min(this.leaseEndMs(delivery), delivery.reportedMs);
  }

  /** Returns whether a delivery was still valid when it arrived. Those arrive in their true order. */
  isCurrent(delivery: Delivery): boolean {
    return delivery.receivedMs < this.leaseEndMs(delivery);
  }

  /** Returns whether the coordinator had a report before the lease could have expired. */
  isInTime({ earliestMs, renewedMs, connectedMs, acknowledgedMs }: Delivery): boolean {
    return acknowledgedMs <= connectedMs &&
      acknowledgedMs < Math.min(renewedMs + this.leaseMs, earliestMs + this.timeoutMs);
  }

  /** Returns the most attempts that a job may have lost by a time, apart from one delivery. */
  spentBy(job: Job, atMs: number, except: Delivery | null = null): number {
    const { startMs } = job.message.call;
    let [failed, unreported] = [0, 0];
    // These deliveries may not have started, so the first of them only makes the job a suspect.
    // An orphan waits for a lease, so a quick series of failovers ends only one delivery.
    let spared = this.ledger.failoversBetween(startMs, atMs, this.leaseMs);
    for (const delivery of job.deliveries) {
      const { poll, receivedMs, outcome, value } = delivery;
      if (delivery === except || poll.sentMs > atMs) continue;
      if (receivedMs > atMs && this.isCurrent(delivery)) continue;
      if (this.isInTime(delivery)) {
        const hasFailed = value !== null && (outcome === "retry" || outcome === "reject");
        failed += Number(hasFailed && delivery.reportedMs <= atMs);
      } else if (value === null && this.isSpared(delivery)) spared += 1;
      else unreported += 1;
    }
    for (const poll of this.doubtfulPolls) {
      if (poll.sentMs > atMs || this.endOf(poll) < startMs) continue;
      unreported += this.unseenDeliveriesOf(poll, startMs);
    }
    return failed + unreported + (unreported > 0 ? spared : Math.max(0, spared - 1));
  }

  mayBeDead(job: Job, atMs: number): boolean {
    const retries = Math.min(...this.ledger.valuesOf("retries", job.message.call.startMs, atMs));
    return job.deliveries.some(({ outcome, reportedMs }) =>
      outcome === "reject" && reportedMs <= atMs
    ) || this.spentBy(job, atMs) > retries;
  }

  private isSpared({ isPrefetched, mayWait, lostMs, renewedMs }: Delivery): boolean {
    return isPrefetched || (mayWait && lostMs < renewedMs + this.leaseMs);
  }

  /** Returns how often a poll may have leased a job from `sinceMs` to a worker that stayed silent. */
  private unseenDeliveriesOf(
    { kind, sentMs, resolvedMs, failedMs }: Poll,
    sinceMs: number,
  ): number {
    if (resolvedMs === Infinity) return Number(failedMs < Infinity);
    // A failover makes the job an orphan, unless a fault has kept the request for the successor.
    const mayBeHeld = this.ledger.faultsBetween(sentMs, failedMs).some(({ kind }) =>
      !ENDING_FAULTS.includes(kind)
    );
    const endMs = Math.min(resolvedMs, mayBeHeld ? Infinity : this.ledger.nextFailoverMs(failedMs));
    const silentMs = Math.max(0, endMs - Math.max(sentMs, sinceMs));
    const leases = Math.floor(silentMs / Math.min(this.leaseMs, this.timeoutMs));
    // The server that these clients use may itself lose a response, and cannot disown its jobs.
    const hasIdentity = kind === "library" || kind === "http";
    const isDisturbed = !hasIdentity && this.ledger.faultsBetween(sentMs, resolvedMs).length > 0;
    return Math.max(
      leases,
      Number(this.ledger.world.judge.accepts(isDisturbed && "unreported_attempt")),
    );
  }

  /** Returns the last time at which a poll may have leased a job. A fault may delay its request. */
  private endOf({ sentMs, resolvedMs, failedMs }: Poll): number {
    const endMs = resolvedMs === Infinity ? failedMs + DISCONNECT_MS : resolvedMs;
    const faults = this.ledger.faultsBetween(sentMs, endMs);
    return Math.max(endMs, ...faults.map(({ toMs }) => toMs + LONGEST_POLL_MS));
  }
}
