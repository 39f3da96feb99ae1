/** This module derives the workload and the cluster of the system `transactions` from a seed. */

import { COORDINATOR_LEVEL, HIGHEST_LEVEL } from "../../../base/levels.ts";
import { Prng } from "../../../base/prng.ts";
import { type DeploymentOptions, deploymentOptionsOf } from "../deployment/options.ts";
import { goodLinks } from "../links.ts";

/**
 * The topic that the transactional programs consume, and the topic that all transactions write to.
 */
export const INPUT = "input";
export const OUTPUT = "output";
/** The partitions of both topics. */
export const PARTITIONS = [0, 1] as const;

/** The kinds of faults, which `faults.ts` describes. */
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

/** A seed runs only one workload, so that the run is short and all its faults hit that workload. */
export const WORKLOADS = [
  "kafka_writers",
  "kafka_members",
  "library_writers",
  "library_copiers",
] as const;
export type Workload = typeof WORKLOADS[number];

/** From this seed on, the Kafka producers of every second seed of a workload are librdkafka 2. */
export const LIBRDKAFKA_2_FROM = 10_000;

export interface TransactionOptions {
  readonly workload: Workload;
  /** Whether Kafka producers report the software name by which brokers recognise librdkafka 2. */
  readonly isLibrdkafka2: boolean;
  /** The number of programs that run the workload. */
  readonly programs: number;
  /** Whether the output topic is compacted. */
  readonly isCompacted: boolean;
  /**
   * The cluster's feature level. Only the workload `library_writers` also runs at an older level,
   * because the guarantees of the other workloads need the level that introduced transaction
   * tickets.
   */
  readonly level: number;
  /** The virtual time during which faults are injected. */
  readonly faultsMs: number;
  /** The mean virtual time between faults, or null for no faults. */
  readonly faultEveryMs: number | null;
  readonly kinds: readonly TransactionFaultKind[];
  readonly cluster: DeploymentOptions;
}

/** Returns the options of a seed. `overrides` replaces individual options. */
export function transactionOptionsOf(
  seed: number,
  overrides: Partial<TransactionOptions> = {},
): TransactionOptions {
  const random = new Prng(seed ^ 0x7a45ac);
  const workload = WORKLOADS[seed % WORKLOADS.length];
  return {
    workload,
    isLibrdkafka2: seed >= LIBRDKAFKA_2_FROM && workload.startsWith("kafka") &&
      Math.floor(seed / WORKLOADS.length) % 2 === 0,
    programs: workload === "kafka_members" ? 2 : random.between(1, 2),
    isCompacted: random.chance(0.25),
    faultsMs: 12_000,
    faultEveryMs: random.pick([500, 1_500]),
    // A seed has only a few kinds of faults, because some faults mask the bugs that others would
    // reveal.
    kinds: random.shuffled(TRANSACTION_FAULT_KINDS).slice(0, random.between(1, 4)),
    cluster: deploymentOptionsOf(seed, {
      managers: 1,
      brokers: 3,
      spares: 0,
      racks: 0,
      kinds: [],
      heartbeatMs: 100,
      electionTimeoutMs: 400,
      links: random.pick([goodLinks, { loss: 0.001, delayMs: [1, 5], shortReadProbability: 0.2 }]),
      syncMs: [0.5, 3],
      segmentBytes: 65_536,
      managerSegmentBytes: 65_536,
    }),
    level: workload === "library_writers" && random.chance(0.3) ? COORDINATOR_LEVEL : HIGHEST_LEVEL,
    ...overrides,
  };
}
