/**
 * What a seed decides about the work group of a deployment: how many workers, on which terms, and what
 * befalls them. It has a source of its own: all other faults of a seed stay where they were.
 */

import { Prng } from "../../../base/prng.ts";

/** Gives work groups a source of their own; so chosen that seeds with a regression test have none. */
const WORK_SALT = 0x300c7;

export const DEAD_LETTERS = { name: "dead", partitions: 1, retentionBytes: 0 } as const;

export interface WorkPlan {
  readonly workers: number;
  readonly leaseMs: number;
  /** Later jobs of a key wait while an earlier one is open. */
  readonly ordered: boolean;
  /** Few, or more than any job needs. */
  readonly retries: number;
  /** Whether dead jobs are copied to {@link DEAD_LETTERS}. */
  readonly hasLetters: boolean;
}

/** A worker dies, stops, or stands still for a while; another one takes the place of those that end. */
export interface WorkerFault {
  readonly kind: "worker";
  readonly atMs: number;
  readonly number: number;
  readonly how: "kill" | "stop" | "pause";
  readonly forMs: number;
}

/** Whether the deployment of a seed has a work group. */
export function hasWork(seed: number): boolean {
  return new Prng(seed ^ WORK_SALT).chance(0.4);
}

export function workPlanOf(seed: number): WorkPlan {
  const random = new Prng(seed ^ WORK_SALT ^ 1);
  return {
    workers: random.between(2, 4),
    leaseMs: random.pick([1_000, 3_000]),
    ordered: random.chance(0.5),
    retries: random.pick([0, 1, 2, 1_000]),
    hasLetters: random.chance(0.6),
  };
}

export function workerFaults(
  seed: number,
  { work, faultsMs }: { readonly work: WorkPlan | null; readonly faultsMs: number },
): WorkerFault[] {
  if (work === null) return [];
  const random = new Prng(seed ^ WORK_SALT ^ 2);
  const everyMs = random.pick([500, 2_000]);
  const faults: WorkerFault[] = [];
  for (let atMs = random.below(2 * everyMs); atMs < faultsMs; atMs += random.below(2 * everyMs)) {
    const number = random.below(work.workers);
    const how = random.pick(["kill", "stop", "pause"] as const);
    faults.push({ kind: "worker", atMs, number, how, forMs: random.below(2 * work.leaseMs) });
  }
  return faults;
}
