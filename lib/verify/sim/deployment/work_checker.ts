/**
 * This module records the deliveries of a work group and the results of its workers, and checks
 * these guarantees:
 *
 * - A job has only one worker at a time, and no job is lost.
 * - Attempts are counted correctly, and a job that cannot have started loses none.
 * - Jobs with the same key stay in order.
 * - Each job that was rejected or has no retries left is dead, and gets a dead letter.
 *
 * In each request, a worker lists the jobs that it is still running as `leased`. The response lists
 * a job as `lost` if the worker no longer has that job's lease. An `open` job is neither finished
 * nor dead.
 */

import { hexOf } from "../../../base/bytes.ts";
import type {
  Delivery as DeliveryId,
  WorkJob,
  WorkResponse,
  WorkResult,
} from "../../../queue/protocol/work.ts";
import { BrokenInvariant } from "../oracle.ts";
import { type Call, LostResponses } from "./lost_responses.ts";

/**
 * The time within which a worker must report an early delivery, as the manual states it. Until a
 * coordinator has confirmed the report, this time replaces a longer lease.
 */
export const EARLY_LEASE_MS = 2_000;

interface Delivery {
  readonly job: WorkJob;
  readonly worker: string;
  /**
   * The time at which the worker requested the job. `atMs` is the time at which the job arrived.
   */
  readonly requestedMs: number;
  readonly atMs: number;
  /** The terms of the coordinator at those two times. */
  readonly requestedTerm: number | null;
  readonly term: number | null;
  /**
   * Whether the worker fetched the job in advance, to start it later. If the lease of such a job
   * expires, the delivery does not count as an attempt.
   */
  readonly isPrefetched: boolean;
  /** Whether the job was delivered early, and no response has shown since that this is recorded. */
  isUnconfirmed: boolean;
  /**
   * The worker's result and the time at which it was first sent. Until then, they are null and
   * Infinity.
   */
  outcome: WorkResult["outcome"] | null;
  reportedMs: number;
  /** Whether the coordinator received the result before the worker's lease expired. */
  wasInTime: boolean;
  /** The last call that delivered the job or listed it as leased. */
  renewedBy: Call;
  /** Whether the lease may have expired, so that another worker may have the job. */
  mayHaveExpired: boolean;
}

interface JobHistory {
  readonly deliveries: Delivery[];
  /** The time at which the result "done" was first acknowledged. */
  doneMs: number;
}

/** The message that is written to the dead-letter topic for a dead job. */
export interface DeadLetter {
  /** The topic, partition and offset of the job. */
  readonly jobId: string;
  readonly tries: number;
  readonly value: string;
}

/** A partition at the end of the run, with the group's state of each job. */
export interface AuditedPartition {
  readonly topic: string;
  readonly partition: number;
  /** The offsets of all retained messages. */
  readonly offsets: Iterable<number>;
  readonly startOffset: number;
  readonly stateOf: (offset: number) => "finished" | "dead" | "open";
  readonly valueOf: (offset: number) => string | undefined;
  /** The dead letters of all partitions, or null if the group keeps its dead jobs instead. */
  readonly letters: readonly DeadLetter[] | null;
  /** Whether the dead-letter topic had an unclean recovery. */
  readonly mayLackDeadLetters: boolean;
}

export class WorkChecker {
  private readonly histories = new Map<string, JobHistory>();
  /** The deliveries, by the key with which a worker's result refers to them. */
  private readonly deliveries = new Map<string, Delivery>();
  /** The earliest time at which each worker's lease may expire. */
  private readonly leases = new Map<string, number>();
  private readonly lostResponses: LostResponses;
  /** The newest delivery of each key, by partition and key. */
  private readonly lastDeliveryByKey = new Map<string, Delivery>();
  deliveryCount = 0;
  /**
   * The number of audited jobs that ran out of retries. `letters` is the number of audited dead
   * letters.
   */
  exhaustedJobs = 0;
  letters = 0;

  /**
   * `leaseMs` is the shortest possible duration of a lease, given the clock error.
   * `coordinatorWasRecovered` returns whether the group's coordinator partition was recovered from an
   * older state, in which case jobs may be delivered again. `hasSuspects` says whether the whole run is
   * at a feature level with suspects.
   */
  constructor(
    private readonly leaseMs: number,
    private readonly retries: number,
    private readonly coordinatorWasRecovered: () => boolean,
    readonly coordinatorTerm: () => number | null,
    private readonly ordered = false,
    private readonly earlyLeaseMs = EARLY_LEASE_MS,
    private readonly hasSuspects = true,
  ) {
    this.lostResponses = new LostResponses(leaseMs);
  }

  recordRequest(call: Call): void {
    const { worker, results } = call.request;
    this.lostResponses.recordRequest(call);
    for (const result of results) {
      const delivery = this.deliveries.get(deliveryKey(worker, result));
      if (delivery === undefined || delivery.outcome !== null) continue;
      delivery.outcome = result.outcome;
      delivery.reportedMs = call.sentMs;
    }
  }

  recordResponse(call: Call, { jobs, lost, isEarly }: WorkResponse, nowMs: number): void {
    const { request: { worker, results, leased }, sentMs } = call;
    this.lostResponses.recordResponse(call, jobs.length > 0, nowMs);
    for (const result of results) {
      const delivery = this.deliveries.get(deliveryKey(worker, result));
      if (delivery === undefined) continue;
      delivery.wasInTime ||= !delivery.mayHaveExpired && nowMs < this.jobLeaseEndMs(delivery);
      const history = this.histories.get(jobIdOf(delivery.job))!;
      // An ordered group ignores a late "done" while another worker runs the job.
      const isAccepted = result.outcome === "done" && (delivery.wasInTime || !this.ordered);
      if (isAccepted) history.doneMs = Math.min(history.doneMs, nowMs);
    }
    const isLate = nowMs >= this.leaseEndMs(worker);
    for (const delivery of isLate ? this.deliveries.values() : []) {
      if (delivery.worker === worker) delivery.mayHaveExpired = true;
    }
    const confirmed = new Set(leased?.map((one) => deliveryKey(worker, one)));
    for (const one of lost) confirmed.delete(deliveryKey(worker, one));
    for (const key of confirmed) {
      const delivery = this.deliveries.get(key);
      if (delivery === undefined) continue;
      delivery.mayHaveExpired = delivery.isUnconfirmed = false;
      delivery.renewedBy = call;
    }
    this.leases.set(worker, Math.max(this.leaseEndMs(worker), sentMs + this.leaseMs));
    const immediate = call.request.immediate ?? Infinity;
    jobs.forEach((job, at) =>
      this.deliver(job, call, nowMs, { isPrefetched: at >= immediate, isUnconfirmed: isEarly })
    );
  }

  private deliver(
    job: WorkJob,
    call: Call,
    nowMs: number,
    kind: Pick<Delivery, "isPrefetched" | "isUnconfirmed">,
  ): void {
    const { request: { worker }, sentMs } = call;
    const jobId = jobIdOf(job);
    const history = this.histories.get(jobId) ?? { deliveries: [], doneMs: Infinity };
    this.histories.set(jobId, history);
    // This is the response to a retried call, and the delivery is already recorded.
    if (history.deliveries.some((one) => one.job.delivery === job.delivery)) return;
    assertInvariant(
      job.attempt <= this.retries + 1,
      `${jobId} has attempt ${job.attempt}, which exceeds the retry limit`,
    );
    if (!this.coordinatorWasRecovered()) {
      const wasRejected = history.deliveries.some((one) =>
        one.outcome === "reject" && one.wasInTime && one.job.delivery < job.delivery
      );
      assertInvariant(!wasRejected, `${jobId} was rejected, but is delivered to ${worker}`);
      const other = history.deliveries.find((one) => {
        if (one.worker === worker || one.outcome !== null || one.mayHaveExpired) return false;
        // A delayed response may deliver a job that another worker has by now.
        const isFirst = one.job.delivery < job.delivery;
        if (isFirst) return nowMs < this.jobLeaseEndMs(one);
        return nowMs < Math.min(this.leaseEndMs(worker), this.earlyEndMs(kind, sentMs));
      });
      assertInvariant(
        other === undefined,
        `${jobId} is leased to both ${other?.worker} and ${worker}`,
      );
      assertInvariant(history.doneMs >= sentMs, `${jobId} was done, but is delivered to ${worker}`);
    }
    const delivery = {
      job,
      worker,
      requestedMs: sentMs,
      atMs: nowMs,
      requestedTerm: call.term,
      term: this.coordinatorTerm(),
      ...kind,
      outcome: null,
      reportedMs: Infinity,
      wasInTime: false,
      renewedBy: call,
      mayHaveExpired: false,
    };
    if (this.ordered && !this.coordinatorWasRecovered()) this.requireKeyNotInUse(delivery);
    history.deliveries.push(delivery);
    this.deliveries.set(deliveryKey(worker, job), delivery);
    this.deliveryCount += 1;
  }

  /**
   * Checks that no job is delivered while another worker runs a job with the same key under a valid
   * lease.
   */
  private requireKeyNotInUse(delivery: Delivery): void {
    const { job, worker, atMs } = delivery;
    if (job.key === null) return;
    const key = `${job.sharePartition} ${hexOf(job.key)}`;
    const last = this.lastDeliveryByKey.get(key);
    // A delayed response may deliver a job that is older than the last one.
    if (last !== undefined && last.job.delivery > job.delivery) return;
    this.lastDeliveryByKey.set(key, delivery);
    if (last === undefined || last.worker === worker) return;
    const isRunning = last.outcome === null && !last.mayHaveExpired &&
      atMs < this.jobLeaseEndMs(last);
    assertInvariant(
      !isRunning,
      `${jobIdOf(job)} starts while ${last.worker} runs a job of its key`,
    );
  }

  private leaseEndMs(worker: string): number {
    return this.leases.get(worker) ?? -Infinity;
  }

  /**
   * Returns the earliest time at which a job's lease may expire. Normally, every call of the worker
   * renews the lease. After the coordinator has changed, only a call that lists the job as `leased`
   * renews it.
   */
  private jobLeaseEndMs(delivery: Delivery): number {
    const { worker, renewedBy: { term, sentMs } } = delivery;
    const isSameCoordinator = term !== null && term === this.coordinatorTerm();
    const endMs = isSameCoordinator ? this.leaseEndMs(worker) : sentMs + this.leaseMs;
    return Math.min(endMs, this.earlyEndMs(delivery, sentMs));
  }

  private earlyEndMs(
    { isUnconfirmed }: Pick<Delivery, "isUnconfirmed">,
    requestedMs: number,
  ): number {
    return isUnconfirmed ? requestedMs + this.earlyLeaseMs : Infinity;
  }

  /**
   * Audits a partition in which the group has no unfinished jobs. Throws `BrokenInvariant` for a
   * violation.
   */
  audit(partition: AuditedPartition, ordered: boolean): void {
    const { topic, partition: number, offsets } = partition;
    const letters = Map.groupBy(partition.letters ?? [], ({ jobId }) => jobId);
    for (const offset of offsets) {
      const jobId = `${topic}/${number}/${offset}`;
      this.auditFinalState(jobId, partition, offset, letters.get(jobId) ?? []);
    }
    if (this.coordinatorWasRecovered()) return;
    const partitionJobs = [...this.histories].flatMap(([jobId, { deliveries }]) => {
      const [{ job }] = deliveries;
      const isInPartition = job.topic === topic && job.partition === number;
      return isInPartition && job.offset >= partition.startOffset ? [{ jobId, deliveries }] : [];
    });
    for (const { jobId, deliveries } of partitionJobs) this.auditAttempts(jobId, deliveries);
    if (!ordered) return;
    auditOrder(
      partitionJobs.map(({ deliveries }) => deliveries),
      (all) => this.retriesExhaustedAtMs(all),
    );
  }

  /**
   * Checks that a job is done or is dead for a valid reason, and that it has at most one dead
   * letter, with the correct contents.
   */
  private auditFinalState(
    jobId: string,
    { stateOf, valueOf, mayLackDeadLetters }: AuditedPartition,
    offset: number,
    letters: readonly DeadLetter[],
  ): void {
    const deliveries = this.histories.get(jobId)?.deliveries ?? [];
    const outcomes = new Set(deliveries.map(({ outcome }) => outcome));
    const wasRejected = outcomes.has("reject");
    const state = stateOf(offset);
    const mayBeDead = wasRejected || this.retriesExhaustedAtMs(deliveries) < Infinity;
    const isDead = state === "dead" || letters.length > 0;
    assertInvariant(state !== "open", `${jobId} is open`);
    assertInvariant(
      !isDead || mayBeDead,
      `${jobId} is dead, but was not rejected and has retries left`,
    );
    const isExplained = isDead || outcomes.has("done") || (mayLackDeadLetters && mayBeDead);
    assertInvariant(isExplained, `${jobId} is finished, but no worker completed it`);
    const allowsDuplicates = this.coordinatorWasRecovered();
    assertInvariant(
      letters.length < 2 || allowsDuplicates,
      `${jobId} has ${letters.length} dead letters`,
    );
    for (const { value, tries: attempts } of letters) {
      assertInvariant(value === valueOf(offset), `${jobId} has a dead letter with ${value}`);
      const isCorrect = wasRejected ? attempts <= this.retries + 1 : attempts === this.retries + 1;
      assertInvariant(isCorrect, `${jobId} has a dead letter after ${attempts} attempts`);
    }
    if (isDead && !wasRejected) this.exhaustedJobs += 1;
    this.letters += letters.length;
  }

  /**
   * Returns the earliest time at which a job's last attempt may have failed, or Infinity if it has
   * retries left.
   */
  private retriesExhaustedAtMs(deliveries: readonly Delivery[]): number {
    const unanswered = this.costlyCalls(deliveries);
    const afterUnanswered = (attempts: number) =>
      unanswered[this.retries - attempts]?.sentMs ?? Infinity;
    const ends = deliveries.map((delivery) => {
      const { job, outcome, requestedMs, reportedMs } = delivery;
      const attempts = this.isFree(delivery) ? job.attempt - 1 : job.attempt;
      if (attempts <= this.retries) return Math.max(requestedMs, afterUnanswered(attempts));
      return Math.min(outcome === "retry" ? reportedMs : Infinity, requestedMs + this.leaseMs);
    });
    return Math.min(afterUnanswered(0), ...ends);
  }

  /** Returns the unanswered calls that may have cost a job with these deliveries an attempt. */
  private costlyCalls(deliveries: readonly Delivery[]): Call[] {
    const mayBeSuspect = deliveries.some(({ wasInTime }) => !wasInTime);
    return this.lostResponses.costly(this.hasSuspects && !mayBeSuspect);
  }

  /** Returns whether a delivery has certainly cost no attempt. */
  private isFree({ outcome, wasInTime, isPrefetched }: Delivery): boolean {
    if (outcome === "release" && wasInTime) return true;
    return this.hasSuspects && isPrefetched && (outcome === null || outcome === "release");
  }

  /**
   * Checks that each delivery raises the attempt number by one, unless the previous delivery was
   * released, or may have expired while the coordinator could not know that the job had started.
   */
  private auditAttempts(jobId: string, deliveries: readonly Delivery[]): void {
    const inOrder = deliveries.toSorted((left, right) => left.job.delivery - right.job.delivery);
    inOrder.forEach(({ job: { attempt, isSuspect }, atMs, term }, at) => {
      const before = at === 0 ? null : inOrder[at - 1];
      const mayBeFree = before !== null && mayHaveBeenFree(before, term);
      const minAttempt = (before?.job.attempt ?? 0) + (mayBeFree ? 0 : 1);
      // A lost response that has cost the job an attempt has also made it a suspect.
      const lost = this.hasSuspects && !isSuspect
        ? 0
        : this.costlyCalls(inOrder.slice(0, at)).filter(({ sentMs }) => sentMs < atMs).length;
      const isFree = before !== null && this.isFree(before);
      const maxAttempt = (before?.job.attempt ?? 0) + (isFree ? 0 : 1) + lost;
      const holds = attempt >= minAttempt && attempt <= maxAttempt;
      assertInvariant(holds, `${jobId} has attempt ${attempt}, not ${minAttempt} to ${maxAttempt}`);
    });
  }
}

/** `nextTerm` is the coordinator's term when the job was delivered again. */
function mayHaveBeenFree(delivery: Delivery, nextTerm: number | null): boolean {
  const { job, outcome, wasInTime, isPrefetched, isUnconfirmed, requestedTerm } = delivery;
  if (outcome === "release") return true;
  const mayBeOrphan = requestedTerm === null || requestedTerm !== nextTerm;
  return !wasInTime && (isPrefetched || isUnconfirmed || (mayBeOrphan && !job.isSuspect));
}

/** Checks that a job is delivered only when all earlier jobs with its key are done or dead. */
function auditOrder(
  jobs: readonly (readonly Delivery[])[],
  retriesExhaustedAtMs: (deliveries: readonly Delivery[]) => number,
): void {
  const byKey = new Map<string, { readonly offset: number; readonly endMs: number }[]>();
  const inOrder = jobs.toSorted(([left], [right]) => left.job.offset - right.job.offset);
  for (const deliveries of inOrder) {
    const [{ job }] = deliveries;
    if (job.key === null) continue;
    const key = hexOf(job.key);
    const earlier = byKey.get(key) ?? [];
    byKey.set(key, earlier);
    const firstMs = Math.min(...deliveries.map(({ atMs }) => atMs));
    const open = earlier.find((one) => one.endMs > firstMs);
    assertInvariant(
      open === undefined,
      `${jobIdOf(job)} overtakes offset ${open?.offset}, which has the same key`,
    );
    const ends = deliveries.filter(({ outcome }) => outcome === "done" || outcome === "reject");
    const endMs = Math.min(
      retriesExhaustedAtMs(deliveries),
      ...ends.map(({ reportedMs }) => reportedMs),
    );
    earlier.push({ offset: job.offset, endMs });
  }
}

function deliveryKey(worker: string, { sharePartition, offset, delivery }: DeliveryId): string {
  return `${worker} ${sharePartition}/${offset}/${delivery}`;
}

function jobIdOf({ topic, partition, offset }: WorkJob): string {
  return `${topic}/${partition}/${offset}`;
}

function assertInvariant(holds: boolean, message: string): void {
  if (!holds) throw new BrokenInvariant(`work group: ${message}`);
}
