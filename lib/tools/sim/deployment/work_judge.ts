/**
 * Records the deliveries of a work group and the results of its workers, and checks the guarantees: one
 * worker a job at a time, correct attempt counts, key order, no lost job, and a dead letter for each
 * job that was rejected or has no retries left.
 */

import { hexOf } from "../../../base/bytes.ts";
import type {
  Delivery as DeliveryId,
  WorkAnswer,
  WorkJob,
  WorkRequest,
  WorkResult,
} from "../../../queue/protocol/work.ts";
import { BrokenInvariant } from "../oracle.ts";

/** One attempt of a worker to reach the leader. */
export interface Call {
  readonly request: Pick<WorkRequest, "worker" | "results" | "room" | "held">;
  readonly sentMs: number;
  /** The term of the group coordinator (the home's leader); null: there was no leader. */
  readonly term: number | null;
}

interface Delivery {
  readonly job: WorkJob;
  readonly worker: string;
  /** When the worker asked for it, and when it came. */
  readonly requestedMs: number;
  readonly atMs: number;
  /** The worker's result, and when it was first sent; null and Infinity before. */
  outcome: WorkResult["outcome"] | null;
  reportedMs: number;
  /** The leader received the result before the worker's lease expired. */
  wasInTime: boolean;
  /** The last call that delivered the job or listed it as held. */
  renewedBy: Call;
  /** The lease may have expired, so another worker may have the job. */
  mayHaveExpired: boolean;
}

interface JobHistory {
  readonly deliveries: Delivery[];
  /** When the result "done" was first acknowledged. */
  doneMs: number;
}

/** The copy of a dead job. */
export interface DeadLetter {
  /** Topic, partition and offset of the job. */
  readonly place: string;
  readonly tries: number;
  readonly value: string;
}

/** A partition at the end of the run, with the group's state of each job. */
export interface AuditedPartition {
  readonly topic: string;
  readonly partition: number;
  /** Offsets of all messages that are kept. */
  readonly offsets: Iterable<number>;
  readonly startOffset: number;
  readonly stateOf: (offset: number) => "finished" | "dead" | "open";
  readonly valueOf: (offset: number) => string | undefined;
  /** Of all partitions; null: the group keeps its dead jobs. */
  readonly letters: readonly DeadLetter[] | null;
  /** The topic of dead letters was recovered with loss. */
  readonly mayLackLetters: boolean;
}

export class WorkJudge {
  private readonly histories = new Map<string, JobHistory>();
  /** Finds the delivery that a worker's result refers to. */
  private readonly deliveries = new Map<string, Delivery>();
  /** The earliest time at which each worker's lease may expire. */
  private readonly leases = new Map<string, number>();
  /** Unanswered requests for jobs: the judge does not know which jobs they took. */
  private readonly unanswered = new Set<Call>();
  /** The newest delivery of each key, by partition and key. */
  private readonly lastOfKeys = new Map<string, Delivery>();
  deliveryCount = 0;
  /** Counts of the audited jobs that ran out of retries, and of the audited dead letters. */
  usedUp = 0;
  letters = 0;

  /**
   * `leaseMs`: the shortest duration of a lease, given the clock error. `homeWasRecovered`: the
   * group's home was recovered from an older state, so jobs may be delivered again.
   */
  constructor(
    private readonly leaseMs: number,
    private readonly retries: number,
    private readonly homeWasRecovered: () => boolean,
    readonly termOfHome: () => number | null,
    private readonly ordered = false,
  ) {}

  sent(call: Call): void {
    const { worker, results, room } = call.request;
    if (room > 0) this.unanswered.add(call);
    for (const result of results) {
      const delivery = this.deliveries.get(deliveryKey(worker, result));
      if (delivery === undefined || delivery.outcome !== null) continue;
      delivery.outcome = result.outcome;
      delivery.reportedMs = call.sentMs;
    }
  }

  answered(call: Call, { jobs, lost }: WorkAnswer, nowMs: number): void {
    const { request: { worker, results, held }, sentMs } = call;
    this.unanswered.delete(call);
    for (const result of results) {
      const delivery = this.deliveries.get(deliveryKey(worker, result));
      if (delivery === undefined) continue;
      delivery.wasInTime ||= !delivery.mayHaveExpired && nowMs < this.jobLeaseEndMs(delivery);
      const history = this.histories.get(jobIdOf(delivery.job))!;
      // An ordered group ignores a late "done" while another worker runs the job.
      const counts = result.outcome === "done" && (delivery.wasInTime || !this.ordered);
      if (counts) history.doneMs = Math.min(history.doneMs, nowMs);
    }
    const isLate = nowMs >= this.leaseEndMs(worker);
    for (const delivery of isLate ? this.deliveries.values() : []) {
      if (delivery.worker === worker) delivery.mayHaveExpired = true;
    }
    const confirmed = new Set(held?.map((one) => deliveryKey(worker, one)));
    for (const one of lost) confirmed.delete(deliveryKey(worker, one));
    for (const key of confirmed) {
      const delivery = this.deliveries.get(key);
      if (delivery === undefined) continue;
      delivery.mayHaveExpired = false;
      delivery.renewedBy = call;
    }
    this.leases.set(worker, Math.max(this.leaseEndMs(worker), sentMs + this.leaseMs));
    for (const job of jobs) this.deliver(job, call, nowMs);
  }

  private deliver(job: WorkJob, call: Call, nowMs: number): void {
    const { request: { worker }, sentMs } = call;
    const place = jobIdOf(job);
    const history = this.histories.get(place) ?? { deliveries: [], doneMs: Infinity };
    this.histories.set(place, history);
    // The answer to a repeated call.
    if (history.deliveries.some((one) => one.job.delivery === job.delivery)) return;
    demand(job.attempt <= this.retries + 1, `${place} has attempt ${job.attempt}, after its last`);
    if (!this.homeWasRecovered()) {
      const wasRejected = history.deliveries.some((one) =>
        one.outcome === "reject" && one.wasInTime && one.job.delivery < job.delivery
      );
      demand(!wasRejected, `${place} was given up, and is handed out to ${worker}`);
      const other = history.deliveries.find((one) => {
        if (one.worker === worker || one.outcome !== null || one.mayHaveExpired) return false;
        // A delayed answer may deliver a job that another worker has by now.
        const isFirst = one.job.delivery < job.delivery;
        return nowMs < (isFirst ? this.jobLeaseEndMs(one) : this.leaseEndMs(worker));
      });
      demand(other === undefined, `${place} is with ${other?.worker} and with ${worker}`);
      demand(history.doneMs >= sentMs, `${place} was done, and is handed out to ${worker}`);
    }
    const delivery = {
      job,
      worker,
      requestedMs: sentMs,
      atMs: nowMs,
      outcome: null,
      reportedMs: Infinity,
      wasInTime: false,
      renewedBy: call,
      mayHaveExpired: false,
    };
    if (this.ordered && !this.homeWasRecovered()) this.requireFreeKey(delivery);
    history.deliveries.push(delivery);
    this.deliveries.set(deliveryKey(worker, job), delivery);
    this.deliveryCount += 1;
  }

  /** No job of a key is delivered while another worker runs one of that key under a valid lease. */
  private requireFreeKey(delivery: Delivery): void {
    const { job, worker, atMs } = delivery;
    if (job.key === null) return;
    const key = `${job.lane} ${hexOf(job.key)}`;
    const last = this.lastOfKeys.get(key);
    // A delayed response may deliver a job that is older than the last one.
    if (last !== undefined && last.job.delivery > job.delivery) return;
    this.lastOfKeys.set(key, delivery);
    if (last === undefined || last.worker === worker) return;
    const isRunning = last.outcome === null && !last.mayHaveExpired &&
      atMs < this.jobLeaseEndMs(last);
    demand(!isRunning, `${jobIdOf(job)} starts while ${last.worker} runs a job of its key`);
  }

  private leaseEndMs(worker: string): number {
    return this.leases.get(worker) ?? -Infinity;
  }

  /** Under a new leader only a call that lists the job as held renews its lease. */
  private jobLeaseEndMs({ worker, renewedBy: { term, sentMs } }: Delivery): number {
    const isKnown = term !== null && term === this.termOfHome();
    return isKnown ? this.leaseEndMs(worker) : sentMs + this.leaseMs;
  }

  /** Throws `BrokenInvariant`; the group has no open job there any more. */
  audit(partition: AuditedPartition, ordered: boolean): void {
    const { topic, partition: number, offsets } = partition;
    const letters = Map.groupBy(partition.letters ?? [], ({ place }) => place);
    for (const offset of offsets) {
      const place = `${topic}/${number}/${offset}`;
      this.auditEnd(place, partition, offset, letters.get(place) ?? []);
    }
    if (this.homeWasRecovered()) return;
    const known = [...this.histories].flatMap(([place, { deliveries }]) => {
      const [{ job }] = deliveries;
      const isHere = job.topic === topic && job.partition === number;
      return isHere && job.offset >= partition.startOffset ? [{ place, deliveries }] : [];
    });
    for (const { place, deliveries } of known) this.auditAttempts(place, deliveries);
    if (!ordered) return;
    auditOrder(known.map(({ deliveries }) => deliveries), (all) => this.exhaustedMs(all));
  }

  /** A job is done, dead for a reason, or has its one dead letter. */
  private auditEnd(
    place: string,
    { stateOf, valueOf, mayLackLetters }: AuditedPartition,
    offset: number,
    letters: readonly DeadLetter[],
  ): void {
    const deliveries = this.histories.get(place)?.deliveries ?? [];
    const outcomes = new Set(deliveries.map(({ outcome }) => outcome));
    const wasRejected = outcomes.has("reject");
    const state = stateOf(offset);
    const mayBeDead = wasRejected || this.exhaustedMs(deliveries) < Infinity;
    const isDead = state === "dead" || letters.length > 0;
    demand(state !== "open", `${place} is open`);
    demand(!isDead || mayBeDead, `${place} is dead, and nobody gave it up`);
    const isAccounted = isDead || outcomes.has("done") || (mayLackLetters && mayBeDead);
    demand(isAccounted, `${place} is finished, and nobody did it`);
    const mayRepeat = this.homeWasRecovered();
    demand(letters.length < 2 || mayRepeat, `${place} has ${letters.length} dead letters`);
    for (const { value, tries } of letters) {
      demand(value === valueOf(offset), `${place} has a dead letter with ${value}`);
      const isRight = wasRejected ? tries <= this.retries + 1 : tries === this.retries + 1;
      demand(isRight, `${place} has a dead letter after ${tries} tries`);
    }
    if (isDead && !wasRejected) this.usedUp += 1;
    this.letters += letters.length;
  }

  /** The earliest time at which a job's last attempt may have failed; Infinity: it has retries left. */
  private exhaustedMs(deliveries: readonly Delivery[]): number {
    // Each unanswered call may have used an attempt. They are sorted by time.
    const unanswered = [...this.unanswered];
    const afterUnanswered = (tries: number) => unanswered[this.retries - tries]?.sentMs ?? Infinity;
    const ends = deliveries.map(({ job, outcome, wasInTime, requestedMs, reportedMs }) => {
      const tries = outcome === "release" && wasInTime ? job.attempt - 1 : job.attempt;
      if (tries <= this.retries) return Math.max(requestedMs, afterUnanswered(tries));
      return Math.min(outcome === "retry" ? reportedMs : Infinity, requestedMs + this.leaseMs);
    });
    return Math.min(afterUnanswered(0), ...ends);
  }

  /** Each delivery raises the attempt by one, unless the previous one was released. */
  private auditAttempts(place: string, deliveries: readonly Delivery[]): void {
    const inOrder = deliveries.toSorted((left, right) => left.job.delivery - right.job.delivery);
    inOrder.forEach(({ job: { attempt }, atMs }, at) => {
      const before = at === 0 ? null : inOrder[at - 1];
      const wasReleased = before?.outcome === "release";
      const least = (before?.job.attempt ?? 0) + (wasReleased ? 0 : 1);
      // Deliveries whose answers were lost count too.
      const lost = [...this.unanswered].filter(({ sentMs }) => sentMs < atMs).length;
      const most = (before?.job.attempt ?? 0) + (wasReleased && before!.wasInTime ? 0 : 1) + lost;
      const holds = attempt >= least && attempt <= most;
      demand(holds, `${place} has attempt ${attempt}, not ${least} to ${most}`);
    });
  }
}

/** A job is delivered only when all earlier ones of its key are done or dead. */
function auditOrder(
  jobs: readonly (readonly Delivery[])[],
  exhaustedMs: (deliveries: readonly Delivery[]) => number,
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
    demand(open === undefined, `${jobIdOf(job)} overtakes ${open?.offset}, which has its key`);
    const ends = deliveries.filter(({ outcome }) => outcome === "done" || outcome === "reject");
    const endMs = Math.min(exhaustedMs(deliveries), ...ends.map(({ reportedMs }) => reportedMs));
    earlier.push({ offset: job.offset, endMs });
  }
}

function deliveryKey(worker: string, { lane, offset, delivery }: DeliveryId): string {
  return `${worker} ${lane}/${offset}/${delivery}`;
}

function jobIdOf({ topic, partition, offset }: WorkJob): string {
  return `${topic}/${partition}/${offset}`;
}

function demand(holds: boolean, message: string): void {
  if (!holds) throw new BrokenInvariant(`work group: ${message}`);
}
