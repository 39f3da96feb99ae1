/** This module derives the workload and the cluster of the system `producers` from a seed. */

import { FIRST_SEQUENCE_LEVEL, HIGHEST_LEVEL } from "../../../base/levels.ts";
import { Prng } from "../../../base/prng.ts";
import { type DeploymentOptions, deploymentOptionsOf } from "../deployment/options.ts";
import { goodLinks } from "../links.ts";

/** The topic to which all programs write. It has one partition. */
export const TOPIC = "events";

/** The kinds of faults, which `faults.ts` describes. */
export const PRODUCER_FAULT_KINDS = ["refuse", "idle", "crash", "pause", "partition"] as const;
export type ProducerFaultKind = typeof PRODUCER_FAULT_KINDS[number];

const LEVELS = [
  FIRST_SEQUENCE_LEVEL,
  FIRST_SEQUENCE_LEVEL - 1,
  HIGHEST_LEVEL,
  FIRST_SEQUENCE_LEVEL - 1,
];

export interface ProducerSimOptions {
  readonly programs: number;
  /** The cluster's feature level. Odd seeds run at the last level at which only the leader checks. */
  readonly level: number;
  /** Whether the partition rises to that level. Otherwise it stays at the first, as without groups. */
  readonly raisesLevel: boolean;
  /** The virtual time during which faults are injected, without the time of `idle` faults. */
  readonly faultsMs: number;
  /** The mean virtual time between faults, or null for no faults. */
  readonly faultEveryMs: number | null;
  readonly kinds: readonly ProducerFaultKind[];
  readonly cluster: DeploymentOptions;
}

/** Returns the options of a seed. `overrides` replaces individual options. */
export function producerOptionsOf(
  seed: number,
  overrides: Partial<ProducerSimOptions> = {},
): ProducerSimOptions {
  const random = new Prng(seed ^ 0x9d0c5);
  const others = random.shuffled(PRODUCER_FAULT_KINDS.filter((kind) => kind !== "refuse"));
  return {
    programs: random.between(3, 4),
    level: LEVELS[seed % LEVELS.length],
    raisesLevel: seed % 4 !== 3,
    faultsMs: 6_000,
    faultEveryMs: random.pick([200, 400]),
    kinds: ["refuse", ...others.slice(0, random.between(1, 3))],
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
    ...overrides,
  };
}
