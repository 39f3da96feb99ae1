/** This module defines the jobs of the workload `versions`, and the messages that they send. */

import type { Prng } from "../../../../../base/prng.ts";
import { counted } from "../../../../../base/text/units.ts";

export const RENEWALS = "renewals";
/** The topic that gets every message of the jobs. */
export const NOTICES = "renewal-notices";
export const SIGNAL = "paid";
export const NEWEST_VERSION = 3;

export interface Settings {
  readonly partitions: number;
  readonly isOrdered: boolean;
  /** The first version of each worker. */
  readonly versions: readonly number[];
}

/** What a job does between two restarts. */
export interface Round {
  /** The clean-up that its first step registers. */
  readonly cleanUp: "none" | "at_end" | "if_dead";
  /** The duration of each of its slow steps. */
  readonly workMs: number;
  /** The timeout of its wait for a signal, which is 0 without a wait and null without a timeout. */
  readonly waitMs: number | null;
  /** A job that `dies` does so until somebody retries it. The other defects occur once. */
  readonly defect: "none" | "flaky" | "crash" | "dies";
}

export interface OrderPlan {
  readonly rounds: readonly Round[];
  readonly key: string;
  /** Whether a parent creates the job, and waits for it. */
  readonly isChild: boolean;
}

/** The input of a job, and the state of its restarts. */
export interface State {
  /** The index of its order in the ledger. */
  readonly order: number;
  readonly round: number;
  readonly isParent?: boolean;
}

/** A step sends a `bill`, a restart a `renewal`, a completion `done`, and an ending a `clean_up`. */
export interface Notice {
  readonly kind: "bill" | "renewal" | "done" | "clean_up";
  /** The index of its job in the ledger. */
  readonly life: number;
  readonly round: number;
  /** The number of the run of the handler that has sent it. */
  readonly run: number;
}

export const PROBE_ORDER: OrderPlan = {
  rounds: Array(2).fill({ cleanUp: "at_end", workMs: 0, waitMs: 0, defect: "none" }),
  key: "probe",
  isChild: false,
};

export function drawOrder(random: Prng): OrderPlan {
  const drawRound = (): Round => ({
    cleanUp: random.pick(["none", "at_end", "at_end", "if_dead"] as const),
    workMs: random.pick([0, 20, 300, 1_000]),
    waitMs: random.pick([0, 0, 300, 2_000, null, null]),
    defect: random.chance(0.7) ? "none" : random.pick(["flaky", "crash", "dies", "dies"] as const),
  });
  return {
    rounds: Array.from({ length: random.pick([1, 2, 3, 4]) }, drawRound),
    key: `k${random.below(8)}`,
    isChild: random.chance(0.2),
  };
}

export function describeOrder({ rounds, isChild }: OrderPlan): string {
  const defects = rounds.map(({ defect }) => defect).filter((defect) => defect !== "none");
  return `${isChild ? "the parent of " : ""}a job of ${counted(rounds.length, "round")}` +
    (defects.length > 0 ? ` (${defects.join(", ")})` : "");
}
