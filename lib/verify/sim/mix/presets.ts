/** This module defines the systems that the mix runs. All but `mix` itself narrow its choices. */

import { separate } from "./cluster_plan.ts";
import type { Selection } from "./generator.ts";
import { LOCK_FAULT_KINDS } from "./workloads/locks/mod.ts";
import { STEP_COMMAND_KINDS, STEP_FAULT_KINDS } from "./workloads/steps/mod.ts";

export const PRESETS: Readonly<Record<string, Selection>> = {
  mix: {},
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
