/**
 * This module records the jobs of the workload `jobs`, and what its workers have asked for, received
 * and reported. It also tells the judge which settings and commands may have applied at a time.
 */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import { TrilogError } from "../../../../../base/errors.ts";
import { DECLARED_SETTINGS_LEVEL } from "../../../../../base/levels.ts";
import { raftGroupName } from "../../../../../broker/replicas/replica_manifest.ts";
import { coordinatorPartitionOf } from "../../../../../client/connection/coordinators.ts";
import type { JobGroupSettings } from "../../../../../client/jobs/job_types.ts";
import { COORDINATOR_TOPIC } from "../../../../../protocol/mod.ts";
import type { Deployment } from "../../../deployment/deployment.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Call, Period } from "../../history.ts";
import type { Message } from "../../messages.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import { machineOf } from "../steps/backlog.ts";
import { type Change, HOUR_MS, type JobPlan, type Settings, type WorkerKind } from "./settings.ts";

export type Outcome = "done" | "retry" | "reject" | "release";

/** One stored copy of a message. */
export interface Job {
  readonly message: Message;
  readonly address: string;
  /** It is null for the message of another workload. */
  readonly plan: JobPlan | null;
  readonly deliveries: Delivery[];
}

/** One request for jobs. */
export interface Poll {
  readonly session: Session;
  readonly kind: WorkerKind;
  readonly sentMs: number;
  /** The time from which the worker knew the jobs of this request, or had disowned them. */
  resolvedMs: number;
  /** The time at which the request failed or its process died, or infinity. */
  failedMs: number;
}

export interface Delivery {
  readonly job: Job;
  readonly poll: Poll;
  readonly attempt: number;
  /** The earliest time at which the coordinator may have delivered it. */
  readonly earliestMs: number;
  readonly receivedMs: number;
  readonly isPrefetched: boolean;
  /** Whether the coordinator must assume at a timeout that the job has been waiting in its worker. */
  readonly mayWait: boolean;
  /** The time at which the last request that certainly renewed its lease was sent. */
  renewedMs: number;
  /** A Kafka consumer loses its jobs with its connection, which it knows to have lasted until then. */
  connectedMs: number;
  /** The value with which the handler ends, or null until the handler has been called. */
  value: string | null;
  outcome: Outcome | null;
  /** These times are infinite until the event has happened. */
  reportedMs: number;
  acknowledgedMs: number;
  lostMs: number;
}

export type Receipt =
  & Pick<Delivery, "attempt">
  & Partial<Pick<Delivery, "isPrefetched" | "mayWait" | "connectedMs">>;

/** The jobs that a command names. Without an address and an id, it has a filter. */
export interface Selection {
  readonly address?: string;
  readonly id?: string;
  readonly state?: "ready" | "delayed" | "blocked" | "running" | "dead";
  readonly key?: string;
  readonly freeId?: boolean;
}

/** The settings of a group that a worker has created. Kafka's default has the fewest retries. */
const DEFAULTS: Change = {
  retries: 4,
  leaseMs: 30_000,
  timeoutMs: 0,
  ordered: false,
  deadLetters: null,
  keepResultsMs: 0,
  concurrency: null,
  rate: null,
};
const QUEUE_DEFAULTS: Change = { timeoutMs: HOUR_MS, keepResultsMs: HOUR_MS };

/** A call that retries or cancels jobs. */
export interface Command {
  readonly call: Call<number>;
  readonly selection: Selection;
  readonly warnings: readonly string[];
}

export class JobLedger {
  readonly plans = new Map<Message, JobPlan>();
  readonly polls: Poll[] = [];
  /** The calls that have changed settings, each with the new values in its details. */
  readonly changes: Call[] = [];
  readonly commands: Command[] = [];
  /** Is called instead of the worker with the next response that has jobs. */
  onDelivery: (() => void) | null = null;
  /** The time from which a starting worker changes no setting, because its declaration is stored. */
  private declaredMs = Infinity;
  private readonly jobsByName = new Map<string, Job>();
  private readonly terms: { readonly atMs: number; readonly term: number }[] = [];

  constructor(readonly world: MixWorld, readonly settings: Settings) {}

  get jobs(): Job[] {
    return [...this.jobsByName.values()];
  }

  /** Returns the job with a body and an address, or null if no workload has recorded that body. */
  jobOf(body: string | Uint8Array | null, address: string): Job | null {
    const message = this.world.messages.identify(body);
    if (message === null) return null;
    const job = { message, address, plan: this.plans.get(message) ?? null, deliveries: [] };
    return this.jobsByName.getOrInsert(`${message.id} ${address}`, job);
  }

  startPoll(session: Session, kind: WorkerKind): Poll {
    this.recordTerm();
    const sentMs = this.world.nowMs;
    const poll = { session, kind, sentMs, resolvedMs: Infinity, failedMs: Infinity };
    session.process.onKill(() => poll.failedMs = Math.min(poll.failedMs, this.world.nowMs));
    this.polls.push(poll);
    return poll;
  }

  receive(poll: Poll, body: string | Uint8Array | null, address: string, receipt: Receipt) {
    const { world } = this;
    this.recordTerm();
    const job = this.jobOf(body, address) ?? unknownJob(address);
    const earliestMs = Math.max(poll.sentMs, job.message.call.startMs);
    const delivery: Delivery = {
      job,
      poll,
      earliestMs,
      receivedMs: world.nowMs,
      renewedMs: earliestMs,
      connectedMs: Infinity,
      isPrefetched: false,
      mayWait: false,
      value: null,
      outcome: null,
      reportedMs: Infinity,
      acknowledgedMs: Infinity,
      lostMs: Infinity,
      ...receipt,
    };
    job.deliveries.push(delivery);
    world.operations.add("jobs");
    world.scheduler.addTraceLine(
      `${poll.session.name} receives ${job.message.id} at ${address}, attempt ${receipt.attempt}`,
    );
    return delivery;
  }

  report(delivery: Delivery, outcome: Outcome): void {
    if (delivery.outcome !== null) return;
    delivery.outcome = outcome;
    delivery.reportedMs = this.world.nowMs;
  }

  /** Returns the machine that leads the group's coordinator partition, with its replica. */
  coordinator(): ReturnType<Deployment["leader"]> {
    const { deployment } = this.world;
    const partition = deployment.metadata?.topics.get(COORDINATOR_TOPIC)
      ?.partitions[coordinatorPartitionOf(this.settings.group)];
    return partition === undefined ? null : deployment.leader(raftGroupName(partition));
  }

  recordTerm(): void {
    const term = this.coordinator()?.replica.raft.term;
    if (term !== undefined) this.terms.push({ atMs: this.world.nowMs, term });
  }

  /** Returns how often the coordinator may have changed between two times, at least `apartMs` apart. */
  failoversBetween(fromMs: number, toMs: number, apartMs = 0): number {
    const { terms } = this;
    const first = terms.findLast(({ atMs }) => atMs <= fromMs)?.term ?? 0;
    const last = (terms.find(({ atMs }) => atMs >= toMs) ?? terms.at(-1))?.term ?? 0;
    if (last <= first) return first - last;
    const spanMs = terms.find(({ term }) => term === last)!.atMs -
      (terms.findLast(({ term }) => term === first)?.atMs ?? 0);
    return Math.min(last - first, 1 + Math.floor(Math.abs(spanMs) / apartMs));
  }

  /** Returns the time by which the coordinator of a time had certainly been replaced. */
  nextFailoverMs(atMs: number): number {
    const term = this.terms.findLast((one) => one.atMs <= atMs)?.term ?? Infinity;
    return this.terms.find((one) => one.atMs >= atMs && one.term > term)?.atMs ?? Infinity;
  }

  /** Records the start of a library's worker, which is `ready` once it has declared its queue. */
  recordStart(ready: Promise<void>): void {
    const { world, world: { deployment, plan: { cluster } }, settings: { group } } = this;
    const storesDeclarations = cluster.isUpgraded
      ? Boolean(machineOf(deployment, group)?.group(group)?.settings.declared)
      : cluster.newLevel >= DECLARED_SETTINGS_LEVEL;
    if (!storesDeclarations) return;
    ready.then(
      () => this.declaredMs = Math.min(this.declaredMs, world.nowMs),
      ignoreBecause("a later worker declares the queue"),
    );
  }

  recordFailure(poll: Poll): void {
    this.recordTerm();
    poll.failedMs = Math.min(poll.failedMs, this.world.nowMs);
  }

  /** Throws as if the response to a poll had been lost, if a fault is waiting for one with jobs. */
  interceptResponse(jobCount: number): void {
    const { onDelivery } = this;
    if (jobCount === 0 || onDelivery === null) return;
    this.onDelivery = null;
    onDelivery();
    throw new TrilogError("connection_closed", "Cannot get jobs: the connection was reset");
  }

  faultsBetween(fromMs: number, toMs: number): Period[] {
    return this.world.history.faultsBetween(fromMs, toMs);
  }

  /** Returns the values that a setting may have had between two times. */
  valuesOf<Name extends keyof JobGroupSettings>(
    name: Name,
    fromMs = 0,
    toMs = Infinity,
  ): JobGroupSettings[Name][] {
    const { group, topic, declared } = this.settings;
    const changes = this.changes.filter(({ details, outcome, startMs }) =>
      name in details! && outcome !== "refused" && startMs <= toMs
    );
    const loss = this.groupLosses().find(({ cause }) => cause.startMs <= toMs);
    const isLost = this.world.judge.accepts(loss?.excuse);
    const current = isLost ? changes : this.world.history.currentAmong(changes, fromMs);
    const isQueue = group === topic;
    const isOverridden = !isLost &&
      changes.some(({ outcome, startMs, endMs }) =>
        outcome === "done" && startMs > this.declaredMs && endMs < fromMs
      );
    const values = [
      ...current.map(({ details }) => details![name]),
      ...isQueue && name in declared && !isOverridden ? [declared[name]] : [],
      ...isLost || changes.length === 0 ? [DEFAULTS[name]] : [],
      ...isLost && isQueue && name in QUEUE_DEFAULTS ? [QUEUE_DEFAULTS[name]] : [],
    ];
    return values as JobGroupSettings[Name][];
  }

  /** Returns the events that may have taken the group's settings, with the states of its jobs. */
  groupLosses(): { excuse: ExcuseName; cause: Message["call"] }[] {
    const { history } = this.world;
    const { group } = this.settings;
    const own = coordinatorPartitionOf(group);
    const deletions = history.possibleCalls(["delete_group"], group);
    return [
      ...history.losses.filter(({ topic, partition, cause }) =>
        cause.outcome !== "refused" &&
        (topic === null || topic === this.settings.topic && partition === null ||
          topic === COORDINATOR_TOPIC && (partition ?? own) === own)
      ),
      ...deletions.map((cause) => ({ excuse: "deleted_group" as const, cause })),
    ];
  }

  /** Returns the reason why the state of a message's job may have vanished or gone back, or null. */
  excuseOf(message: Message): ExcuseName | null {
    const { history, messages } = this.world;
    const { startMs } = message.call;
    const loss = this.groupLosses().find(({ cause }) => cause.effectUntilMs >= startMs);
    const resets = history.possibleCalls(["reset_group"], this.settings.group, startMs);
    return loss?.excuse ?? (resets.length > 0 ? "reset" : messages.excuseForLoss(message));
  }

  /** Fails the run unless a promise holds, or one of the jobs has been hit by a loss. */
  require(jobs: readonly Job[], holds: boolean, promise: string, evidence: () => string): void {
    if (holds) return;
    const excuse = jobs.map(({ message }) => this.excuseOf(message)).find((one) => one !== null);
    const [{ message, address }] = jobs;
    const text = () => `job ${message.id} at ${address} ${evidence()}`;
    this.world.judge.requireExcuse(excuse ?? null, promise, text);
  }

  /** Returns the commands of a kind that may have changed a job, in a state if one is given. */
  commandsFor(
    { message, address, plan }: Job,
    kind: "cancel_job" | "retry_job",
    state?: Selection["state"],
  ): Command[] {
    return this.commands.filter(({ call, selection }) => {
      if (call.kind !== kind) return false;
      if (selection.address === undefined && selection.id === undefined) {
        if (selection.key !== undefined && selection.key !== message.key) return false;
        return (selection.state ?? state) === (state ?? selection.state);
      }
      const isNamed = selection.address === address ||
        selection.id !== undefined && selection.id === plan?.id;
      return isNamed && this.mayHaveChangedJob(call);
    }).filter(({ call }) => call.effectUntilMs >= message.call.startMs);
  }

  private mayHaveChangedJob({ outcome, value, error }: Call<number>): boolean {
    if (outcome === "refused") return error!.message.includes("which is now finished");
    return outcome === "unknown" || value! > 0;
  }
}

/** A shared topic also holds messages that no workload has recorded, such as dead letters. */
function unknownJob(address: string): Job {
  const call = { startMs: 0, effectUntilMs: Infinity, outcome: "unknown" } as const;
  const message = {
    id: "?",
    topic: "",
    key: null,
    body: "",
    data: null,
    sender: null,
    call,
    address: null,
    mayRepeat: null,
    mayBeMissing: null,
  };
  return { message, address, plan: null, deliveries: [] };
}
