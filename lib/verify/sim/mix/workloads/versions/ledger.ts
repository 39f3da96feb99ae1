/**
 * This module records what the programs of the workload `versions` have done and seen, and judges it
 * at once. A worker may run a delivery that has long since ended, so most promises concern the steps
 * that are stored, which proves that their delivery outlasted their start.
 */

import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import { isDeletedByRetention } from "../deleted_jobs.ts";
import { type Notice, NOTICES, type OrderPlan, RENEWALS } from "./orders.ts";

export const LEASE_MS = 4_000;

const HIGHEST = "No worker receives a job that a higher version has run";
export const HOLDS = "An acknowledged cancellation holds";

export interface Order extends OrderPlan {
  readonly addedMs: number;
  /** The address that its add has returned, which for a child is that of its parent. */
  address?: string;
  readonly parentCancellations: Call[];
}

/** What is known about one round of a job. */
export interface RoundRecord {
  readonly key: string;
  /** The run whose bill is stored, once a handler has been told. */
  billedBy?: number;
  /** The value of `job.version` in the runs that have stored a step. */
  version?: number;
  /** The time at which a handler first called the wait. */
  waitedMs?: number;
  /** The id of the signal that the wait has returned, or null after its timeout. */
  signal?: string | null;
  /** The time at which a handler first asked for the restart, or returned. */
  endedMs?: number;
  /** Whether its job had been cancelled by then. */
  endedTooLate?: boolean;
  hasFailed?: boolean;
}

/** One job. A loss can give an order a second one. */
export interface Life {
  readonly index: number;
  readonly order: Order;
  readonly address: string;
  readonly rounds: RoundRecord[];
  /** The calls that have sent each signal, by its id. */
  readonly signals: Map<string, Call[]>;
  readonly cancellations: Call[];
  /** The steps whose functions are running. */
  readonly running: Set<StepStart>;
  /** The highest version of a worker that has started a step. */
  highestVersion: number;
  /** Whether a cancellation by its address has been acknowledged. */
  isCancelled?: boolean;
  hasThrown?: boolean;
  /** Whether somebody has tried to retry it, after which its handler no longer throws. */
  isRepaired?: boolean;
  isCleanedUp?: boolean;
}

/** One call of the handler. */
export interface Run {
  readonly number: number;
  readonly life: Life;
  readonly round: number;
  readonly session: Session;
  readonly workerVersion: number;
  readonly jobVersion: number;
  readonly startMs: number;
  /** Whether it has stored a step that began after its job's cancellation was acknowledged. */
  knowsCancellation?: boolean;
}

/** What was known about a job when the function of a step was called. */
export interface StepStart extends Pick<Life, "highestVersion" | "isCancelled" | "isCleanedUp"> {
  readonly run: Run;
  readonly name: string;
  readonly lastRound: number;
}

export class VersionLedger {
  readonly orders: Order[] = [];
  readonly lives: Life[] = [];
  /** The cancellations that select jobs by their state. */
  readonly sweeps: Call[] = [];
  private readonly keys = new Set<string>();
  private runs = 0;

  constructor(readonly world: MixWorld) {}

  lifeOf(order: Order, address: string): Life {
    const known = this.lives.find((life) => life.order === order && life.address === address);
    if (known !== undefined) return known;
    const lists = { rounds: [], signals: new Map(), cancellations: [] };
    const life = { index: this.lives.length, order, address, highestVersion: 0, ...lists };
    return this.lives[life.index] = { ...life, running: new Set() };
  }

  count(situation: string): void {
    this.world.operations.add(situation, 1);
  }

  /** Fails the run unless a promise holds, or a loss may have undone a part of the job. */
  require(life: Life, holds: boolean, promise: string, evidence: string): void {
    if (holds) return;
    const excuse = this.excuseOf(life.order);
    this.world.judge.requireExcuse(excuse, promise, () => `${life.address} ${evidence}`);
  }

  /** A loss can give an address to a second job, which then gets the calls for the first one. */
  excuseOf(order: Order): ExcuseName | null {
    const addresses = this.addressesOf(order);
    const { addedMs } = this.orders
      .find((other) => this.addressesOf(other).some((one) => addresses.includes(one))) ?? order;
    return this.world.history.excuseForState([RENEWALS, NOTICES], addedMs);
  }

  beginRun(given: Omit<Run, "number" | "startMs">, restarts: number, key: string): Run {
    const { judge, nowMs } = this.world;
    const run = { ...given, number: ++this.runs, startMs: nowMs };
    const { life, round, workerVersion, jobVersion } = run;
    const seen = () => `${life.address} has the key ${key} in round ${round}, restart ${restarts}`;
    judge.require(restarts === round, "A job has the state of its last restart", seen);
    const hasOwnKey = life.rounds[round] ? life.rounds[round].key === key : !this.keys.has(key);
    // A child that its parent creates again after a loss rightly has the keys of the first one.
    const isRepeated = () => life.order.isChild && judge.accepts(this.excuseOf(life.order));
    judge.require(hasOwnKey || isRepeated(), "Each round of a job has one key of its own", seen);
    this.keys.add(key);
    if (round >= life.rounds.length && round > 0) this.count("restarts");
    life.rounds[round] ??= { key };
    const versions = `of version ${jobVersion} has reached a worker of version ${workerVersion}`;
    judge.require(jobVersion <= workerVersion, HIGHEST, () => `${life.address} ${versions}`);
    const isAllowed = workerVersion >= life.highestVersion || this.mayBeStale(run);
    this.require(life, isAllowed, HIGHEST, `${versions} after version ${life.highestVersion}`);
    return run;
  }

  beginStep(run: Run, name: string): StepStart {
    const { life, life: { highestVersion, isCancelled = false, isCleanedUp = false } } = run;
    this.require(life, !run.knowsCancellation, HOLDS, `has gone on to the step ${name}`);
    const lastRound = life.rounds.length - 1;
    const start = { run, name, highestVersion, isCancelled, isCleanedUp, lastRound };
    if (run.workerVersion > highestVersion && life.rounds[0]?.version !== undefined) {
      this.count("raised_versions");
    }
    life.highestVersion = Math.max(highestVersion, run.workerVersion);
    life.running.add(start);
    return start;
  }

  noteStored({ run, name, highestVersion, isCancelled, isCleanedUp, lastRound }: StepStart): void {
    const { life, round, workerVersion, jobVersion } = run;
    const stored = `has stored ${name} in round ${round} at a worker of version ${workerVersion}`;
    this.require(life, workerVersion >= highestVersion, HIGHEST, stored);
    this.require(life, !isCleanedUp, "A job does nothing after its clean-up", stored);
    this.require(life, round === lastRound, "A round ends with its restart", stored);
    const isSame = (life.rounds[round].version ??= jobVersion) === jobVersion;
    this.require(life, isSame, "A job keeps its version until it restarts", stored);
    if (life.isCancelled) this.count("drained_steps");
    if (isCancelled) run.knowsCancellation = true;
  }

  noteBill({ life, round }: Run, billedBy: number): void {
    const isSame = (life.rounds[round].billedBy ??= billedBy) === billedBy;
    this.require(life, isSame, "A step is stored once in each round", `has two bills ${round}`);
  }

  noteEnd({ life, round }: Run): void {
    life.rounds[round].endedMs ??= this.world.nowMs;
    life.rounds[round].endedTooLate ??= life.isCancelled ?? false;
  }

  /** Judges the answer to a wait, which is the id of a signal or null. */
  noteSignal({ life, round }: Run, id: string | null): void {
    const record = life.rounds[round];
    const got = `has received ${id} in round ${round}`;
    if (record.signal !== undefined) {
      return this.require(life, record.signal === id, "A wait keeps its answer", got);
    }
    const consumed = life.rounds.slice(0, round).map(({ signal }) => signal);
    const calls = id === null ? [] : life.signals.get(id) ?? [];
    record.signal = id;
    if (id !== null) {
      this.require(life, !consumed.includes(id), "A repeated signal has no effect", got);
      const maySend = calls.some(({ outcome }) => outcome !== "refused");
      this.require(life, maySend, "A refused call has no effect", got);
      this.count("consumed_signals");
      if (calls[0]?.endMs < life.rounds[round - 1]?.endedMs!) this.count("signals_across_restarts");
    }
    const sinceMs = id === null ? record.waitedMs! : calls[0]?.startMs;
    for (const [other, sent] of life.signals) {
      const isEarlier = sent.some(({ outcome, endMs }) => outcome === "done" && endMs < sinceMs);
      const isSkipped = isEarlier && other !== id && !consumed.includes(other);
      this.require(life, !isSkipped, "Signals are kept in their order", `${got} before ${other}`);
    }
  }

  /** Judges a clean-up at the moment at which its worker receives it. */
  noteCleanUp({ life: index, round }: Notice): void {
    const life = this.lives[index];
    life.isCleanedUp = true;
    const isDeath = life.hasThrown && life.order.rounds[round].cleanUp === "if_dead";
    const hasReturned = life.rounds[life.order.rounds.length - 1]?.endedMs !== undefined;
    const cancellations = this.cancellationsOf(life);
    if (isDeath && cancellations.length === 0) this.count("clean_ups_of_dead_jobs");
    const isDue = isDeath || hasReturned || cancellations.length > 0 || this.mayBeLost(life);
    this.require(life, isDue, "A message at the end is not sent before", `is in round ${round}`);
    if (cancellations.some(({ details }) => details?.force)) return;
    for (const { run, name } of life.running) {
      const isOver = !run.session.process.alive || this.mayBeLost(life) || this.mayBeStale(run);
      this.require(life, isOver, "A clean-up never overtakes a running step", `still runs ${name}`);
    }
  }

  /** Returns the calls that may have cancelled a job. */
  cancellationsOf({ order, cancellations, hasThrown }: Life): Call[] {
    const sweeps = this.sweeps.filter(({ effectUntilMs, details }) =>
      effectUntilMs >= order.addedMs && (details!.state !== "dead" || hasThrown)
    );
    const own = [...cancellations, ...order.parentCancellations];
    // A filter can fail after it has cancelled some jobs.
    return [...own.filter(({ outcome }) => outcome !== "refused"), ...sweeps];
  }

  /** Returns whether retention has deleted the message of a job, or that of its parent. */
  mayBeLost({ address, order }: Life): boolean {
    const isDeleted = [{ ...order, address }, order]
      .some((job) => isDeletedByRetention(this.world, job));
    return this.world.judge.accepts(isDeleted && "retention");
  }

  private addressesOf(order: Order): string[] {
    return [order, ...this.lives.filter((life) => life.order === order)]
      .flatMap(({ address }) => address ?? []);
  }

  /** Returns whether a fault may have ended the delivery of a run without its knowledge. */
  private mayBeStale({ startMs }: Run): boolean {
    const { history, judge, nowMs } = this.world;
    const faults = history.periodsBetween(null, startMs - LEASE_MS, nowMs);
    return judge.accepts(faults.length > 0 && "repeated_job");
  }
}
