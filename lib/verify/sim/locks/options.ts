/** This module derives the workload and the cluster of the system `locks` from a seed. */

import { Prng } from "../../../base/prng.ts";
import { type DeploymentOptions, deploymentOptionsOf } from "../deployment/options.ts";
import { goodLinks } from "../links.ts";

/** The kinds of faults, which `faults.ts` describes. */
export const LOCK_FAULT_KINDS = [
  "crash",
  "power",
  "pause",
  "partition",
  "clock_step",
  "clock",
  "holder",
  "recover",
  "restore",
] as const;
export type LockFaultKind = typeof LOCK_FAULT_KINDS[number];

export interface LockSimOptions {
  /** The number of programs that compete for the locks. */
  readonly programs: number;
  readonly lockNames: readonly string[];
  readonly ttlMs: number;
  /** The virtual time during which faults are injected. */
  readonly faultsMs: number;
  /** The mean virtual time between faults, or null for no faults. */
  readonly faultEveryMs: number | null;
  readonly kinds: readonly LockFaultKind[];
  readonly cluster: DeploymentOptions;
}

/** Returns the options of a seed. `overrides` replaces individual options. */
export function lockOptionsOf(
  seed: number,
  overrides: Partial<LockSimOptions> = {},
): LockSimOptions {
  const random = new Prng(seed ^ 0x10c45);
  return {
    programs: random.between(2, 4),
    // One name is a prefix of the other, because watches select keys by prefix.
    lockNames: random.pick([["a"], ["a", "ab"]]),
    ttlMs: random.pick([1_200, 3_000]),
    faultsMs: 20_000,
    faultEveryMs: random.pick([500, 1_500]),
    // A seed has only some kinds of faults, because large clock jumps and recoveries disable a check.
    kinds: random.shuffled(LOCK_FAULT_KINDS).slice(0, random.between(2, 5)),
    cluster: deploymentOptionsOf(seed, {
      managers: 1,
      brokers: 3,
      spares: 0,
      racks: 0,
      kinds: [],
      heartbeatMs: 100,
      electionTimeoutMs: 400,
      links: random.pick([goodLinks, { loss: 0.001, delayMs: [1, 5], shortReadProbability: 0.2 }]),
      clockError: 0.001,
      syncMs: [0.5, 3],
      segmentBytes: random.pick([4_096, 65_536]),
      managerSegmentBytes: 65_536,
    }),
    ...overrides,
  };
}
