/**
 * This module defines the interface of a driver, which uses a work group through one of the
 * product's entry points. To add an entry point, implement it and list it in `drivers.ts`.
 */

import { displayText } from "../../../../../lib/base/encoding/bytes.ts";
import type { ClientProcess } from "../../../../../lib/verify/sim/deployment/clients.ts";
import type {
  Answer,
  Counts,
  Job,
  JobRequest,
  ListedJob,
  Outcome,
  Schedule,
  Settings,
} from "../model/history.ts";

/** The names of a run's topics and group. */
export interface Names {
  readonly topic: string;
  readonly group: string;
  readonly deadLetters: string;
  /** Whether the group is that of an SQS queue. */
  readonly isQueue: boolean;
}

export function namesOf({ isQueue, ordered }: Pick<Settings, "isQueue" | "ordered">): Names {
  const suffix = isQueue && ordered ? ".fifo" : "";
  const topic = `jobs${suffix}`;
  const group = isQueue ? `sqs.${topic}` : "workers";
  return { topic, group, deadLetters: `dead${suffix}`, isQueue };
}

export const TICKS = "ticks";
/** The wall clock's time when a simulation begins. */
export const WALL_START_MS = Date.UTC(2024, 0, 1);

export interface DriverContext {
  readonly program: ClientProcess;
  readonly addresses: readonly string[];
  readonly names: Names;
  /** Returns the number of the topic's partition that has this Raft group id. */
  readonly partitionOf: (raftGroupId: string) => number;
  /** Whether an HTTP worker offers an identity. */
  readonly usesIdentity?: boolean;
}

/** A job as a worker receives it. */
export interface Delivery {
  readonly body: string;
  readonly address: string;
  readonly attempt: number;
  /** Aborted when the worker learns that it has lost the job. */
  readonly signal: AbortSignal;
  /** Reports progress. An entry point that has this method also reports the value of an outcome. */
  progress?(text: string): void;
  /** Reports the outcome. It is `doubtful` if an error leaves its effect open. */
  report(outcome: Outcome): Promise<"accepted" | "doubtful" | "refused">;
}

export type Handler = (delivery: Delivery) => Promise<void>;

/** The settings that a starting worker can set for its group. */
export type WorkerSettings = Partial<
  Pick<Settings, "retries" | "backoffMs" | "longestBackoffMs" | "leaseMs" | "ordered">
>;

export interface WorkerOptions {
  readonly concurrency: number;
  readonly settings?: WorkerSettings;
  readonly idleMs?: number;
  /** Aborted to stop the worker, which first finishes its running jobs. */
  readonly stop: AbortSignal;
}

export type SettingsChange = Partial<Omit<Settings, "hasDeadLetters" | "isQueue" | "ordered">>;

/** The commands of an operator. Those that change jobs resolve with the number of jobs. */
export interface Operator {
  configure(change: SettingsChange): Promise<unknown>;
  setPaused(isPaused: boolean): Promise<unknown>;
  act(kind: "retry" | "cancel", target: Target): Promise<number>;
  revive(): Promise<number>;
  list(): Promise<ListedJob[]>;
  setSchedule(name: string, cron: string, missed: Schedule["missed"]): Promise<unknown>;
  deleteSchedule(name: string): Promise<unknown>;
}

export type Target = { address: string } | { id: string };

export type Sent = Pick<Job, "result" | "address">;

export interface Driver {
  readonly mayPrefetch: boolean;
  /** Returns the nearest request that the entry point can express. */
  adaptJob(job: JobRequest): JobRequest;
  /** Returns the nearest outcome that the entry point can express. */
  adaptOutcome(outcome: Outcome): Outcome;
  /** Sends a job. Rejects if it is unknown whether the job was stored. */
  send(job: JobRequest): Promise<Sent>;
  /** Runs a worker. Resolves when it has stopped or exited. */
  work(options: WorkerOptions, handle: Handler): Promise<void>;
  /** Returns the counts of each view that the entry point offers. */
  counts(): Promise<Record<string, Counts>>;
  readonly operator: Operator | null;
  /** Waits for the result of a job. With a timeout of 0, it returns the job's status. */
  lookUp?(target: Target, timeoutMs: number): Promise<Answer>;
}

/** Returns the answer that an error of the library stands for. Throws any other error again. */
export function answerOfError(thrown: { code?: string; state?: Answer["state"] }): Answer {
  if (thrown.code === "job_failed") return { state: thrown.state! };
  if (thrown.code === "deadline_exceeded") return { state: "pending" };
  if (thrown.code === "forgotten" || thrown.code === "no_such_job") return { state: thrown.code };
  throw thrown;
}

export const REFUSED: Sent = { result: "refused", address: null };

export function stored(names: Names, partition: unknown, offset: unknown): Sent {
  return { result: "stored", address: addressOf(names, partition, offset) };
}

export function addressOf({ topic }: Names, partition: unknown, offset: unknown): string {
  return `${topic}/${partition}/${offset}`;
}

export function bodyOf({ name, bytes }: JobRequest): string {
  return name.padEnd(bytes, ".");
}

export function nameIn(body: string | Uint8Array | null): string {
  const start = typeof body === "string"
    ? body
    : displayText(body?.slice(0, 20) ?? Uint8Array.of());
  return /^\w*/.exec(start)![0];
}

/** Returns the headers with which any producer can set the times and the priority of a job. */
export function headersOf({ delayMs, ttlMs, priority }: JobRequest, wallMs: number) {
  const header = (key: string, value: unknown) => [{ key, value: String(value) }];
  return [
    ...delayMs === 0 ? [] : header("trilog-not-before", wallMs + delayMs),
    ...ttlMs === null ? [] : header("trilog-expires", wallMs + delayMs + ttlMs),
    ...priority === "normal" ? [] : header("trilog-priority", priority),
  ];
}

/** Picks the counts from a view whose keys are those of the client library. */
export function countsIn(view: Counts): Counts {
  const { ready, delayed, blocked, running, dead, unscanned, ...counters } = view as Required<
    Counts
  >;
  const { completed, failedAttempts, cancelled, expired, lost } = counters;
  const states = { ready, delayed, blocked, running, dead, unscanned };
  return { ...states, completed, failedAttempts, cancelled, expired, lost };
}
