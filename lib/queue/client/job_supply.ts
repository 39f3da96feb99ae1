/**
 * A worker's side of its group's home: fetches jobs ahead, reports their outcomes, and renews their
 * leases while they are worked on.
 */

import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import { every } from "../../base/periodic.ts";
import {
  type Delivery,
  openHomesMethod,
  type Outcome,
  type WantedSettings,
  type WorkAnswer,
  type WorkJob,
  workMethod,
  type WorkRequest,
  type WorkResult,
} from "../protocol/mod.ts";
import { askHomeOf, isWithoutHomes } from "./homes.ts";
import { Job } from "./job.ts";
import { labelOption, nameOption, wholeOption } from "./options.ts";
import type { WorkAccess, WorkOptions } from "./work_options.ts";

interface Said extends WorkResult {
  readonly resolve: () => void;
  readonly reject: (reason: unknown) => void;
}

interface Taker {
  readonly most: number;
  readonly resolve: (jobs: readonly WorkJob[]) => void;
  readonly reject: (reason: unknown) => void;
}

interface Fetched {
  readonly job: WorkJob;
  readonly sinceMs: number;
}

/** A request that asks for no jobs. */
const NO_JOBS = { turn: 0, room: 0, maxWaitMs: 0 };
/** How long the leader may hold back a request for jobs. */
const LONG_WAIT_MS = 10_000;
/** Less for the first one, whose answer tells that the group is there. */
const FIRST_WAIT_MS = 3_000;
/** Time for a request beyond that, through a change of leader. */
const PATIENCE_MS = 15_000;
/** A worker that leaves waits no longer for an answer. */
const LEAVING_MS = 500;
const ROOM_BYTES = 1024 * 1024;
const MOST_RESULTS = 5_000;
/** Jobs that were fetched so long ago and not begun were too many. */
const LONG_IN_HAND_MS = 200;
/** After so long they go back: other workers may be idle. No lease is shorter. */
const TOO_LONG_IN_HAND_MS = 1_000;

export class JobSupply {
  private readonly id: string;
  private readonly settings: WantedSettings;
  private readonly prefetch: number;
  private readonly clock: Clock;
  /** Fetched and not handed out. */
  private fetched: Fetched[] = [];
  /** All jobs that this worker holds, by delivery. */
  private readonly held = new Map<string, WorkJob>();
  private takers: Taker[] = [];
  private said: Said[] = [];
  private turn = 0;
  private taking = false;
  private isUnsure = false;
  private saying = false;
  /**
   * Jobs to fetch at a time: twice as many where the last ones were used up quickly, else half as many,
   * since no other worker can have them meanwhile. With 1 none is fetched ahead.
   */
  private window = 1;
  private fetchedMs = 0;
  /** The last fetch got as many as it had asked for. */
  private hadMore = false;
  private isStopped = false;
  private leaving: Promise<unknown> | null = null;
  private failure: unknown = null;
  private looks: Timer | null = null;
  /** When the leader was last told of all jobs that are here. */
  private statedMs = 0;
  private leaseMs = 30_000;
  /** Whether the group has answered. */
  isConnected = false;

  constructor(
    private readonly access: WorkAccess,
    private readonly topics: readonly string[],
    private readonly options: WorkOptions,
  ) {
    nameOption("group", options.group);
    for (const topic of topics) nameOption("topics", topic);
    this.clock = access.clock;
    this.id = access.newRequestId();
    this.prefetch = wholeOption("prefetch", options.prefetch ?? 1_000, 1);
    if (options.deadLetters) nameOption("deadLetters", options.deadLetters);
    const given = (name: "retries" | "backoffMs" | "longestBackoffMs" | "leaseMs", least: number) =>
      options[name] === undefined ? null : wholeOption(name, options[name], least);
    this.settings = {
      retries: given("retries", 0),
      backoffMs: given("backoffMs", 0),
      longestBackoffMs: given("longestBackoffMs", 0),
      leaseMs: given("leaseMs", 1_000),
      deadLetters: options.deadLetters ?? null,
      ordered: options.ordered ?? null,
      begins: null,
    };
    labelOption("name", options.name ?? "");
  }

  /** At least one job, and no more than `most`; none when the worker was stopped. */
  async next(most: number): Promise<Job[]> {
    const jobs = await this.take(most);
    return jobs.map((job) => new Job(job, (outcome, pauseMs) => this.say(job, outcome, pauseMs)));
  }

  /** Hands out nothing more, reports pending outcomes, and gives back what was not begun. */
  async stop(): Promise<void> {
    this.isStopped = true;
    for (const { resolve } of this.takers.splice(0)) resolve([]);
    for (const { job } of this.fetched.splice(0)) this.giveBack(job);
    await this.flushed();
    await this.leave();
  }

  /** Not before the last outcome: jobs that were begun keep their leases. */
  private async leave(): Promise<void> {
    if (this.held.size > 0) return;
    this.looks?.cancel();
    // Else the group would count it until its lease is over.
    if (this.isConnected) await (this.leaving ??= this.ask(NO_JOBS, [], [], LEAVING_MS));
  }

  /** Resolves when all outcomes are reported, or no leader was found. */
  private async flushed(): Promise<void> {
    const endMs = this.clock.monotonicMs() + PATIENCE_MS;
    while ((this.said.length > 0 || this.saying) && this.clock.monotonicMs() < endMs) {
      await sleep(this.clock, 5);
    }
  }

  private take(most: number): Promise<readonly WorkJob[]> {
    if (this.failure !== null) return Promise.reject(this.failure);
    if (this.isStopped) return Promise.resolve([]);
    this.looks ??= every(this.clock, 100, () => this.look());
    const nowMs = this.clock.monotonicMs();
    this.returnUnused(nowMs);
    const jobs = this.fetched.splice(0, most).map(({ job }) => job);
    if (nowMs - this.fetchedMs > LONG_IN_HAND_MS) {
      this.window = Math.max(1, Math.floor(this.window / 2));
      this.fetchedMs = nowMs;
      this.hadMore = false;
    } else if (jobs.length === 0 && this.hadMore) {
      this.window = Math.min(this.prefetch, this.window * 2);
      this.hadMore = false;
    }
    const taken = jobs.length > 0
      ? Promise.resolve(jobs)
      : new Promise<readonly WorkJob[]>((resolve, reject) =>
        this.takers.push({ most, resolve, reject })
      );
    this.fetchMore();
    return taken;
  }

  private returnUnused(nowMs: number): void {
    while (nowMs - (this.fetched[0]?.sinceMs ?? nowMs) >= TOO_LONG_IN_HAND_MS) {
      this.giveBack(this.fetched.shift()!.job);
      this.window = 1;
    }
  }

  private giveBack(job: WorkJob): void {
    this.say(job, "release", 0).catch(() => {});
  }

  private fetchMore(): void {
    if (this.taking || this.isStopped || this.failure !== null) return;
    // While half of them are left, the next ones come.
    const isLow = this.window > 1 && this.fetched.length * 2 < this.window;
    if (this.takers.length === 0 && !isLow) return;
    this.taking = true;
    void this.fetch().finally(() => {
      this.taking = false;
      if (this.takers.length > 0) this.fetchMore();
    });
  }

  private async fetch(): Promise<void> {
    // The first turn brings the settings: it is repeated until it is answered.
    this.turn = this.isConnected ? this.turn + 1 : 1;
    const wanted = this.takers.reduce((sum, { most }) => sum + most, 0);
    const room = Math.min(this.prefetch, Math.max(this.window, wanted));
    // Outcomes have their own requests: this answer may be held back, and callers wait for theirs.
    const maxWaitMs = this.isConnected ? LONG_WAIT_MS : FIRST_WAIT_MS;
    const request = { turn: this.turn, room, maxWaitMs };
    const answer = await this.ask(request, [], this.isUnsure ? [...this.held.values()] : null);
    // A lost answer may have delivered jobs to this worker.
    this.isUnsure = answer === null;
    if (answer === null) return;
    const sinceMs = this.fetchedMs = this.clock.monotonicMs();
    this.hadMore = answer.jobs.length >= room;
    const jobs = [...answer.jobs];
    for (const job of jobs) this.held.set(keyOf(job), job);
    while (jobs.length > 0 && this.takers.length > 0) {
      const { most, resolve } = this.takers.shift()!;
      resolve(jobs.splice(0, most));
    }
    for (const job of jobs) {
      if (this.isStopped) this.giveBack(job);
      else this.fetched.push({ job, sinceMs });
    }
  }

  private say(job: WorkJob, outcome: Outcome, pauseMs: number | null): Promise<void> {
    const { lane, offset, delivery } = job;
    return new Promise((resolve, reject) => {
      this.said.push({ lane, offset, delivery, outcome, pauseMs, resolve, reject });
      this.saySoon();
    });
  }

  /** At the end of this turn; outcomes that come while others are under way travel together. */
  private saySoon(): void {
    if (this.saying) return;
    this.saying = true;
    this.clock.nextTurn(() => {
      void this.sayAll().finally(() => {
        this.saying = false;
        if (this.said.length > 0) this.saySoon();
        else if (this.isStopped) void this.leave();
      });
    });
  }

  private async sayAll(): Promise<void> {
    const results = this.said.splice(0, MOST_RESULTS);
    if (results.length > 0) await this.ask(NO_JOBS, results);
  }

  /** One request; null where none of its kind may follow. Unconfirmed outcomes are sent again. */
  private async ask(
    request: Pick<WorkRequest, "turn" | "room" | "maxWaitMs">,
    results: readonly Said[],
    held: WorkRequest["held"] = null,
    patienceMs: number = PATIENCE_MS,
  ): Promise<WorkAnswer | null> {
    const { group, name: client = "" } = this.options;
    const { access, topics, settings, id: worker } = this;
    // Jobs of all partitions, from the first message on.
    const wanted = { topics, places: null, fromEnd: false, settings, roomBytes: ROOM_BYTES };
    const whole = { ...request, ...wanted, group, worker, client, results, held };
    const deadlineMs = request.maxWaitMs + patienceMs;
    if (held !== null) this.statedMs = this.clock.monotonicMs();
    try {
      const answer = await askHomeOf(access, group, workMethod, whole, deadlineMs);
      this.leaseMs = answer.leaseMs;
      this.isConnected = true;
      for (const said of results) {
        this.held.delete(keyOf(said));
        said.resolve();
      }
      return answer;
    } catch (thrown) {
      // A renewal may have failed, or the lost response may have named a shorter lease.
      this.statedMs = -Infinity;
      return await this.failed(thrown, results);
    }
  }

  private async failed(thrown: unknown, results: readonly Said[]): Promise<null> {
    const error = toTrilogError(thrown);
    const isNew = isWithoutHomes(error);
    const passes = isNew || error.retryable || error.code === "outcome_unknown" ||
      error.code === "unavailable";
    if (passes && !this.isStopped) {
      this.said.unshift(...results);
      if (isNew) await this.openHomes();
      await sleep(this.clock, 100);
      return null;
    }
    for (const said of results) {
      this.held.delete(keyOf(said));
      said.reject(error);
    }
    if (!passes) this.fail(error);
    return null;
  }

  private async openHomes(): Promise<void> {
    try {
      await this.access.managers.request(openHomesMethod, { topics: this.topics }, PATIENCE_MS);
    } catch (thrown) {
      if (!toTrilogError(thrown).retryable) this.fail(thrown);
    }
  }

  /** No more jobs are handed out. */
  private fail(reason: unknown): void {
    this.failure = reason;
    this.looks?.cancel();
    for (const { reject } of this.takers.splice(0)) reject(reason);
  }

  /**
   * Keeps the leases of what is worked on. Other requests do not: a new leader does not know yet what
   * is here.
   */
  private look(): void {
    const nowMs = this.clock.monotonicMs();
    this.returnUnused(nowMs);
    if (this.held.size === 0 || nowMs - this.statedMs < this.leaseMs / 3) return;
    void this.ask(NO_JOBS, [], [...this.held.values()]);
  }
}

function keyOf({ lane, offset, delivery }: Delivery): string {
  return `${lane}/${offset}/${delivery}`;
}
