/**
 * This module defines the history of a run, which is everything that the users of one work group
 * did and saw. The model judges a history afterwards, so it knows which faults surrounded each
 * event. The files of this folder import no production code.
 *
 * All times are virtual milliseconds since the run began.
 */

export interface Interval {
  readonly fromMs: number;
  readonly toMs: number;
}

export type Priority = "high" | "normal" | "low";
export type DisplayedState = "ready" | "delayed" | "blocked" | "running" | "dead";

export interface Outcome {
  readonly kind: "done" | "retry" | "release" | "reject";
  /** The delay before the next delivery. Without it, a retry waits for the group's backoff. */
  readonly delayMs?: number;
  readonly error?: string;
  /** The result of a job that is done. */
  readonly value?: string;
}

/** What a producer asks for. The body of the message starts with the unique name. */
export interface JobRequest {
  readonly name: string;
  readonly bytes: number;
  readonly key: string | null;
  readonly id: string | null;
  readonly priority: Priority;
  readonly delayMs: number;
  /** How long the job may be delivered after it is due. */
  readonly ttlMs: number | null;
}

export interface Job extends JobRequest {
  readonly driver: string;
  readonly sent: Interval;
  result: "stored" | "duplicate" | "refused" | "aborted" | "unknown";
  address: string | null;
  readonly runs: Run[];
  readonly actions: Action[];
}

export interface Worker {
  readonly name: string;
  readonly driver: string;
  readonly concurrency: number;
  readonly mayPrefetch: boolean;
  /** The time without a job after which the worker exits, or null if it never does. */
  readonly idleMs: number | null;
  readonly fromMs: number;
  /** The time at which the worker was told to stop, exited or was killed. */
  toMs: number;
  ending: "stopped" | "exited" | "killed" | null;
  /** A worker may also be killed while it stops. The value is Infinity if it never was. */
  killedMs: number;
  readonly runs: Run[];
}

/** One call of a handler. */
export interface Run {
  readonly job: Job;
  readonly worker: Worker;
  readonly attempt: number;
  readonly fromMs: number;
  toMs: number;
  /** The reported outcome, or null if the worker was killed first. */
  outcome: Outcome | null;
  /** Whether the worker saw an error, so that its lease or its report may have been lost. */
  isDoubtful: boolean;
  /** The time at which the handler was told to stop. */
  abortedMs: number | null;
  /** The text that the run reports as its progress and its result, or null if it cannot report any. */
  readonly label: string | null;
}

/** What a caller learns about a job. A field is missing if the entry point does not show it. */
export interface Answer {
  /** `pending` ends a wait at its deadline. `error` is any other failure of the request. */
  readonly state:
    | DisplayedState
    | "unscanned"
    | "pending"
    | "done"
    | "cancelled"
    | "expired"
    | "lost"
    | "forgotten"
    | "no_such_job"
    | "error";
  readonly value?: unknown;
  readonly progress?: unknown;
  readonly address?: string;
  readonly id?: string | null;
  readonly attempts?: number;
  readonly endedMs?: number | null;
}

/** A request for the status of a job, or a wait for its result. */
export interface Lookup extends Interval {
  /** The job that the caller means, or null for an address or an id that no job ever had. */
  readonly job: Job | null;
  readonly driver: string;
  readonly isById: boolean;
  /** The timeout of a wait, or 0. */
  readonly timeoutMs: number;
  readonly answer: Answer;
}

/**
 * An operator's command. `revive` retries all dead jobs, `purge` deletes their topic and creates it
 * again, and the others name one job.
 */
export interface Action extends Interval {
  readonly kind: "retry" | "revive" | "cancel" | "purge";
  readonly driver: string;
  readonly result: "applied" | "ignored" | "unknown";
}

/** An event that may lose deliveries in flight, such as the death of a server or a worker. */
export interface Hazard extends Interval {
  readonly what: string;
  readonly isServerFault: boolean;
  /** The number of attempts that a suspect may lose without running. */
  readonly attempts: number;
  /** The time by which the leases of the lost deliveries have expired. */
  readonly recoveredMs: number;
}

export interface Settings {
  readonly retries: number;
  readonly backoffMs: number;
  readonly longestBackoffMs: number;
  readonly leaseMs: number;
  readonly ordered: boolean;
  readonly hasDeadLetters: boolean;
  /** Whether the group is that of an SQS queue, all of whose workers use SQS. */
  readonly isQueue: boolean;
  /** The value 0 means no timeout. */
  readonly timeoutMs: number;
  readonly rate: { readonly limit: number; readonly periodMs: number } | null;
  /** The value 0 means that the group is paused. */
  readonly concurrency: number | null;
}

export interface ListedJob {
  readonly name: string;
  readonly address: string;
  readonly state: DisplayedState;
  readonly attempts: number;
  readonly priority: Priority;
  readonly id: string | null;
  readonly readyAtMs: number | null;
  readonly errors: readonly string[];
}

/** `open` counts the jobs that are neither finished nor dead. `uncopied` ones lack a dead letter. */
export type CountName =
  | DisplayedState
  | "open"
  | "uncopied"
  | "unscanned"
  | "completed"
  | "failedAttempts"
  | "cancelled"
  | "expired"
  | "lost";
export type Counts = Partial<Record<CountName, number>>;

export interface DeadLetter {
  readonly name: string;
  readonly bytes: number;
  readonly source: string;
  readonly hasExpiry: boolean;
}

/** What all views displayed while no job was being delivered or reported. */
export interface Audit extends Interval {
  readonly lists: ReadonlyMap<string, readonly ListedJob[]>;
  readonly counts: ReadonlyMap<string, Counts>;
  readonly letters: readonly DeadLetter[];
  /** The size of the bodies that each partition still holds, if the topic is `--until-done`. */
  readonly retainedBytes: readonly number[];
}

export interface Schedule {
  readonly name: string;
  readonly everyMs: number;
  readonly missed: "latest" | "all";
  readonly set: Interval;
  readonly deleted: Interval;
  /** The messages of the schedule, in the order of their offsets. */
  readonly ticks: readonly { readonly tickMs: number; readonly sentMs: number }[];
}

/** The longest time that a request takes to have its effect while no server is failing. */
export const EFFECT_MS = 300;
/** The longest time between a delivery and its start, because workers release older ones. */
export const PREFETCH_MS = 1_200;

export class History {
  readonly jobs = new Map<string, Job>();
  readonly workers: Worker[] = [];
  readonly hazards: Hazard[] = [];
  readonly audits: Audit[] = [];
  readonly schedules: Schedule[] = [];
  readonly lookups: Lookup[] = [];
  /** How long the group keeps results, and the time from which it does. */
  keptResults = { forMs: 0, fromMs: Infinity };
  readonly changes: (Interval & { readonly settings: Settings })[] = [];
  /** The delays that workers asked for with an outcome, and whether they were refused. */
  readonly pauses: { delayMs: number; driver: string; isRefused: boolean }[] = [];
  /** The times from which an id may be accepted again, for example because partitions were added. */
  readonly idResetsMs: number[] = [];
  /** Whether the group's stored counters cover exactly the jobs of this history. */
  ownsCounters = true;
  endMs = Infinity;

  get settings(): Settings {
    return this.changes.at(-1)!.settings;
  }

  get runs(): Run[] {
    return this.workers.flatMap(({ runs }) => runs).sort((one, other) => one.fromMs - other.fromMs);
  }

  /** Returns all settings that may have been in force at some time of the interval. */
  settingsDuring(fromMs: number, toMs: number): Settings[] {
    const { changes } = this;
    return changes.filter((change, at) =>
      (at === 0 || change.fromMs <= toMs) && (changes[at + 1]?.toMs ?? Infinity) >= fromMs
    ).map(({ settings }) => settings);
  }

  hazardsDuring(fromMs: number, toMs: number): Hazard[] {
    return this.hazards.filter((hazard) => hazard.fromMs <= toMs && hazard.toMs >= fromMs);
  }

  faultsDuring(fromMs: number, toMs: number): Hazard[] {
    return this.hazardsDuring(fromMs, toMs).filter(({ isServerFault }) => isServerFault);
  }

  /** Returns the time by which a request that was sent at `sentMs` has had its effect. */
  effectiveMs(sentMs: number): number {
    const [fault] = this.faultsDuring(sentMs, sentMs + EFFECT_MS);
    return fault === undefined ? sentMs + EFFECT_MS : this.effectiveMs(fault.toMs + 1);
  }

  /**
   * Extends the interval in which a lost lease expires by the server faults that begin within it. A
   * new coordinator starts every lease again, except in an SQS queue, whose deadlines are stored.
   */
  extendedByFailovers(expiry: Interval): Interval {
    if (this.settings.isQueue) return expiry;
    const faults = this.faultsDuring(expiry.fromMs, expiry.toMs);
    const toMs = Math.max(...faults.map(({ recoveredMs }) => recoveredMs));
    return toMs > expiry.toMs ? this.extendedByFailovers({ ...expiry, toMs }) : expiry;
  }

  /** Returns the earliest time at which the coordinator may have delivered the job of a run. */
  deliveredMs({ fromMs, worker }: Run): number {
    const earliestMs = fromMs - (worker.mayPrefetch ? PREFETCH_MS : EFFECT_MS);
    return Math.min(earliestMs, ...this.faultsDuring(earliestMs, fromMs).map((one) => one.fromMs));
  }
}

/** A broken rule. Reports group violations by `rule`. */
export interface Violation {
  readonly rule: string;
  readonly text: string;
  readonly job?: Job;
}

export function isPurged({ actions }: Job): boolean {
  return actions.some(({ kind }) => kind === "purge");
}

export function intervalText({ fromMs, toMs }: Interval): string {
  return `${Math.round(fromMs)}..${Math.round(toMs)}`;
}

/** Describes everything that happened to a job, for the report of a violation. */
export function jobText({ runs, actions, sent, ...job }: Job): string {
  const runLines = runs.map((run) =>
    `${intervalText(run)} attempt ${run.attempt} on ${run.worker.name}: ` +
    JSON.stringify(run.outcome ?? "killed") + (run.isDoubtful ? ", in doubt" : "") +
    (run.abortedMs === null ? "" : `, aborted at ${Math.round(run.abortedMs)}`)
  );
  const actionLines = actions.map((action) =>
    `${intervalText(action)} ${action.kind} through ${action.driver}: ${action.result}`
  );
  const events = [...runLines, ...actionLines].sort((one, other) =>
    parseInt(one) - parseInt(other)
  );
  return [`${intervalText(sent)} sent ${JSON.stringify(job)}`, ...events.slice(-12)].join("\n");
}
