/**
 * The faults of the workload `earmarks` are far shorter than a lease, and spare its workers. No job may
 * therefore start twice, or wait for a lease to expire.
 */

import type { Call } from "../../history.ts";
import type { MixWorld } from "../../world.ts";

export const QUEUE = "earmarks";
export const LEASE_MS = 120_000;
/** The kind of the periods during which this workload's own fault lasts. */
export const LOST_START = "lost_start";
/** It allows for some failovers in a row, and for the timeout of an HTTP request. */
const MAX_WAIT_MS = LEASE_MS / 2;
/** Due times are rounded, and the servers' clocks may differ a little. */
const DELAY_TOLERANCE_MS = 1_000;

export interface Settings {
  readonly concurrency: number;
  readonly workers: readonly ("library" | "http")[];
}

export interface Addition {
  readonly afterMs: number;
  readonly runMs: number;
  readonly kind: "plain" | "id" | "step" | "delayed";
}

/** The input of a job. */
export interface Input extends Addition {
  readonly number: number;
}

export const DELAY_MS = 5_000;

interface KnownJob {
  readonly input: Input;
  readonly addedMs: number;
  call: Call | null;
  startedMs: number | null;
}

export class EarmarkLedger {
  private readonly jobs: KnownJob[] = [];
  /** The periods from the end of a `pause` to the start of the next `resume`. */
  readonly pauses: { readonly fromMs: number; toMs: number }[] = [];

  constructor(private readonly world: MixWorld) {}

  /** Another fault may rightly repeat or delay a job, which the workload `jobs` judges. */
  private get hasOnlyOwnFaults(): boolean {
    const { periods, losses } = this.world.history;
    return losses.length === 0 && periods.every(({ kind }) => kind === LOST_START);
  }

  /** Records a job, and `add` adds it. Returns its number. */
  async add(addition: Addition, add: (input: Input) => Promise<Call>): Promise<number> {
    const input = { ...addition, number: this.jobs.length };
    const job: KnownJob = { input, addedMs: this.world.nowMs, call: null, startedMs: null };
    this.jobs.push(job);
    job.call = await add(input);
    if (job.call.outcome === "done") this.world.operations.add("acknowledged", 1);
    return input.number;
  }

  hasStarted(number: number): boolean {
    return this.jobs[number].startedMs !== null;
  }

  recordStart({ number, kind }: Input, attempt: number): void {
    const { judge, nowMs } = this.world;
    const job = this.jobs[number];
    const { addedMs, startedMs } = job;
    job.startedMs = nowMs;
    if (!this.hasOnlyOwnFaults) return;
    const evidence = () =>
      `job ${number} of ${addedMs} ms starts attempt ${attempt} at ${nowMs} ms`;
    judge.require(startedMs === null, "A failover starts no job twice", evidence);
    judge.require(attempt === 1, "A failover costs a job no attempt", evidence);
    judge.require(nowMs - addedMs < MAX_WAIT_MS, "A failover delays no job by a lease", evidence);
    judge.require(
      kind !== "delayed" || nowMs - addedMs > DELAY_MS - DELAY_TOLERANCE_MS,
      "A delayed job does not start early",
      evidence,
    );
    judge.require(
      !this.pauses.some(({ fromMs, toMs }) => fromMs < addedMs && nowMs < toMs),
      "A job that is added during a pause does not start before its end",
      evidence,
    );
  }

  audit(): void {
    if (!this.hasOnlyOwnFaults) return;
    for (const { input, call, startedMs } of this.jobs) {
      this.world.judge.require(
        call?.outcome !== "done" || startedMs !== null,
        "Every added job runs",
        () => `job ${input.number} has not`,
      );
    }
  }
}
