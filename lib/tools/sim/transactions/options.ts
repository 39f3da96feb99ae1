/** What a seed of the system `transactions` decides before it begins: the workloads and the cluster. */

import { HIGHEST_LEVEL } from "../../../base/levels.ts";
import { Prng } from "../../../base/prng.ts";
import { HOMES_SINCE } from "../../../queue/protocol/mod.ts";
import { type DeploymentOptions, deploymentOptionsOf } from "../deployment/options.ts";
import { goodLinks } from "../links.ts";

/** The topic that copiers and group members consume, and the one that all transactions write to. */
export const INPUT = "input";
export const OUTPUT = "output";
/** Partitions of each of them. */
export const PARTITIONS = [0, 1] as const;

/** `faults.ts` describes them. */
export const TRANSACTION_FAULT_KINDS = [
  "hold_request",
  "hold_forwarded",
  "hold_decision",
  "hold_answer",
  "successor",
  "pause",
  "partition",
  "crash",
] as const;
export type TransactionFaultKind = typeof TRANSACTION_FAULT_KINDS[number];

/** A seed runs one workload, which keeps it short and aims all its faults at that workload. */
export const WORKLOADS = [
  "kafka_writers",
  "kafka_members",
  "library_writers",
  "library_copiers",
] as const;
export type Workload = typeof WORKLOADS[number];

export interface TransactionOptions {
  readonly workload: Workload;
  /** The number of programs that run the workload. */
  readonly programs: number;
  /** Whether the output topic is compacted. */
  readonly isCompacted: boolean;
  /** The cluster's feature level. Only library writers have all guarantees at the level before tickets. */
  readonly level: number;
  /** Virtual time under faults. */
  readonly faultsMs: number;
  /** Mean virtual time from one fault to the next; null for none. */
  readonly faultEveryMs: number | null;
  readonly kinds: readonly TransactionFaultKind[];
  readonly cluster: DeploymentOptions;
}

/** The options of a seed; `overrides` replace single ones. */
export function transactionOptionsOf(
  seed: number,
  overrides: Partial<TransactionOptions> = {},
): TransactionOptions {
  const random = new Prng(seed ^ 0x7a45ac);
  const workload = WORKLOADS[seed % WORKLOADS.length];
  return {
    workload,
    programs: workload === "kafka_members" ? 2 : random.between(1, 2),
    isCompacted: random.chance(0.25),
    faultsMs: 12_000,
    faultEveryMs: random.pick([500, 1_500]),
    // Some faults hide what others would show, so a seed has only a few kinds.
    kinds: random.shuffled(TRANSACTION_FAULT_KINDS).slice(0, random.between(1, 4)),
    cluster: deploymentOptionsOf(seed, {
      managers: 1,
      brokers: 3,
      spares: 0,
      racks: 0,
      kinds: [],
      heartbeatMs: 100,
      electionTimeoutMs: 400,
      links: random.pick([goodLinks, { loss: 0.001, delayMs: [1, 5], chop: 0.2 }]),
      syncMs: [0.5, 3],
      segmentBytes: 65_536,
      managerSegmentBytes: 65_536,
    }),
    level: workload === "library_writers" && random.chance(0.3) ? HOMES_SINCE : HIGHEST_LEVEL,
    ...overrides,
  };
}
