/** This module defines the systems that the mix runs. All but `mix` itself narrow its choices. */

import type { Prng } from "../../../base/prng.ts";
import { goodLinks } from "../network/links.ts";
import { growing, separate, servers } from "./cluster_plan.ts";
import type { Selection } from "./selection.ts";
import { LOCK_FAULT_KINDS } from "./workloads/locks/mod.ts";
import { CLOCK_FAULT_KINDS } from "./workloads/schedules/mod.ts";
import { STEP_COMMAND_KINDS, STEP_FAULT_KINDS } from "./workloads/steps/mod.ts";
import { DISK_SIM_FAULT_KINDS } from "./workloads/streams/disks/mod.ts";
import { PRODUCER_FAULT_KINDS } from "./workloads/streams/producers/mod.ts";
import { TRANSACTION_FAULT_KINDS } from "./workloads/streams/transactions/mod.ts";

/** Selected faults of workers need the workload that has some. */
function streamsAndJobs(random: Prng, kinds: readonly string[] = []): string[] {
  const hasJobs = random.chance(0.4) || kinds.includes("worker");
  const hasTransactions = random.chance(0.3);
  return [
    "messages",
    "consumers",
    ...hasJobs ? ["jobs"] : [],
    ...hasTransactions ? ["transactions"] : [],
  ];
}

export const PRESETS: Readonly<Record<string, Selection>> = {
  mix: {},
  cluster: {
    workloads: streamsAndJobs,
    shape: (random) =>
      separate(random.pick([1, 3, 3, 3, 5]), random.pick([3, 3, 4, 5]), random.pick([0, 1, 2])),
    cluster: { hasOracles: true },
  },
  servers: {
    workloads: streamsAndJobs,
    shape(random) {
      const spares = random.pick([0, 0, 1]);
      return random.chance(0.2) ? servers(3, spares) : growing(spares);
    },
    cluster: { hasOracles: true },
  },
  transactions: {
    workloads: () => ["transactions"],
    shape: () => separate(1, 3),
    candidates: TRANSACTION_FAULT_KINDS,
    cluster: { limits: {}, hasOracles: false },
    favoursHolds: true,
    loadMs: 12_000,
  },
  producers: {
    workloads: () => ["producers"],
    shape: () => separate(1, 3),
    candidates: PRODUCER_FAULT_KINDS,
    loadMs: 6_000,
  },
  disks: {
    workloads: () => ["disks"],
    shape: () => separate(1, 3),
    cluster: { links: goodLinks, syncMs: [0.5, 3], limits: {}, hasOracles: false },
    candidates: DISK_SIM_FAULT_KINDS,
    loadMs: 4_000,
  },
  clocks: {
    workloads: () => ["schedules"],
    shape: (random) => servers(random.pick([1, 3, 3, 5])),
    kinds: CLOCK_FAULT_KINDS,
    loadMs: 12_000,
  },
  locks: {
    workloads: () => ["locks"],
    shape: () => separate(1, 3),
    candidates: LOCK_FAULT_KINDS,
    loadMs: 12_000,
  },
  steps: {
    workloads: () => ["steps"],
    shape: () => separate(1, 3),
    candidates: [...STEP_FAULT_KINDS, ...STEP_COMMAND_KINDS],
    loadMs: 12_000,
  },
};
